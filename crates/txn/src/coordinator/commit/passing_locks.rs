//! Takes [passing](LockMode::Passing) locks in those groups that answer in time, for `SCAN` and statistics. Such locks
//! block nobody, so they need not be taken in order.

use crate::coordinator::task::Link;
use crate::language::ListedPage;
use crate::model::slots::{SLOTS, SlotRange, SlotSet};
use crate::protocol::locks::{
    GroupNumber, LOCK_EXPIRY_MS, LOCK_TIMEOUT_MS, LOCK_TIMEOUT_MS_MAX, LockHandle, LockMode, LockRequest,
};
use crate::protocol::requests::{Reads, Reply, Request};
use crate::state::held_locks::{GroupGrant, HeldLocks};

/// The pause after an attempt that has got no lock, in milliseconds.
pub(crate) const AGAIN_MS: u64 = 20;
/// A page of SCAN asks at most this many groups. If they have fewer keys than the client wants, the page is short.
const SCAN_GROUPS_MAX: usize = 32;

/// For a [scan](ListedPage::Scan), locks the groups from its slot on, up to the first that does not answer. For any
/// other page, locks all that answer. `None` if no lock was granted; the caller may try again.
pub(crate) async fn lock(link: &Link, page: ListedPage) -> Option<HeldLocks> {
    let txn = link.random();
    let mode = LockMode::Passing;
    let began_ms = link.now_ms();
    let (is_scan, first) = match page {
        ListedPage::Scan(first) => (true, first),
        _ => (false, 0),
    };
    let mut parts = link.map().share_out(&SlotRange { first, end: SLOTS }.into());
    if is_scan {
        parts.truncate(SCAN_GROUPS_MAX);
    }
    let send = |(group, slots): &(GroupNumber, SlotSet)| {
        let wanted = LockRequest {
            txn,
            mode,
            slots: slots.clone(),
            age_ms: 0,
            round: 0,
        };
        // The other groups' locks must outlast the wait for this one.
        let wait_ms = LOCK_TIMEOUT_MS_MAX / 2;
        let timeout_ms = LOCK_EXPIRY_MS / 2;
        let request = Request::Lock(wanted, Reads::default());
        if is_scan && slots.bounds().first == first {
            link.send(*group, &request, wait_ms, timeout_ms)
        } else {
            link.send_optional(*group, &request, wait_ms, timeout_ms)
        }
    };
    let replies = link.answers(parts.iter().map(send).collect()).await;
    let mut grants = Vec::new();
    let mut has_gap = false;
    let mut has_moved = false;
    for ((group, slots), reply) in parts.into_iter().zip(replies) {
        match reply {
            Some(Reply::Granted(grant)) if grant.is_valid() && grant.slots == slots => {
                grants.push(GroupGrant { group, grant: *grant })
            }
            Some(Reply::Moved(end)) => {
                link.on_moved(group, end).await;
                // If the map does not show the new group yet, that counts as a group that does not answer.
                has_moved |= link.map().group_of(slots.bounds().end - 1) != group;
                has_gap = true;
            }
            _ => has_gap = true,
        }
    }
    let mut kept = 0;
    let mut end = first;
    if !has_moved {
        for GroupGrant { grant, .. } in grants.iter() {
            if !is_scan || grant.slots.bounds().first == end {
                kept += 1;
                end = grant.slots.bounds().end;
            }
        }
    }
    for GroupGrant { group, grant } in grants.drain(kept..) {
        let ticket = grant.ticket;
        link.tell(group, &Request::Confirm(LockHandle { txn, ticket }));
    }
    if grants.is_empty() {
        link.sleep(AGAIN_MS).await;
        return None;
    }
    Some(HeldLocks {
        txn,
        mode,
        is_bucket: first == 0 && end == SLOTS && !has_gap,
        grants,
        slack_ms: link.now_ms() - began_ms + 1,
        wall_ms: 0,
    })
}

/// True if every group answers and has its slots. A transaction over all slots asks this first, so that it locks
/// nothing while a group is down, or is getting its records again after a rescue (the refounding of a group that has
/// lost its majority).
pub(crate) async fn all_answer(link: &Link) -> bool {
    let map = link.map();
    let replies = link.call_all(map.ranges().map(|(group, _)| (group, Request::Serves)));
    let replies = replies.await;
    let have_answered = replies.iter().all(|reply| *reply == Some(Reply::Done));
    if !have_answered {
        let is_filling = replies.contains(&Some(Reply::Busy));
        link.sleep(if is_filling { LOCK_TIMEOUT_MS } else { AGAIN_MS }).await;
    }
    have_answered
}
