//! Rescue: on an operator's order, a Raft group that has lost its majority for good is founded anew from the survivors.
//! The cluster group (which decides on members and buckets) comes first, then the groups of consistent buckets.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use torc_core::base::id::{GroupId, NodeId};
use torc_core::cluster::Cluster;
use torc_core::consistent::{NoRescue, Rescue};
use torc_core::model::outcome::Certainty;
use torc_core::node::Node;
use torc_frontends::http::{Problem, RescueRequest, RescueView};
use torc_txn::slots::SlotRange;

use crate::shell::admin::decisions::{DECISION_TIME_MAX, decide, undecided, until, until_known};
use crate::shell::admin::replica_status::poll_replica_status;
use crate::shell::engine::notices::name;
use crate::shell::state::Shell;

/// How long a rescue waits until it is sure that there is no leader, if the majority has only just gone.
const LEADERLESS_TIME_MAX: Duration = Duration::from_secs(15);
/// How long a rescue waits for a bucket's replicas to report what they hold.
const POLL_TIME_MAX: Duration = Duration::from_secs(5);

/// The members that a rescue of the cluster group removes, if it needs one, and what the operator is shown.
pub(super) async fn plan(shell: &Shell) -> Result<(Option<Vec<NodeId>>, RescueView), Problem> {
    let is_clear = |node: &Node| {
        // Voters that have lost their disks answer too, so a reachable majority proves nothing. A voter therefore waits
        // until it knows a leader, or knows that there is none.
        let (liveness, knows_leader) = (node.liveness_view(), node.group().leader().is_some());
        node.rescue_plan().is_ok() || (liveness.can_decide() && (knows_leader || !liveness.voters.contains(&node.id())))
    };
    until(shell, LEADERLESS_TIME_MAX, is_clear).await;
    let stopped = stopped_groups(shell).await;
    let (lost, ring) = (shell.engine.borrow().node().rescue_plan(), shell.shared.ring());
    let mut plan = RescueView::of(ring.cluster(), lost.as_deref().unwrap_or_default());
    for group in stopped {
        match &group.verdict {
            Err(why) if lost.is_err() => plan.warnings.push(not_rescued(shell, &group, *why)),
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
    let has_removed = lost.is_some();
    if let Some(lost) = lost {
        tracing::warn!(removed = ?agreed.remove, "an operator rescues the cluster group");
        rescue_cluster_group(shell, lost).await?;
    }
    for group in stopped_groups(shell).await {
        let (bucket, slots) = (&group.bucket, group.slots.map(|slots| slots.to_string()));
        match &group.verdict {
            Ok(rescue) if agreed.buckets.iter().any(|name| **name == **bucket) => {
                tracing::warn!(%bucket, slots, rescue.last, rescue.is_whole = rescue.is_caught_up,
                    "an operator rescues a bucket");
                match decide(shell, rescue.command.clone()).await {
                    Ok(_) => done.add(bucket, group.id, Some(rescue), shell.shared.ring().cluster()),
                    Err(problem) if !has_removed && done.buckets.is_empty() => return Err(problem),
                    // The operator must still learn what was done before.
                    Err(mut problem) if problem.certainty == Certainty::Unknown => {
                        let before = done.warnings.join(" ");
                        problem.message = format!("bucket '{bucket}': {}. Done before it: {before}", problem.message);
                        return Err(problem);
                    }
                    Err(Problem { message, .. }) => done.warnings.push(format!("{group} is not rescued: {message}.")),
                }
            }
            Ok(_) => done
                .warnings
                .push(format!("{group} is not rescued: 'buckets' does not name it.")),
            Err(why) => done.warnings.push(not_rescued(shell, &group, *why)),
        }
    }
    Ok(done)
}

async fn rescue_cluster_group(shell: &Shell, lost: Vec<NodeId>) -> Result<(), Problem> {
    let before = shell.shared.ring().epoch().number;
    shell.engine.borrow_mut().rescue(lost.clone());
    let is_rescued = |cluster: &Cluster| cluster.epoch() > before && lost.iter().all(|id| cluster.was_removed(*id));
    if !until(shell, DECISION_TIME_MAX, |node| is_rescued(node.ring().cluster())).await {
        return Err(undecided("this node has not written the new group to its disk in time"));
    }
    until_known(shell).await;
    Ok(())
}

/// A group without a leader, and how it can be recovered.
struct Stopped {
    bucket: Arc<str>,
    id: GroupId,
    /// The group's slots; `None` if its bucket is not split.
    slots: Option<SlotRange>,
    verdict: Result<Rescue, NoRescue>,
}

/// Names the group, as the subject of a sentence.
impl fmt::Display for Stopped {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.slots {
            Some(slots) => write!(formatter, "The group of slots {slots} of bucket '{}'", self.bucket),
            None => write!(formatter, "Bucket '{}'", self.bucket),
        }
    }
}

/// The groups that have no leader, ordered by bucket and slots. Polls their replicas again for a while if more replies
/// may come.
async fn stopped_groups(shell: &Shell) -> Vec<Stopped> {
    let end = Instant::now() + POLL_TIME_MAX;
    loop {
        poll_replica_status(shell).await;
        let engine = shell.engine.borrow();
        let node = engine.node();
        // A verdict may still change if a reachable replica has yet to report, or the group may yet elect a leader.
        let (verdicts, is_open) = (verdicts(node), |why: &NoRescue| match why {
            NoRescue::Unheard(id) => node.is_reachable(*id),
            NoRescue::NotNeeded => true,
        });
        if Instant::now() >= end || !verdicts.iter().any(|group| group.verdict.as_ref().is_err_and(is_open)) {
            return verdicts;
        }
    }
}

fn verdicts(node: &Node) -> Vec<Stopped> {
    let verdicts = node.groups().into_iter().filter_map(|group| {
        let (bucket, verdict) = (
            node.ring().catalog().bucket(group.bucket)?,
            node.bucket_rescue(group.id),
        );
        let is_stopped = group.is_founded && group.leader.is_none();
        (is_stopped || verdict.is_ok()).then(|| Stopped {
            bucket: bucket.name.clone(),
            id: group.id,
            slots: group.slots,
            verdict,
        })
    });
    verdicts.collect()
}

fn not_rescued(shell: &Shell, group: &Stopped, why: NoRescue) -> String {
    let whom = match why {
        NoRescue::Unheard(node) => format!(" That node is {}.", name(&shell.shared.ring(), node)),
        NoRescue::NotNeeded => String::new(),
    };
    format!("{group} is not rescued, because {why}.{whom}")
}
