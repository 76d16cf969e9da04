//! Builds groups in memory, and runs requests and tasks against them.

use std::rc::Rc;

use crate::coordinator::routing::map::Map;
use crate::coordinator::task::{CoordinatorTask, Link, Report};
use crate::database::memory::Memory;
use crate::fuzzing::{group, reply_to};
use crate::model::slots::{SLOTS, SlotRange};
use crate::model::step::Ending;
use crate::protocol::locks::{GroupNumber, LockHandle, LockMode, LockRequest};
use crate::protocol::requests::{Reads, Reply, Request};

pub(crate) fn ask(group: &mut Memory, request: Request) -> Reply {
    reply_to(&request.job(), group).expect("it is answered")
}

/// Locks free slots for a writer.
pub(crate) fn lock(group: &mut Memory, slots: SlotRange) -> LockHandle {
    let wanted = LockRequest {
        txn: 1,
        mode: LockMode::Exclusive,
        slots: slots.into(),
        age_ms: 0,
        round: 0,
    };
    let Reply::Granted(grant) = ask(group, Request::Lock(wanted, Reads::default())) else {
        panic!("nobody else has a lock");
    };
    let txn = 1;
    let ticket = grant.ticket;
    LockHandle { txn, ticket }
}

/// Groups that divide all slots evenly. `count` is a power of two.
pub(crate) fn equal_groups(count: u16) -> Vec<Memory> {
    let width = SLOTS / count;
    let slots = |index| SlotRange {
        first: index * width,
        end: (index + 1) * width,
    };
    (0..count).map(slots).map(group).collect()
}

/// Runs a task to its end, over groups that are numbered by their indexes. Returns the group of each of its calls.
pub(crate) fn drive<F: Future<Output = ()> + 'static>(
    groups: &mut [Memory],
    run: impl FnOnce(Link) -> F,
) -> Vec<GroupNumber> {
    let firsts = groups
        .iter()
        .map(|group| group.context.split.expect("it is split").slots.first);
    let map = Rc::new(Map::new(firsts.zip(0..), false));
    let mut task = CoordinatorTask::new(map.clone(), groups[0].context, run);
    let mut called = Vec::new();
    for now_ms in 0..100 {
        for report in task.advance(now_ms, 0, &map) {
            let Report::Call(call) = report else { continue };
            called.push(call.group);
            let ending = groups[call.group as usize].call(&call.job).ending;
            if let (Ending::Answered(replies), Some(number)) = (ending, call.number) {
                task.on_answer(number, Some(&replies));
            }
        }
    }
    assert!(task.is_over(), "it does not end");
    called
}
