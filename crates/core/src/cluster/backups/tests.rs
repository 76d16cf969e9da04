//! Tests of backup and restore jobs in the cluster state, from the log entry that begins one to the entry that ends it.

use super::*;
use crate::base::random::Random;
use crate::cluster::Member;

fn founded() -> Cluster {
    let member = Member {
        features: features::ALL,
        ..Member::named("n1")
    };
    Cluster::found(1, 4, vec![member], Bucket::initial())
}

fn job(kind: JobKind, stages: &[u8]) -> Job {
    let task = |stage: &u8| Task {
        stage: *stage,
        is_check: *stage == 2,
        ..Task::default()
    };
    Job {
        number: 0,
        kind,
        backup: "b".into(),
        began_ms: 5,
        changed_ms: 5,
        settings: 7,
        plan: Bytes::new(),
        tasks: stages.iter().map(task).collect(),
        is_published: false,
    }
}

fn command(cluster: &Cluster, change: JobChange) -> Command {
    let number = cluster.backups().last_number;
    Command::Job { number, change }
}

fn apply(cluster: &mut Cluster, change: JobChange) -> Result<Answer, Refusal> {
    cluster.apply(cluster.epoch() + 1, command(cluster, change))
}

/// What a worker proposes when its task is done.
fn done(job: &Job, task: usize, worker: NodeId) -> JobChange {
    let at_ms = 9;
    let result = Some(Bytes::new());
    if task + 1 == job.tasks.len() {
        let worker = Some(worker);
        let error = None;
        return JobChange::End { worker, error, at_ms };
    }
    JobChange::Report {
        task: task as u32,
        worker,
        progress: TaskProgress::default(),
        result,
        at_ms,
    }
}

fn cancel() -> JobChange {
    JobChange::End {
        worker: None,
        error: Some("cancelled".into()),
        at_ms: 9,
    }
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
fn a_job_runs_its_stages_in_order_whatever_is_late_repeated_or_suspected() {
    for seed in 0..200 {
        let mut random = Random::new(seed);
        let mut cluster = founded();
        let stages = [0, 1, 1, 1, 1, 2];
        let mut sent = vec![command(&cluster, JobChange::Begin(job(JobKind::Backup, &stages)))];
        let mut views = vec![cluster.clone()];
        let mut ran = [false; 6];
        let mut pick = |count: usize| count - 1 - (random.next_u64() % count.min(8) as u64) as usize;
        for index in 2..5_000 {
            let _ = cluster.apply(index, sent[pick(sent.len())].clone());
            views.push(cluster.clone());
            let view = &views[pick(views.len())];
            let me = NodeId(pick(3) as u32);
            let away = NodeId(pick(8) as u32);
            let Some(job) = &view.backups().job else { continue };
            match job.duty(me, 7, |node| node == away, 0, 9) {
                Duty::Wait => {}
                Duty::Propose(change) => sent.push(command(view, change)),
                Duty::Work(task) => {
                    assert!(
                        (0..6).all(|other| ran[other] || stages[other] >= stages[task]),
                        "{seed}"
                    );
                    ran[task] = true;
                    sent.push(command(view, done(job, task, me)));
                }
            }
        }
        let backups = cluster.backups();
        assert_eq!(
            (ran, &backups.job, &backups.last_good),
            ([true; 6], &None, &Some(("b".into(), 5)))
        );
        let tasks = &backups.ended[0].0.tasks;
        assert_ne!(tasks[4].worker, tasks[5].worker, "another node checks");
        assert_eq!(Cluster::from_bytes(&cluster.to_bytes()).as_ref(), Some(&cluster));
    }
}

#[test]
fn a_node_with_other_settings_takes_no_task_and_ends_a_job_that_nobody_can_do() {
    let job = job(JobKind::Backup, &[0]);
    assert_eq!(job.duty(NodeId(1), 8, |_| false, 59_000, 9), Duty::Wait);
    let duty = job.duty(NodeId(1), 8, |_| false, 60_000, 9);
    assert!(matches!(duty, Duty::Propose(JobChange::End { error: Some(_), .. })));
}

#[test]
fn a_hidden_bucket_is_found_by_no_name_and_goes_with_its_job_unless_it_is_published() {
    for replaces in [false, true] {
        let mut cluster = founded();
        let old = cluster.catalog().named("strong").cloned();
        let decided = cluster.epoch();
        let bucket = Bucket::consistent(BucketId(0), "strong");
        apply(&mut cluster, JobChange::Begin(job(JobKind::Restore, &[0]))).unwrap();
        assert_eq!(cluster.expect(decided), Ok(()), "a job makes no operator's plan stale");
        for _ in 0..2 {
            let hide = cluster.to_hide(bucket.clone(), Wanted::Copies(3));
            apply(&mut cluster, hide).unwrap();
        }
        assert_eq!(
            (cluster.buckets().count(), cluster.catalog().named("strong").cloned()),
            (4, old.clone())
        );
        let publish = JobChange::Publish {
            limits: vec![bucket],
            replaces,
            databases: Databases::new(),
        };
        let refusal = apply(&mut cluster, publish).err();
        assert_eq!(refusal, (!replaces).then_some(Refusal::NameTaken));
        apply(&mut cluster, cancel()).unwrap();
        let id = cluster.catalog().named("strong").unwrap().id;
        assert_eq!(
            (cluster.buckets().count(), id),
            (3, BucketId(if replaces { 4 } else { 3 }))
        );
    }
}

#[test]
fn a_backup_is_due_after_its_interval_sooner_after_a_failure_and_when_the_clock_has_gone_back() {
    const HOUR: u64 = 3_600_000;
    let after = |error: Option<&str>| Backups {
        ended: vec![(
            Job {
                began_ms: 100 * HOUR,
                changed_ms: 101 * HOUR,
                ..job(JobKind::Backup, &[0])
            },
            error.map(Arc::from),
        )],
        ..Backups::default()
    };
    assert!(Backups::default().is_due(HOUR, 0) && !Backups::default().is_due(0, 0));
    let due = [
        (None, 105),
        (None, 106),
        (None, 3),
        (Some("full"), 101),
        (Some("full"), 102),
    ];
    let due = due.map(|(error, hours)| after(error).is_due(6 * HOUR, hours * HOUR));
    assert_eq!(due, [false, true, true, false, true]);
    let after_a_loss = [102, 106].map(|hours| after(Some(LOSS_REMAINS)).is_due(6 * HOUR, hours * HOUR));
    assert_eq!(after_a_loss, [false, true]);
    assert!(after(None).is_due(6 * HOUR, 99 * HOUR), "less than an interval back");
    assert!(after(Some("full")).is_due(6 * HOUR, 101 * HOUR - 600_000));
    assert!(
        !after(None).is_due(6 * HOUR, 100 * HOUR - 5_000),
        "the next leader is a little behind"
    );
}

#[test]
fn a_job_and_a_restored_bucket_have_these_bytes_for_ever() {
    let begin = command(&founded(), JobChange::Begin(job(JobKind::Restore, &[3])));
    assert_eq!(
        begin.to_bytes()[..],
        [1, 18, 0, 1, 0, 3, 1, b'b', 5, 5, 7, 0, 1, 3, 0, 0, 0, 0, 0, 0, 0]
    );
    let bucket = Bucket {
        restore: 9,
        is_hidden: true,
        ..Bucket::consistent(BucketId(5), "c")
    };
    let bytes =
        b"\x01\x85\x80\x80\x80\x20\x01c\x02\x03\x06quorum\x06quorum\x02\x01\x01\x00\x80\x80\x40\x64\x09\x01\x01\x03";
    let saved = (bucket, Wanted::Copies(3));
    assert_eq!(saved.0.to_saved(&saved.1), bytes[..]);
    assert_eq!(Bucket::from_saved(bytes), Some(saved));
}

#[test]
fn a_job_with_too_many_tasks_or_too_long_a_plan_is_refused() {
    let begin = |tasks: usize, plan_bytes| {
        let stages = [vec![0; tasks - 1], vec![1]].concat();
        let job = Job {
            plan: vec![0; plan_bytes].into(),
            ..job(JobKind::Restore, &stages)
        };
        apply(&mut founded(), JobChange::Begin(job))
    };
    assert_eq!(begin(TASKS_MAX, PLAN_BYTES_MAX), Ok(Answer::Done));
    assert_eq!(begin(TASKS_MAX + 1, 0), Err(Refusal::Invalid));
    assert_eq!(begin(1, PLAN_BYTES_MAX + 1), Err(Refusal::Invalid));
}
