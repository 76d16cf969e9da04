//! Scenarios in which three nodes claim the *tasks* of a backup job, each through its [`BackupDuty`]. The node that
//! has claimed a task is its *worker*.

use torc_core::base::id::NodeId;
use torc_core::base::time::Wall;
use torc_core::cluster::Command;
use torc_core::cluster::backups::{Job, JobChange, JobKind, Task, TaskProgress};
use torc_core::orders::BackupDuty;

use crate::scenarios::fixture::{EVER_US, Fixture, id};
use crate::scenarios::orders::{event_within, lose_proposal, next_event, three_with_duplicates};
use crate::workloads::orders::Running;
use crate::world::lifecycle::Death;

/// The job's hash of the backup target and key.
const SETTINGS: u64 = 7;
const OTHER_SETTINGS: u64 = 8;
/// Longer than a task may stay unclaimed, in milliseconds.
const LONG_TASK_MS: u64 = 62_000;

type RunningDuty = Running<BackupDuty<fn() -> Wall>>;

/// Changes the latest job; false if the cluster group refuses that.
fn change_job(fixture: &mut Fixture, change: JobChange) -> bool {
    let number = fixture.cluster().backups().last_number;
    fixture.propose(|_| Command::Job { number, change })
}

/// Begins a job of two tasks, one after the other.
fn begin_job(fixture: &mut Fixture) {
    let task = |stage| Task {
        stage,
        ..Task::default()
    };
    let job = Job {
        number: 0,
        kind: JobKind::Backup,
        backup: "backup".into(),
        began_ms: 0,
        changed_ms: 0,
        settings: SETTINGS,
        plan: "plan".into(),
        tasks: vec![task(0), task(1)],
        is_published: false,
    };
    assert!(change_job(fixture, JobChange::Begin(job)));
    fixture.pass_ms(200);
}

fn duty_at(host: usize, settings: u64, fixture: &Fixture) -> RunningDuty {
    let wall: fn() -> Wall = || Wall(1);
    let number = fixture.cluster().backups().last_number;
    Running::new(host, BackupDuty::new(number, settings, wall), &fixture.world)
}

fn first_worker(fixture: &Fixture) -> Option<NodeId> {
    fixture.cluster().backups().job.as_ref().expect("the job runs").tasks[0].worker
}

#[track_caller]
fn claim_first_task(host: usize, fixture: &mut Fixture) {
    let mut duty = duty_at(host, SETTINGS, fixture);
    assert_eq!(next_event(&mut duty, fixture), Some(0));
    assert_eq!(first_worker(fixture), Some(id(host)));
}

fn result_of_first_task(host: usize) -> JobChange {
    JobChange::Report {
        task: 0,
        worker: id(host),
        progress: TaskProgress::default(),
        result: Some("result".into()),
        at_ms: 1,
    }
}

/// The node must claim the task again, and get it from the next leader.
pub(crate) fn a_claim_is_lost_and_the_leader_dies(seed: u64) {
    let (mut fixture, [leader, follower, _]) = three_with_duplicates(seed);
    begin_job(&mut fixture);
    let mut duty = duty_at(follower, SETTINGS, &fixture);
    lose_proposal(&mut duty, &mut fixture);
    fixture.world.kill(leader, Death::Process, EVER_US);
    assert_eq!(next_event(&mut duty, &mut fixture), Some(0));
    assert_eq!(first_worker(&fixture), Some(id(follower)));
}

/// The slower claim arrives when the task has a worker, which must keep it.
pub(crate) fn two_nodes_claim_one_task(seed: u64) {
    let (mut fixture, [_, quick, slow]) = three_with_duplicates(seed);
    begin_job(&mut fixture);
    fixture.world.network.slow_down(slow, 200_000);
    let mut duty = duty_at(slow, SETTINGS, &fixture);
    assert_eq!(event_within(1, &mut duty, &mut fixture), None);
    claim_first_task(quick, &mut fixture);
    assert_eq!(event_within(3_000, &mut duty, &mut fixture), None);
    assert_eq!(first_worker(&fixture), Some(id(quick)));
}

/// The worker is also the leader. Another node must take the task over, and then only its result counts.
pub(crate) fn a_worker_dies_and_its_result_comes_late(seed: u64) {
    let (mut fixture, [leader, successor, _]) = three_with_duplicates(seed);
    begin_job(&mut fixture);
    claim_first_task(leader, &mut fixture);
    fixture.kill(leader);
    claim_first_task(successor, &mut fixture);
    assert!(!change_job(&mut fixture, result_of_first_task(leader)));
    assert!(change_job(&mut fixture, result_of_first_task(successor)));
}

/// Gossip does not call a removed node dead. Its task must be taken over although partitions still name that node.
pub(crate) fn a_worker_is_removed(seed: u64) {
    let (mut fixture, [_, removed, successor]) = three_with_duplicates(seed);
    begin_job(&mut fixture);
    claim_first_task(removed, &mut fixture);
    fixture.lose(removed);
    fixture.pass_ms(200);
    claim_first_task(successor, &mut fixture);
}

/// The job is cancelled, and another begins, while a claim is on its way. Neither that claim nor its order may touch
/// the new job.
pub(crate) fn a_claim_outlasts_its_job(seed: u64) {
    let (mut fixture, [_, slow, _]) = three_with_duplicates(seed);
    begin_job(&mut fixture);
    fixture.world.network.slow_down(slow, 200_000);
    let mut duty = duty_at(slow, SETTINGS, &fixture);
    assert_eq!(event_within(1, &mut duty, &mut fixture), None);
    assert!(change_job(&mut fixture, JobChange::Cancel { at_ms: 1 }));
    begin_job(&mut fixture);
    fixture.pass_ms(1_000);
    assert_eq!(next_event(&mut duty, &mut fixture), None);
    assert_eq!(first_worker(&fixture), None);
}

/// A task that a stopping node claimed would wait until that node counts as dead.
pub(crate) fn a_node_drains_after_a_lost_claim(seed: u64) {
    let (mut fixture, [_, follower, _]) = three_with_duplicates(seed);
    begin_job(&mut fixture);
    let mut duty = duty_at(follower, SETTINGS, &fixture);
    lose_proposal(&mut duty, &mut fixture);
    fixture.world.hosts[follower].is_closed = true;
    assert_eq!(next_event(&mut duty, &mut fixture), None);
    fixture.pass_ms(200);
    assert_eq!(first_worker(&fixture), None);
}

/// A node with other settings must take no task, and fail the job only once the next task has been free for a minute.
pub(crate) fn nobody_follows_a_long_task(seed: u64) {
    let (mut fixture, [bystander, worker, _]) = three_with_duplicates(seed);
    begin_job(&mut fixture);
    claim_first_task(worker, &mut fixture);
    let mut duty = duty_at(bystander, OTHER_SETTINGS, &fixture);
    assert_eq!(event_within(LONG_TASK_MS, &mut duty, &mut fixture), None);
    assert!(change_job(&mut fixture, result_of_first_task(worker)));
    assert_eq!(event_within(55_000, &mut duty, &mut fixture), None);
    assert_eq!(event_within(10_000, &mut duty, &mut fixture), Some(None));
    assert!(fixture.cluster().backups().failure(JobKind::Backup).is_some());
}

/// A node with other settings notices the death first. It must leave the third node time to take the task over.
pub(crate) fn the_worker_of_a_long_task_dies(seed: u64) {
    let (mut fixture, [bystander, worker, successor]) = three_with_duplicates(seed);
    begin_job(&mut fixture);
    claim_first_task(worker, &mut fixture);
    let mut duty = duty_at(bystander, OTHER_SETTINGS, &fixture);
    assert_eq!(event_within(LONG_TASK_MS, &mut duty, &mut fixture), None);
    fixture.kill(worker);
    fixture.until(|fixture| fixture.node(bystander).liveness_view().dead.contains(&id(worker)));
    assert_eq!(event_within(1_000, &mut duty, &mut fixture), None);
    claim_first_task(successor, &mut fixture);
}
