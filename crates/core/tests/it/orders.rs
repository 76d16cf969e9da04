//! The orders that a node gives itself: what they propose, when they repeat it, and when they end.

use std::cell::Cell;

use torc_core::base::id::BucketId;
use torc_core::base::time::{Time, Wall};
use torc_core::cluster::backups::{Job, JobChange, JobKind, Task};
use torc_core::cluster::{Arrival, Command, Member, Refusal};
use torc_core::orders::{
    Action, BackupDuty, ChangeEvent, ChangeOrder, Failure, JoinOrder, Order, OrderContext, RepeatedProposal, Step,
};
use torc_core::protocol::effect::Input;

use crate::cluster::Cluster;

const COMMAND: Command = Command::Drop(BucketId(9));

fn single_node() -> Cluster {
    let mut cluster = Cluster::new(1);
    cluster.run_until(|cluster| at(cluster, 0).node.group().is_leading());
    cluster
}

fn at(cluster: &Cluster, ms: u64) -> OrderContext<'_> {
    OrderContext {
        now: Time(0).plus_ms(ms),
        node: &cluster.nodes[&cluster.names[0]],
        is_draining: false,
    }
}

fn draining(cluster: &Cluster, ms: u64) -> OrderContext<'_> {
    OrderContext {
        is_draining: true,
        ..at(cluster, ms)
    }
}

#[track_caller]
fn proposed<T: std::fmt::Debug>(step: Step<T>) -> Command {
    match step {
        Step::Act(Action::Propose(command)) => command,
        other => panic!("no proposal: {other:?}"),
    }
}

fn decide(cluster: &mut Cluster, command: Command) {
    cluster.step(cluster.names[0], Input::Propose(Box::new(command)));
    cluster.run_for_ms(200);
}

#[test]
fn a_proposal_is_repeated_until_it_is_not_wanted_or_the_node_drains() {
    let cluster = single_node();
    let is_wanted = Cell::new(true);
    let wanted = || is_wanted.get().then_some(COMMAND);
    let mut order = RepeatedProposal::new(300, wanted);
    assert_eq!(proposed(order.advance(at(&cluster, 0))), COMMAND);
    assert!(matches!(order.advance(at(&cluster, 299)), Step::Wait));
    assert_eq!(proposed(order.advance(at(&cluster, 300))), COMMAND);
    let mut other = RepeatedProposal::new(300, wanted);
    assert!(matches!(other.advance(draining(&cluster, 0)), Step::Report(())));
    is_wanted.set(false);
    assert!(matches!(order.advance(at(&cluster, 600)), Step::Report(())));
}

#[test]
fn a_join_waits_a_second_or_until_its_id_is_taken() {
    let mut cluster = single_node();
    let [mut lost, mut winner, mut loser] = ["lost", "winner", "loser"].map(|name| {
        let member = Member {
            features: torc_core::base::features::ALL,
            ..Member::named(name)
        };
        let Arrival::New(command) = at(&cluster, 0).node.ring().cluster().admit(&member) else {
            panic!("{name} is not admitted")
        };
        JoinOrder::new(member, command)
    });
    proposed(lost.advance(at(&cluster, 0)));
    assert!(matches!(lost.advance(at(&cluster, 999)), Step::Wait));
    assert!(matches!(lost.advance(at(&cluster, 1_000)), Step::Report(())));
    proposed(loser.advance(at(&cluster, 0)));
    let join = proposed(winner.advance(at(&cluster, 0)));
    decide(&mut cluster, join);
    for mut order in [winner, loser] {
        assert!(matches!(order.advance(at(&cluster, 1)), Step::Report(())));
    }
}

#[test]
fn a_change_until_decided_outlasts_silence_and_staleness_but_no_other_refusal() {
    let cluster = single_node();
    let mut order = ChangeOrder::until_decided();
    let mut attempt = |ms, refusal: Option<Refusal>| {
        assert!(matches!(
            order.advance(at(&cluster, ms)),
            Step::Report(ChangeEvent::Build)
        ));
        order.on_built(COMMAND, Time(0).plus_ms(ms));
        proposed(order.advance(at(&cluster, ms)));
        if let Some(refusal) = refusal {
            order.on_decided(&COMMAND, Err(refusal));
        }
        order.advance(at(&cluster, ms + 10_000))
    };
    assert!(matches!(attempt(0, None), Step::Wait));
    assert!(matches!(attempt(10_500, Some(Refusal::Stale)), Step::Wait));
    let refused = ChangeEvent::Ended(Err(Failure::Refused(Refusal::Invalid)));
    assert!(matches!(attempt(21_000, Some(Refusal::Invalid)), Step::Report(event) if event == refused));
}

#[test]
fn a_node_claims_a_task_until_it_has_it_and_ends_a_job_that_nobody_can_do() {
    let mut cluster = single_node();
    let change = JobChange::Begin(Job {
        number: 0,
        kind: JobKind::Backup,
        backup: "backup".into(),
        began_ms: 0,
        changed_ms: 0,
        settings: 7,
        plan: "plan".into(),
        tasks: vec![Task::default()],
        is_published: false,
    });
    decide(&mut cluster, Command::Job { number: 0, change });
    let backups = at(&cluster, 0).node.ring().cluster().backups();
    let number = backups.job.as_ref().expect("it has begun").number;

    let mut misconfigured = BackupDuty::new(number, 8, || Wall(1));
    assert!(matches!(misconfigured.advance(at(&cluster, 1_000)), Step::Wait));
    assert!(matches!(misconfigured.advance(at(&cluster, 60_500)), Step::Wait));
    let end = proposed(misconfigured.advance(at(&cluster, 61_000)));

    let mut duty = BackupDuty::new(number, 7, || Wall(1));
    let claim = proposed(duty.advance(at(&cluster, 0)));
    assert!(matches!(duty.advance(at(&cluster, 499)), Step::Wait));
    assert_eq!(proposed(duty.advance(at(&cluster, 500))), claim);
    decide(&mut cluster, claim);
    assert!(matches!(duty.advance(at(&cluster, 501)), Step::Report(Some(0))));

    decide(&mut cluster, end);
    assert!(matches!(
        misconfigured.advance(at(&cluster, 61_001)),
        Step::Report(None)
    ));
}
