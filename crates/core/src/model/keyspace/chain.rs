//! Chained updates of one key: each is applied to the result of the one before, with one read and one batch of writes.
//! The key's *head* is its record under the empty sort key. A write is a set of last-writer-wins *registers* (value,
//! expiry, clear) to merge into a record.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::base::id::NodeId;
use crate::base::mutants::{Mutant, active};
use crate::base::time::{Hlc, Wall};
use crate::model::bucket::Conflict;
use crate::model::causality::{LwwRecord, Record, Shares, Step, Writes};
use crate::model::key::RecordKey;
use crate::model::keyspace::gathered::{deletes, read_for_step};
use crate::model::keyspace::{Applied, Gathered, NextTimestamp, Steps, Update, UpdateReply, Want, apply, want_of};
use crate::model::outcome::Cause;

/// Each step may copy the key's whole string, so a chain ends once its steps have met so many bytes.
const CHAIN_COPIED_BYTES_MAX: usize = 1 << 20;

/// True if two updates may share a read: they are of the same kind, and so need the same part of the key. A second read
/// ([`crate::model::keyspace::second_read`]) for one then serves both. Chains of several kinds share a read only with
/// one another, since only a chain can end where the read is not enough.
#[must_use]
pub(crate) fn may_share(one: &Update, other: &Update) -> bool {
    match (is_uniform(one), is_uniform(other)) {
        (true, true) => is_same_kind(&one.steps()[0], &other.steps()[0]),
        (false, false) => {
            let kind = |chain: &Update| (chain.frees_space(), deletes(chain, Wall(0)));
            one.may_chain(other) && kind(one) == kind(other)
        }
        _ => false,
    }
}

/// True if all steps are of one kind.
pub(super) fn is_uniform(update: &Update) -> bool {
    update.steps().windows(2).all(|pair| is_same_kind(&pair[0], &pair[1]))
}

fn is_same_kind(one: &Update, other: &Update) -> bool {
    if let (Update::Program(one), Update::Program(other)) = (one, other) {
        return one.may_share(other);
    }
    let sets_fields = |update| matches!(update, &Update::HashSet(_) | &Update::HashSetEach(_));
    let adds_members = |update| matches!(update, &Update::SetAdd(_) | &Update::SetAddEach(_));
    if (sets_fields(one) && sets_fields(other)) || (adds_members(one) && adds_members(other)) {
        return true;
    }
    let wants = (want_of(one), want_of(other));
    let reads_alike = matches!(wants, (Want::Fields(_), Want::Fields(_))) || wants.0 == wants.1;
    std::mem::discriminant(one) == std::mem::discriminant(other) && reads_alike
}

/// Extends `want` by what `other` needs.
pub(crate) fn add_want(want: &mut Want, other: &Update) {
    if let (Want::Fields(fields), Want::Fields(more)) = (want, want_of(other)) {
        fields.extend(more);
    }
}

/// Updates being applied one after another.
#[derive(Debug)]
pub struct Chain<'a> {
    /// The key of the head.
    pub head: &'a RecordKey,
    /// What is read of the key, with what has been written since.
    pub gathered: &'a mut Gathered,
    pub wall: Wall,
    /// The bucket's limit on the length of a value.
    pub value_bytes_max: u32,
    /// By sort key: the registers to merge into the record there.
    pub writes: BTreeMap<Bytes, LwwRecord>,
}

impl Chain<'_> {
    /// As [`Self::apply`], for an update that may be a chain. That ends where the records which were read from a bucket
    /// with this conflict rule no longer decide a step.
    ///
    /// # Errors
    /// The first step is refused.
    pub(crate) fn apply_steps(
        &mut self,
        update: &Update,
        conflict: Conflict,
        is_last: bool,
        timestamps: &mut dyn NextTimestamp,
    ) -> Result<UpdateReply, Cause> {
        let Update::Chain(Steps(steps)) = update else {
            return self.apply(update, is_last, timestamps);
        };
        let mut replies = Vec::with_capacity(steps.len());
        let mut copied_bytes = 0;
        for step in steps {
            if copied_bytes > CHAIN_COPIED_BYTES_MAX {
                break;
            }
            match self.apply_step(step, conflict, is_last && replies.len() + 1 == steps.len(), timestamps) {
                Some(Ok(reply)) => replies.push(reply),
                Some(Err(cause)) if replies.is_empty() => return Err(cause),
                Some(Err(_)) | None => break,
            }
            copied_bytes += self.gathered.string_bytes();
        }
        Ok(UpdateReply::Chain(Steps(replies)))
    }

    /// Applies an update whose named fields were read; `None` if it needs more of the key.
    pub(super) fn apply_step(
        &mut self,
        step: &Update,
        conflict: Conflict,
        is_last: bool,
        timestamps: &mut dyn NextTimestamp,
    ) -> Option<Result<UpdateReply, Cause>> {
        if read_for_step(step, self.gathered, self.wall, conflict).is_some() && !active(Mutant::ChainRunsUndecided) {
            return None;
        }
        let highest = self.gathered.highest();
        let cleared_at = |gathered: &Gathered| gathered.head.as_ref().map_or(Hlc::ZERO, |head| head.cleared_at);
        let before = cleared_at(self.gathered);
        let written = |(node, writes): &(NodeId, Writes)| (*node, writes.written);
        let writers = Vec::from_iter(self.gathered.head.iter().flat_map(|head| head.writers()).map(written));
        let reply = self.apply(step, is_last, timestamps);
        let is_taken = |&(node, written): &(NodeId, Step)| {
            let writes = self.gathered.head.as_ref().and_then(|head| head.writer(node));
            writes.is_none_or(|writes| writes.taken >= written)
        };
        // A step that has cleared the key has hidden the fields that were not read, too.
        if cleared_at(self.gathered) > before && cleared_at(self.gathered) >= highest && writers.iter().all(is_taken) {
            self.gathered.whole = true;
            self.gathered.next = None;
        }
        Some(reply)
    }

    /// Applies the next update and returns its reply. `is_last`: no other update will see its result.
    ///
    /// # Errors
    /// As [`apply`]; nothing of it is written.
    pub fn apply(
        &mut self,
        update: &Update,
        is_last: bool,
        timestamps: &mut dyn NextTimestamp,
    ) -> Result<UpdateReply, Cause> {
        let applied = apply(update, self.gathered, self.wall, self.value_bytes_max, timestamps)?;
        let Applied { writes, reply } = applied;
        for (sort, mut registers) in writes {
            // The increments of one record make one share, unless a `DEL` of their hash came between them.
            if let [step] = registers.shares.as_slice()
                && let Some(&[mut earlier]) = self.writes.get(&sort).map(|known| known.shares.as_slice())
                && earlier.began.hlc > registers.cleared_at
            {
                earlier.add(step);
                registers.shares = Shares::of(earlier);
            }
            if !is_last && !active(Mutant::CoalescedSeesOld) {
                let key = self.head.with_sort_key(&sort);
                self.gathered.absorb(&key, &Record::Lww(registers.clone()));
            }
            let known = self.writes.entry(sort).or_default();
            known.merge(&registers);
        }
        Ok(reply)
    }
}
