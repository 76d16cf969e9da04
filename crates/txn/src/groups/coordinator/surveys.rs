//! Lets a job look at those groups that answer in time. Its locks are [passing](Mode::Passing) ones, so they hold up
//! nobody and need no order.

use crate::groups::granted::Granted;
use crate::groups::locks::{LAPSE_MS, Mode, PATIENCE_MS_MAX, Wanted};
use crate::groups::map::GroupNumber;
use crate::groups::requests::{Held, Reads, Reply, Request};
use crate::groups::routine::Link;
use crate::slots::{SLOTS, SlotRange, Slots};

/// The pause after a survey has got nothing, in milliseconds.
const AGAIN_MS: u64 = 20;

/// What becomes of the groups after one that does not answer.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum AfterGap {
    Stop,
    GoOn,
}

/// Asks for the slots from `first` on. `None` if it has got none, and may try again.
pub(super) async fn lock(link: &Link, first: u16, after_gap: AfterGap) -> Option<Granted> {
    let (txn, mode, began_ms) = (link.random(), Mode::Passing, link.now_ms());
    let parts = link.map().share_out(&SlotRange { first, end: SLOTS }.into());
    let send = |(group, slots): &(GroupNumber, Slots)| {
        let wanted = Wanted {
            txn,
            mode,
            slots: slots.clone(),
            age_ms: 0,
            round: 0,
        };
        // The other groups' locks must outlast the wait for this one.
        let (wait_ms, timeout_ms) = (PATIENCE_MS_MAX / 2, LAPSE_MS / 2);
        let request = Request::Lock(wanted, Reads::default());
        if after_gap == AfterGap::Stop && slots.bounds().first == first {
            link.send(*group, &request, wait_ms, timeout_ms)
        } else {
            link.send_optional(*group, &request, wait_ms, timeout_ms)
        }
    };
    let replies = link.answers(parts.iter().map(send).collect()).await;
    let (mut grants, mut has_gap, mut has_moved) = (Vec::new(), false, false);
    for ((group, slots), reply) in parts.into_iter().zip(replies) {
        match reply {
            Some(Reply::Granted(grant)) if grant.is_sound() && grant.slots == slots => grants.push((group, *grant)),
            Some(Reply::Moved(end)) => {
                link.on_moved(group, end).await;
                // Otherwise the new group can't be asked yet, and counts as one that does not answer.
                has_moved |= link.map().group_of(slots.bounds().end - 1) != group;
                has_gap = true;
            }
            _ => has_gap = true,
        }
    }
    let (mut kept, mut end) = (0, first);
    for (_, grant) in grants.iter().filter(|_| !has_moved) {
        if after_gap == AfterGap::GoOn || grant.slots.bounds().first == end {
            (kept, end) = (kept + 1, grant.slots.bounds().end);
        }
    }
    for (group, grant) in grants.drain(kept..) {
        let ticket = grant.ticket;
        link.tell(group, &Request::Confirm(Held { txn, ticket }));
    }
    if grants.is_empty() {
        link.sleep(AGAIN_MS).await;
        return None;
    }
    Some(Granted {
        txn,
        mode,
        is_bucket: first == 0 && !has_gap,
        grants,
        slack_ms: link.now_ms() - began_ms + 1,
        wall_ms: 0,
    })
}

/// True if every group answers. Whoever needs all slots asks this first, so that it locks none while a group is down.
pub(super) async fn all_answer(link: &Link) -> bool {
    let map = link.map();
    let replies = link.call_all(map.ranges().map(|(group, _)| (group, Request::Serves)));
    let have_answered = replies.await.iter().all(Option::is_some);
    if !have_answered {
        link.sleep(AGAIN_MS).await;
    }
    have_answered
}

#[cfg(test)]
mod tests {
    use std::rc::Rc;

    use super::*;
    use crate::groups::coordinator::Coordinator;
    use crate::groups::fuzzing::group;
    use crate::groups::map::Map;
    use crate::groups::routine::{Report, Routine};

    #[test]
    fn whoever_needs_all_slots_locks_none_while_a_group_is_down() {
        let map = Rc::new(Map::new([(0, 0), (SLOTS / 2, 1)], false));
        let mut moment = group(SlotRange::ALL).moment;
        moment.has_split_recovery = true;
        let mut routine = Routine::new(map.clone(), moment, async |link| {
            let (all, reads) = (SlotRange::ALL.into(), Reads::default());
            assert!(
                Coordinator::new(link)
                    .lock(&all, Mode::Exclusive, &reads)
                    .await
                    .is_none()
            );
        });
        for now_ms in [0, 1, 1 + AGAIN_MS] {
            for report in routine.go_on(now_ms, 0, &map) {
                let Report::Call(call) = report else { continue };
                assert_eq!(call.job.as_bytes(), Request::Serves.job().as_bytes());
                routine.on_answer(call.number.expect("it waits"), None);
            }
        }
        assert!(routine.is_over());
    }
}
