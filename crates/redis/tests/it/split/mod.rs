//! Split buckets, whose groups are maps in memory.

mod fields;
mod first_split;
mod pieces;
mod sizes;
mod sweep;
mod transactions;
mod trims;

use std::rc::Rc;

use torc_redis::{Job, Memory, Redis, RedisReplies};
use torc_txn::groups::{CoordinatorTask, Map, Needs, RecoveryAction, Report};
use torc_txn::slots::{SLOTS, SlotRange};
use torc_txn::{Ending, JobContext, Split};

use crate::lines::{pipeline, shown};

const MIDDLE: u16 = SLOTS / 2;

/// Once it is split in the middle, `b` and `c` are in its first group, and `a` and `d` in its second.
struct Bucket {
    groups: Vec<Memory>,
    map: Rc<Map>,
}

impl Bucket {
    fn of_one_group() -> Self {
        let mut group = Memory::new(None);
        let slots = SlotRange::ALL;
        group.context.split = Some(Split { salt: 1, slots });
        group.sweep();
        Self {
            groups: vec![group],
            map: Rc::new(Map::new([(0, 0)], false)),
        }
    }

    fn of_two_groups() -> Self {
        let mut bucket = Self::of_one_group();
        bucket.split(|_| {});
        bucket
    }

    /// `between` gets the parent after each call.
    fn split(&mut self, mut between: impl FnMut(&mut Memory)) {
        let mut child = Memory::new(None);
        let context = self.groups[0].context;
        let with_slots = |first, end| {
            let slots = SlotRange { first, end };
            Some(Split { salt: 1, slots })
        };
        child.context = JobContext {
            split: with_slots(0, 0),
            time_ms: 77,
            ..context
        };
        self.groups.push(child);
        let task = CoordinatorTask::split(self.map.clone(), context, 0, 1, MIDDLE);
        let reports = self.drive(task, |groups| between(&mut groups[0]));
        assert!(matches!(reports.last(), Some(Report::Split)), "{reports:?}");
        self.groups[0].context.split = with_slots(0, MIDDLE);
        self.groups[1].context.split = with_slots(MIDDLE, SLOTS);
        self.map = Rc::new(Map::new([(0, 0), (MIDDLE, 1)], false));
    }

    /// Lets the parent's sweep delete the copy that it retains of the child's records.
    fn release_copy(&mut self) {
        self.groups[1].database().set_replicated(true);
        let context = self.groups[0].context;
        let languages = Redis::default().into();
        let release = RecoveryAction::Release(MIDDLE, SLOTS);
        let task = CoordinatorTask::recovery(self.map.clone(), context, languages, 0, Vec::new(), release);
        self.drive(task, |_| {});
    }

    fn change(&mut self, change: impl Fn(&mut JobContext)) {
        self.groups.iter_mut().for_each(|group| change(&mut group.context));
    }

    /// Runs one command at a coordinator.
    fn ask(&mut self, command: &str) -> String {
        self.run(pipeline(command), |_| {})
    }

    /// `between` gets the groups after each call.
    fn run(&mut self, job: Job, between: impl FnMut(&mut [Memory])) -> String {
        let map = self.map.clone();
        let context = self.groups[0].context;
        let languages = Redis::default().into();
        let task = CoordinatorTask::transaction(map, context, languages, (job, Needs::default()), None, (0, 1_000));
        match self.drive(task, between).pop() {
            Some(Report::Answer(replies)) => shown(&replies.decode().expect("replies")),
            other => panic!("{other:?} is no answer"),
        }
    }

    /// Runs a coordinator task to its end while no time passes, and returns its reports other than calls.
    fn drive(&mut self, mut task: CoordinatorTask, mut between: impl FnMut(&mut [Memory])) -> Vec<Report> {
        let mut reports = Vec::new();
        let mut now_ms = 0;
        while !task.is_over() {
            assert!(now_ms < 1_000, "it does not end");
            for report in task.advance(now_ms, self.groups[0].context.wall_ms, &self.map) {
                let Report::Call(call) = report else {
                    reports.push(report);
                    continue;
                };
                let job = Job::from_bytes(call.job.as_bytes().clone()).expect("another node takes it");
                let Ending::Answered(replies) = self.groups[call.group as usize].call(&job).ending else {
                    panic!("no call waits");
                };
                call.number.inspect(|number| task.on_answer(*number, Some(&replies)));
                between(&mut self.groups);
            }
            if task.due_ms() < u64::MAX {
                now_ms = task.due_ms();
            }
        }
        reports
    }
}
