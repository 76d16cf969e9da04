//! Checker of counters and sets: an acknowledged [addition](crate::history::merging) counts exactly once unless a reset
//! has taken it, and then it never returns. A *reset* is a `SET`, `DEL`, `HSET`, `HDEL`, `SREM`, `FLUSHDB` or expiry.
//!
//! A call *sees* one that was acknowledged before it began, if both are strict, their quorums overlap, and no copy of
//! the key was lost since.

// The rules:
// - A reset *must* have taken an addition if it saw it, or if replicas have stored a write that replaces it by its
//   timestamp.
// - A reset that goes by time *may* have taken an addition only if the addition did not see it, and if some reset's
//   timestamp is at or above the addition's. An increment has the timestamp of its share.
// - With observed removes, a `DEL` or `HDEL` may have taken an increment only if that was sent before the reset ended,
//   and if a store has held it as taken. So may the `DEL` of a hash have taken a field. An expiry may have taken only
//   what was sent before its time, and not under a renewal.

use torc_core::base::time::{Hlc, Wall};
use torc_core::model::keyspace::KeyKind;
use torc_core::model::quorum::QuorumSize;

use crate::checkers::Violation;
use crate::coverage::Coverage;
use crate::excuses::Excuse;
use crate::history::keys::KeyHistory;
use crate::history::merging::{Act, Addition, Call, Form, MergedKey, MergingHistory, amount, has};
use crate::history::puts::WriteFate;
use crate::setup::FaultKind;
use crate::setup::merging::MergingPlan;
use crate::world::World;
use crate::world::clock::{DRIFT_MS_MAX, EPOCH_MS};
use crate::world::data_centres::{self, dc_of};

/// How far off a clock may be after it has jumped several times, in milliseconds.
const JUMP_MS_MAX: u64 = 24 * 3_600_000;

/// Judges what reads show of one key.
#[derive(Clone, Copy)]
pub(crate) struct KeyChecker<'a> {
    calls: &'a [Call],
    key: &'a MergedKey,
    /// By the data centres of an earlier write and a later call: true if the latter's r, or its w, meets that write.
    r_overlaps: [[bool; 2]; 2],
    w_overlaps: [[bool; 2]; 2],
    /// How far any clock, hybrid ones too, may be from the true time, in milliseconds.
    clock_error_ms: u64,
    coverage: &'a Coverage,
    /// When a copy of one of the key's records was last lost, in microseconds.
    lost_at_us: Option<u64>,
    now_us: u64,
}

impl<'a> KeyChecker<'a> {
    pub(crate) fn new(history: &'a MergingHistory, key: usize, head: &KeyHistory, world: &'a World) -> Self {
        let plan: MergingPlan = world.setup.merging.expect("the run is about merging");
        let (r, w) = plan.quorums.unwrap_or((head.bucket.r, head.bucket.w));
        let table = |size| {
            let meets = |writer, other| plan.is_strict && overlap((w, writer), (size, other), head, world.setup.dcs);
            [0, 1].map(|writer| [0, 1].map(|other| meets(writer, other)))
        };
        let has_jumps = world.setup.faults.contains(&FaultKind::ClockJump);
        Self {
            calls: &history.calls,
            key: &history.keys[key],
            r_overlaps: table(r),
            w_overlaps: table(w),
            clock_error_ms: world.setup.skew_ms_max + if has_jumps { JUMP_MS_MAX } else { DRIFT_MS_MAX },
            coverage: &world.coverage,
            lost_at_us: history.keys[key].lost_at_us,
            now_us: world.now_us,
        }
    }

    /// Judges what a read shows of a cell: its total, or any number for a member. An increment's reply is a read too.
    /// Without a call, all replicas were read at rest.
    pub(crate) fn check(&self, cell: usize, read: Option<&Call>, shown: Option<i128>) -> Result<(), Violation> {
        self.judge(cell, read, shown)?;
        let without_losses = Self {
            lost_at_us: None,
            ..*self
        };
        if self.lost_at_us.is_some() && without_losses.judge(cell, read, shown).is_err() {
            self.coverage.excuse(Excuse::LossInMergedKey);
        }
        Ok(())
    }

    fn judge(&self, cell: usize, read: Option<&Call>, shown: Option<i128>) -> Result<(), Violation> {
        let additions = &self.key.cells[cell].additions;
        let is_owed = |addition: &Addition| self.is_owed(cell, addition, read);
        let may_show = |addition: &Addition| self.may_show(cell, addition, read);
        if self.key.kind == KeyKind::Set {
            return match (shown, additions.iter().find(|addition| is_owed(addition))) {
                (Some(_), _) if !additions.iter().any(may_show) => {
                    Violation::new("returning", "a member shows that was removed, or never added".into())
                }
                (None, Some(owed)) => Violation::new("members", format!("the member of call {} is gone", owed.call)),
                _ => Ok(()),
            };
        }
        let total = shown.unwrap_or(0);
        let all: i64 = (0..additions.len()).map(amount).sum();
        if total & !i128::from(all) != 0 || shown == Some(0) {
            let what = format!("the total {total:#b} has a number twice, or one that nobody has sent");
            return Violation::new("once", what);
        }
        for (power, addition) in additions.iter().enumerate() {
            let call = addition.call;
            if has(total, power) && !may_show(addition) {
                return Violation::new("returning", format!("call {call} counts, and was reset or refused"));
            }
            if !has(total, power) && is_owed(addition) {
                return Violation::new("counting", format!("call {call} does not count, and no reset took it"));
            }
        }
        Ok(())
    }

    fn is_owed(&self, cell: usize, addition: &Addition, read: Option<&Call>) -> bool {
        let added = &self.calls[addition.call];
        let may_be_taken = |addition: &Addition| self.may_be_taken(cell, addition, read);
        // Of two writes of a member the later wins, also if that one is taken afterwards.
        let is_replaced = |other: &Addition| {
            let call = &self.calls[other.call];
            call.fate != WriteFate::NotApplied && !self.sees(added, call) && may_be_taken(other)
        };
        let may_be_replaced = self.key.kind == KeyKind::Set;
        self.is_read(added, read)
            && !matches!(added.act, Act::Import(_))
            && !may_be_taken(addition)
            && (!may_be_replaced || !self.key.cells[cell].additions.iter().any(is_replaced))
            && !self.coverage.grants(Excuse::AllCopiesLost, addition.is_void)
    }

    fn may_show(&self, cell: usize, addition: &Addition, read: Option<&Call>) -> bool {
        let added = &self.calls[addition.call];
        let is_buried =
            addition.stamped.is_some_and(|(_, last)| last < addition.buried_by) && !matches!(added.act, Act::Import(_));
        let takes = |reset: &Call| match reset.act {
            Act::Expire(at) => self.has_passed(at, read.map_or(self.now_us, |read| read.sent_us)) && self.stands(reset),
            _ => is_reset_of(cell, reset),
        };
        let is_taken = self.writes().any(|reset| {
            let is_kept = self.lost_at_us < Some(reset.sent_us);
            self.sees(reset, added)
                && self.is_read(reset, read)
                && is_kept
                && takes(reset)
                && !(self.coverage).grants(Excuse::ShareOutlivesHash, self.may_count_on(cell, addition, reset))
        });
        added.fate != WriteFate::NotApplied && !is_taken && !(is_buried && read.is_none())
    }

    /// True if a field's share may have gone on without having heard that its hash has ended. The head does not know
    /// the share's sum, so its earlier steps may then count again.
    fn may_count_on(&self, cell: usize, addition: &Addition, reset: &Call) -> bool {
        let is_unaware = |other: &Addition| {
            let call = &self.calls[other.call];
            let is_same_node = other
                .written
                .zip(addition.written)
                .is_none_or(|(one, other)| one.0 == other.0);
            let is_step = matches!(call.act, Act::Increment(_)) && call.fate != WriteFate::NotApplied;
            is_step && is_same_node && !self.sees(call, reset) && !self.sees(reset, call)
        };
        let ends_hash = reset.cell.is_none() && reset.act != Act::Flush && self.key.kind == KeyKind::Hash;
        ends_hash && addition.form == Form::ObservedStep && self.key.cells[cell].additions.iter().any(is_unaware)
    }

    fn may_be_taken(&self, cell: usize, addition: &Addition, read: Option<&Call>) -> bool {
        let added = &self.calls[addition.call];
        let own = &self.key.cells[cell];
        let is_at_most = |clock: Hlc| addition.stamped.is_none_or(|(first, _)| first.hlc <= clock);
        let is_writer_taken = |(node, clock)| self.key.taken.get(&node).is_some_and(|taken| clock <= *taken);
        let is_held_as_taken = addition.is_step_taken || addition.written.is_none_or(is_writer_taken);
        let may_take = |reset: &Call| {
            let may_have_seen = reset.fate != WriteFate::Acknowledged || added.sent_us <= reset.ended_us;
            if let Some(at) = reset.act.expiry() {
                // An `EXPIRE` that runs after its time is a `DEL`.
                let may_delete = matches!(reset.act, Act::Expire(_)) && may_have_seen && is_held_as_taken;
                return (may_delete || !self.has_passed(at, added.sent_us))
                    && !self.is_renewed(at, reset, added)
                    && self.may_run_out(at, reset, read);
            }
            if !is_reset_of(cell, reset) || std::ptr::eq(reset, added) || self.sees(added, reset) {
                return false;
            }
            match reset.act {
                Act::Remove if reset.cell.is_some() && !matches!(added.act, Act::Increment(_)) => {
                    is_at_most(own.reset_at)
                }
                Act::Remove => is_held_as_taken && may_have_seen,
                _ => is_at_most(own.floor.max(self.key.floor)),
            }
        };
        self.writes().any(may_take)
    }

    /// True if an addition was made under a renewal of this expiry. A `DEL` or an import could have set it once more.
    fn is_renewed(&self, at: Wall, setter: &Call, added: &Call) -> bool {
        let renews = |later: &Call| {
            matches!(later.act, Act::Expire(_) | Act::Persist)
                && self.sees(later, setter)
                && self.sees(added, later)
                && !self.may_have_passed(at, later.ended_us)
        };
        let may_set_again = |call: &Call| matches!(call.act, Act::Remove | Act::Import(_));
        self.writes().any(renews) && !self.writes().any(may_set_again)
    }

    /// True if the time of an expiry may have come, and no later call has surely cancelled it for all.
    fn may_run_out(&self, at: Wall, setter: &Call, read: Option<&Call>) -> bool {
        let is_early = |call: &Call| call.fate == WriteFate::Acknowledged && !self.may_have_passed(at, call.ended_us);
        let cancels = |later: &Call| {
            matches!(later.act, Act::Expire(_) | Act::Persist)
                && is_early(later)
                && self.sees(later, setter)
                && self.is_read(later, read)
                && self.writes().all(|other| is_early(other) || self.sees(other, later))
                && self.lost_at_us < Some(setter.sent_us)
        };
        self.may_have_passed(at, self.now_us) && !self.writes().any(cancels)
    }

    /// True if no other call can have replaced an `EXPIRE` before its time came.
    fn stands(&self, expire: &Call) -> bool {
        let at = expire.act.expiry().expect("it is an EXPIRE");
        self.writes().all(|other| {
            let is_harmless = match other.act {
                Act::Expire(_) | Act::Persist | Act::Import(_) => {
                    self.sees(other, expire) && self.has_passed(at, other.sent_us)
                }
                // The next write after a `DEL` that has missed the `EXPIRE` has no expiry, nor have its node's
                // earlier ones.
                Act::Remove if other.cell.is_none() || self.key.kind == KeyKind::String => self.sees(other, expire),
                Act::Remove | Act::Flush => true,
                Act::Increment(None) | Act::Overwrite | Act::AddMember | Act::Retype => true,
                Act::Put if self.key.kind == KeyKind::String => true,
                // It may take the key for new, and write its head.
                _ => self.sees(other, expire),
            };
            is_harmless || std::ptr::eq(other, expire) || self.sees(expire, other)
        })
    }

    /// The calls that may have written the key.
    fn writes(&self) -> impl Iterator<Item = &'a Call> + use<'a> {
        let calls = self.calls;
        let all = self.key.calls.iter().map(move |&id| &calls[id]);
        all.filter(|call| call.fate != WriteFate::NotApplied)
    }

    fn is_read(&self, write: &Call, read: Option<&Call>) -> bool {
        read.map_or(write.fate == WriteFate::Acknowledged, |read| self.sees(read, write))
    }

    fn sees(&self, later: &Call, earlier: &Call) -> bool {
        let [by_r, by_w] = [self.r_overlaps, self.w_overlaps].map(|overlaps| overlaps[earlier.dc][later.dc]);
        let is_met = match later.act {
            Act::Put => by_w,
            // An observed remove of increments is never stamped again.
            Act::Remove if self.key.kind != KeyKind::Set => by_r,
            // A replica that holds a greater timestamp in the same record has these stamped again.
            Act::Overwrite | Act::AddMember | Act::Remove if later.cell.is_some() && later.cell == earlier.cell => {
                by_r || by_w
            }
            _ => by_r,
        };
        is_met
            && earlier.fate == WriteFate::Acknowledged
            && earlier.ended_us < later.sent_us
            && self.lost_at_us < Some(earlier.sent_us)
    }

    fn may_have_passed(&self, at: Wall, true_us: u64) -> bool {
        at.0 <= EPOCH_MS + true_us / 1_000 + self.clock_error_ms
    }

    /// True if the time has come by every clock, and no hybrid clock that was read before is still ahead of any.
    fn has_passed(&self, at: Wall, true_us: u64) -> bool {
        at.0 + 3 * self.clock_error_ms < EPOCH_MS + true_us / 1_000
    }
}

/// True if a call resets a cell at once.
fn is_reset_of(cell: usize, call: &Call) -> bool {
    matches!(call.act, Act::Put | Act::Overwrite | Act::Remove | Act::Flush) && call.cell.is_none_or(|own| own == cell)
}

/// True if two quorums have a replica in common. Each comes with the data centre of its client.
fn overlap(one: (QuorumSize, usize), other: (QuorumSize, usize), key: &KeyHistory, dcs: usize) -> bool {
    let [first, second] = [one, other].map(|(size, dc)| key.answers(size, Some(dc), dcs));
    if dcs == 1 || first + second > key.n {
        return first + second > key.n;
    }
    let [one, other] = [one, other].map(|(size, dc)| data_centres::asks(size, &key.replicas, dc, dcs));
    let copies = |dc| {
        key.replicas
            .iter()
            .filter(|&&host| Some(dc_of(host, dcs)) == dc)
            .count() as u8
    };
    let mut pairs = one
        .iter()
        .flat_map(|first| other.iter().map(move |second| (first, second)));
    pairs.any(|(first, second)| {
        first.dc.is_some() && first.dc == second.dc && first.count + second.count > copies(first.dc)
    })
}
