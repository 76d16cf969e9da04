//! Drives a rescue, which founds anew the Raft groups that have lost their majority for good, and words its plan and
//! its result for the operator. It covers the groups of consistent buckets and the *cluster group*, which holds the
//! cluster's state.

use torc_core::base::id::NodeId;
use torc_core::consistent::NoRescue;
use torc_core::orders::{
    Failure, RescueEvent, RescueFailure, RescueOrder, RescuePlan, RescuePlanning, SkipReason, StoppedGroup,
};
use torc_frontends::http::{Problem, RescueRequest, RescueView};

use crate::shell::admin::decisions::{drive, problem_of, undecided};
use crate::shell::engine::notices::name;
use crate::shell::state::Shell;

/// Plans a rescue without changing anything. Returns the lost members to remove (`None` if the cluster group itself is
/// not to be rescued), and the plan that the operator is shown.
pub(super) async fn plan(shell: &Shell) -> Result<(Option<Vec<NodeId>>, RescueView), Problem> {
    let RescuePlan { lost, stopped } = drive(shell, &mut RescuePlanning::default()).await;
    let ring = shell.shared.ring();
    let mut plan = RescueView::of(ring.cluster(), lost.as_deref().unwrap_or_default());
    for group in stopped {
        match &group.verdict {
            Err(why) if lost.is_err() => plan
                .warnings
                .push(not_rescued(shell, &group, SkipReason::Impossible(*why))),
            verdict => plan.add(&group.bucket, group.id, verdict.as_ref().ok(), ring.cluster()),
        }
    }
    match lost {
        Err(why) if plan.warnings.is_empty() => Err(Problem::change_refused(why.to_string())),
        Err(_) if plan.buckets.is_empty() => Err(Problem::change_refused(plan.warnings.join(" "))),
        lost => {
            let doubt = shell.why_turned_away();
            plan.warnings
                .extend(doubt.map(|why| format!("The others may not be lost at all: {why}.")));
            Ok((lost.ok(), plan))
        }
    }
}

/// Rescues what the operator has agreed to, and says what was done.
pub(super) async fn carry_out(shell: &Shell, agreed: &RescueRequest) -> Result<RescueView, Problem> {
    let (lost, plan) = plan(shell).await?;
    plan.confirm(&agreed.remove)?;
    let mut done = RescueView::of(shell.shared.ring().cluster(), lost.as_deref().unwrap_or_default());
    if lost.is_some() {
        tracing::warn!(removed = ?agreed.remove, "an operator rescues the cluster group");
    }
    let mut order = RescueOrder::new(lost, agreed.buckets.clone());
    loop {
        match drive(shell, &mut order).await {
            RescueEvent::Proposing(group, rescue) => {
                let bucket = &group.bucket;
                let slots = group.slots.map(|slots| slots.to_string());
                tracing::warn!(%bucket, slots, rescue.last, rescue.is_whole = rescue.is_caught_up,
                    "an operator rescues a bucket");
            }
            RescueEvent::Rescued(group, rescue) => {
                done.add(&group.bucket, group.id, Some(&rescue), shell.shared.ring().cluster());
            }
            RescueEvent::Skipped(group, reason) => done.warnings.push(not_rescued(shell, &group, reason)),
            RescueEvent::Ended(Ok(())) => return Ok(done),
            RescueEvent::Ended(Err(failure)) => return Err(failed(shell, failure, &done)),
        }
    }
}

fn failed(shell: &Shell, failure: RescueFailure, done: &RescueView) -> Problem {
    match failure {
        RescueFailure::NotWritten => undecided("this node has not written the new group to its disk in time"),
        RescueFailure::First(failure) => problem_of(shell, failure),
        // The operator must still learn what was done before.
        RescueFailure::Undecided(StoppedGroup { bucket, .. }) => {
            let mut problem = problem_of(shell, Failure::Unknown);
            let before = done.warnings.join(" ");
            problem.message = format!("bucket '{bucket}': {}. Done before it: {before}", problem.message);
            problem
        }
    }
}

fn not_rescued(shell: &Shell, group: &StoppedGroup, reason: SkipReason) -> String {
    let subject = match group.slots {
        Some(slots) => format!("The group of slots {slots} of bucket '{}'", group.bucket),
        None => format!("Bucket '{}'", group.bucket),
    };
    let ring = shell.shared.ring();
    let bucket = ring.catalog().named(&group.bucket);
    let has_no_node = bucket.is_some_and(|bucket| ring.cluster().copies_possible(bucket.id) == 0);
    match reason {
        SkipReason::Impossible(_) if has_no_node => format!(
            "{subject} is not rescued, because its placement names no data centre that is left. Give it another with \
             `torc bucket set {} --placement`.",
            group.bucket
        ),
        SkipReason::NotAgreed => format!("{subject} is not rescued: 'buckets' does not name it."),
        SkipReason::Refused(refusal) => format!("{subject} is not rescued: {}.", Problem::from(refusal).message),
        SkipReason::Impossible(why) => {
            let whom = match why {
                NoRescue::Unheard(node) => format!(" That node is {}.", name(&ring, node)),
                NoRescue::NotNeeded => String::new(),
            };
            format!("{subject} is not rescued, because {why}.{whom}")
        }
    }
}
