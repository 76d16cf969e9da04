//! Claims keep blocked clients, such as those of `BLPOP`, in order. A client leaves its group's queue while a lock
//! holds it up, or while its coordinator locks other groups. Meanwhile it *claims* its keys, so that clients who
//! blocked later can't take elements from them.
//!
//! Claims only provide fairness: other jobs ignore them, and no outcome depends on one. They live in the leader's
//! memory.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::model::context::Asker;
use crate::model::slots::SlotSet;
use crate::protocol::blocking::Rank;

pub(crate) struct Claim {
    pub rank: Rank,
    pub asker: Asker,
    pub until_ms: u64,
}

/// A key that clients claim. These sort by slot first, so the keys of a range of slots lie together.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ClaimedKey {
    /// The key's hash slot.
    pub slot: u16,
    /// The key, as the client named it.
    pub key: Bytes,
}

impl ClaimedKey {
    /// The lowest value in this slot.
    fn first_in(slot: u16) -> Self {
        let key = Bytes::new();
        Self { slot, key }
    }
}

#[derive(Default)]
pub(crate) struct Claims {
    pub by_key: BTreeMap<ClaimedKey, Vec<Claim>>,
    pub count: usize,
}

impl Claims {
    /// The keys in `slots` that earlier clients have claimed. A claimant must be earlier by both arrival and rank, or
    /// two clients could wait for each other.
    pub(crate) fn ahead_of(&self, slots: &SlotSet, since_us: i64, rank: Rank) -> Vec<ClaimedKey> {
        let is_ahead = |claim: &Claim| claim.asker.since_us < since_us && claim.rank < rank;
        let mut keys = Vec::new();
        for range in slots.ranges() {
            let inside = (self.by_key).range(ClaimedKey::first_in(range.first)..ClaimedKey::first_in(range.end));
            let claimed = inside.filter(|(_, claims)| claims.iter().any(is_ahead));
            keys.extend(claimed.map(|(key, _)| key.clone()));
        }
        keys
    }

    /// Removes the claims for which `is_over` holds, and returns their slots.
    pub(crate) fn remove(&mut self, is_over: impl Fn(&Claim) -> bool) -> Vec<u16> {
        let mut slots = Vec::new();
        self.by_key.retain(|claimed, claims| {
            let removed = claims.extract_if(.., |claim| is_over(claim)).count();
            self.count -= removed;
            slots.extend((removed > 0).then_some(claimed.slot));
            !claims.is_empty()
        });
        slots
    }
}
