//! Claims keep the order of blocked clients while one of them is out of its group's queue: a lock holds it up, or its
//! coordinator is locking other groups. Clients that have blocked later can't take from a claimed key meanwhile.
//!
//! Nobody else minds a claim, and no outcome depends on one. Claims live in the leader's memory.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::model::context::Asker;
use crate::model::slots::SlotSet;
use crate::protocol::turns::Rank;

pub(crate) struct Claim {
    pub rank: Rank,
    pub asker: Asker,
    pub until_ms: u64,
}

#[derive(Default)]
pub(crate) struct Claims {
    /// By slot and key.
    pub by_key: BTreeMap<(u16, Bytes), Vec<Claim>>,
    pub count: usize,
}

impl Claims {
    /// The keys in these slots that are claimed by clients who go before this one. They must be earlier by their
    /// ranks too, or two clients could wait for each other.
    pub(crate) fn ahead_of(&self, slots: &SlotSet, since_us: i64, rank: Rank) -> Vec<(u16, Bytes)> {
        let is_ahead = |claim: &Claim| claim.asker.since_us < since_us && claim.rank < rank;
        let mut keys = Vec::new();
        for range in slots.ranges() {
            let inside = (self.by_key).range((range.first, Bytes::new())..(range.end, Bytes::new()));
            let claimed = inside.filter(|(_, claims)| claims.iter().any(is_ahead));
            keys.extend(claimed.map(|(key, _)| key.clone()));
        }
        keys
    }

    /// Answers the slots of the claims that it has removed.
    pub(crate) fn remove(&mut self, is_over: impl Fn(&Claim) -> bool) -> Vec<u16> {
        let mut slots = Vec::new();
        self.by_key.retain(|(slot, _), claims| {
            let removed = claims.extract_if(.., |claim| is_over(claim)).count();
            self.count -= removed;
            slots.extend((removed > 0).then_some(*slot));
            !claims.is_empty()
        });
        slots
    }
}
