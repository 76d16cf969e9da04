//! Claims keep the order of blocked clients while one of them is out of its group's queue: a lock holds it up, or its
//! coordinator is locking other groups. Clients that have blocked later can't take from a claimed key meanwhile.
//!
//! Nobody else minds a claim, and no outcome depends on one. Claims live in the leader's memory.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::database::Database;
use crate::language::Languages;
use crate::model::answers::CallId;
use crate::model::job::Job;
use crate::model::limits::KEY_BYTES_MAX;
use crate::model::names;
use crate::model::slots::{Slots, slot_of};
use crate::model::step::{Asker, Blocking, Ending};
use crate::state::access::Obstacle;
use crate::state::leader::State;

/// A claim lapses after so many milliseconds, so that a group which is down holds up no client of another for long.
/// That is longer than the locks of a silent node last.
const CLAIM_MS: u64 = 3_000;
/// A group takes no more claims than this. A client without one only risks its turn.
const CLAIMS_MAX: usize = 4_096;
/// The same for one key. Each waiter that runs goes through the claims, and the first ones hold up all later clients.
const KEY_CLAIMS_MAX: usize = 256;

/// Names a blocked client. Two clients may seem to have arrived in opposite orders in two groups, or in two of their
/// calls. Their ranks have one order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Rank {
    /// When it began, by the calendar of its coordinator, or else of its group's leader.
    pub since_wall_ms: u64,
    pub id: u64,
}

pub(crate) struct Claim {
    pub rank: Rank,
    pub asker: Asker,
    pub until_ms: u64,
}

#[derive(Default)]
pub(crate) struct Claims {
    /// By slot and key.
    by_key: BTreeMap<(u16, Bytes), Vec<Claim>>,
    count: usize,
}

impl Claims {
    /// The keys in these slots that are claimed by clients who go before this one. They must be earlier by their
    /// ranks too, or two clients could wait for each other.
    pub(crate) fn ahead_of(&self, slots: &Slots, since_us: i64, rank: Rank) -> Vec<(u16, Bytes)> {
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

/// The [id](Rank::id) of a job within one group.
fn id_of(call: CallId) -> u64 {
    call.caller ^ call.number
}

impl Database {
    /// A call will not run again, since its client has gone. True if it has claims, which the next sweep ends.
    pub fn on_cancelled(&self, call: CallId) -> bool {
        let state = &mut *self.tx.state();
        let Some(group) = state.scope.group_mut() else {
            return false;
        };
        let mut has_claims = false;
        for claim in group.locks.claims.by_key.values_mut().flatten() {
            if claim.rank.id == id_of(call) {
                (claim.until_ms, has_claims) = (0, true);
            }
        }
        has_claims
    }
}

impl State {
    /// The running job's client claims a key. A claim that it has already is not extended.
    pub(crate) fn claim(&mut self, rank: Rank, key: &[u8]) {
        let (asker, until_ms) = (self.moment.asker, self.moment.time_ms + CLAIM_MS);
        let claims = &mut self.group().locks.claims;
        if key.len() > KEY_BYTES_MAX || claims.count >= CLAIMS_MAX {
            return;
        }
        let of_key = (claims.by_key.entry((slot_of(key), Bytes::copy_from_slice(key)))).or_default();
        if of_key.len() < KEY_CLAIMS_MAX && of_key.iter().all(|claim| claim.rank != rank) {
            of_key.push(Claim { rank, asker, until_ms });
            claims.count += 1;
        }
    }

    pub(crate) fn end_claims(&mut self, rank: Rank) {
        let group = self.scope.group_mut().expect("the job runs in a group");
        (group.locks).end_claims(|claim| claim.rank == rank, &mut self.draft.plain_signals);
    }

    /// Keeps a blocking job within the group from writing the head of a key that an earlier client has claimed.
    pub(crate) fn claim_against(&self, slot: u16, name: &[u8]) -> Option<Obstacle> {
        let asker = self.moment.asker;
        if asker.blocking == Blocking::No || !names::is_head(name) {
            return None;
        }
        let claims = Some(&self.scope.group()?.locks.claims).filter(|claims| claims.count > 0)?;
        let rank = Rank {
            since_wall_ms: asker.since_wall_ms,
            id: 0,
        };
        let ahead = claims.ahead_of(&Slots::from_iter([slot]), asker.since_us, rank);
        (ahead.iter().any(|(_, key)| key[..] == name[8..])).then_some(Obstacle::Locked(slot))
    }

    /// A blocking job within the group has ended. If its turn has come and it is held up, it claims its keys until it
    /// runs through. Adds the signals of those who may go on.
    pub(crate) fn keep_turn(
        &mut self,
        (call, job): (CallId, &Job),
        ending: &Ending,
        languages: &Languages,
        signals: &mut Vec<Bytes>,
    ) {
        let (Some(group), Some(language)) = (self.scope.group_mut(), languages.find(job.language())) else {
            return;
        };
        let rank = Rank {
            since_wall_ms: self.moment.asker.since_wall_ms,
            id: id_of(call),
        };
        if !matches!(ending, Ending::Blocked(_)) {
            group.locks.end_claims(|claim| claim.rank == rank, signals);
        } else if self.moment.asker.blocking == Blocking::AfterWait {
            language.declare(job, &mut |keys| {
                keys.iter().for_each(|key| self.claim(rank, key));
                true
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::database::memory::Memory;
    use crate::fuzzing::group;
    use crate::model::slots::SlotRange;
    use crate::protocol::requests::Request;
    use crate::tests::groups::ask;

    fn rank(since_wall_ms: u64) -> Rank {
        Rank { since_wall_ms, id: 0 }
    }

    /// A group in which the client of rank 5, who has waited since 100, claims a key.
    fn claimed() -> Memory {
        let mut one = group(SlotRange::ALL);
        one.moment.asker.since_us = 100;
        ask(&mut one, Request::Serves);
        one.database.tx.state().claim(rank(5), b"queue");
        one
    }

    fn holds_up(one: &Memory, since_us: i64, rank: Rank) -> bool {
        let state = &mut *one.database.tx.state();
        let claims = &state.group().locks.claims;
        !claims.ahead_of(&SlotRange::ALL.into(), since_us, rank).is_empty()
    }

    #[test]
    fn a_client_yields_only_to_one_that_is_earlier_by_both_arrival_and_rank() {
        let one = claimed();
        assert!(holds_up(&one, 101, rank(6)));
        assert!(!holds_up(&one, 99, rank(6)) && !holds_up(&one, 101, rank(4)) && !holds_up(&one, 101, rank(5)));
    }

    /// A later call of the claimant may seem to have arrived after this job, and would then wait for it.
    #[test]
    fn so_does_a_job_within_the_group() {
        let one = claimed();
        let state = &mut *one.database.tx.state();
        let name = state.root.head_name(b"queue");
        (state.moment.asker.since_us, state.moment.asker.blocking) = (101, Blocking::Yes);
        for (since_wall_ms, is_held_up) in [(6, true), (4, false)] {
            state.moment.asker.since_wall_ms = since_wall_ms;
            assert_eq!(state.claim_against(slot_of(b"queue"), &name).is_some(), is_held_up);
        }
    }

    #[test]
    fn a_claim_ends_when_its_call_is_cancelled() {
        let (mut one, own) = (claimed(), CallId::default());
        assert!(!one.database.on_cancelled(CallId { number: 1, ..own }));
        assert!(one.database.on_cancelled(own));
        one.sweep();
        assert!(!holds_up(&one, 101, rank(6)));
    }

    #[test]
    fn a_claim_lapses_although_it_is_made_again() {
        let mut one = claimed();
        one.pass(CLAIM_MS - 1);
        one.sweep();
        one.database.tx.state().claim(rank(5), b"queue");
        assert!(holds_up(&one, 101, rank(6)));
        one.pass(1);
        one.sweep();
        assert!(!holds_up(&one, 101, rank(6)));
    }
}
