//! The Redis keyspace over last-writer-wins records: a key's *head*, the record with its string or type and its expiry,
//! lives under the empty sort key, and field `f` of a hash or member `f` of a set under `01 ‖ f`. Pure functions decide
//! what a key looks like, and what an update writes.

use std::sync::Arc;

use bytes::Bytes;

use crate::base::limits::{CHAIN_BYTES_MAX, CHAIN_STEPS_MAX, PAGE_BYTES_MAX, SHORT_ANSWER_BYTES_MAX, STEP_RECORDS_MAX};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Wall;
use crate::model::causality::LwwRecord;

pub(crate) mod chain;
mod collections;
mod counters;
pub(crate) mod gathered;
mod head;
pub(crate) mod listed;
pub mod program;
pub mod redis_key;
pub(crate) mod resets;
pub(crate) mod update;
pub(crate) mod view;

#[cfg(test)]
mod tests;

pub use chain::Chain;
pub(crate) use chain::{add_want, may_share};
pub use gathered::Gathered;
pub(crate) use gathered::{
    EXISTENCE_RECORDS_MAX, decides, needs_all_clocks, range_of_key, records_wanted, second_read, want_of,
};
pub(crate) use head::{expiry_of, field_value, length_of};
pub use program::Program;
pub(crate) use resets::Resets;
pub(crate) use update::NextTimestamp;
pub use update::{Applied, apply};
pub use view::view;

/// The type of a Redis key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum KeyKind {
    String,
    Hash,
    Set,
}

/// Which part of a key a view needs.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Want {
    /// The head, and whether the key exists: for a hash, whether any field is visible.
    Head,
    /// The head and these fields, at most `STEP_RECORDS_MAX`.
    Fields(Vec<Bytes>),
    /// The head and the fields from there on, with values: as many as one step reads.
    AllFields(Position),
}

/// The cursor of a read of all fields of a key, which comes in parts. The head that the first part has found decides
/// which fields are visible in all parts.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Position {
    /// The name of a field's record; `None`: at the head.
    from: Option<Bytes>,
    head: Option<Arc<LwwRecord>>,
    /// How many parts were read before.
    parts: u32,
    /// Fields before this one are not read.
    first_field: Option<Bytes>,
    /// Most fields of the part, deleted ones included; `None`: as many as one step reads.
    fields_max: Option<u32>,
    /// The caller only counts the fields, and expects a key of this type.
    pub(crate) counts: Option<KeyKind>,
}

impl Position {
    /// The beginning, for a caller that has memory for a part of any length. It counts as many parts as read, so that
    /// `part_bytes_max` is at its limit from the start.
    #[must_use]
    pub fn with_budget() -> Self {
        Self {
            parts: 16,
            ..Self::default()
        }
    }

    /// As [`Self::with_budget`], from this record's name on. It leaves out the fields that `head` has cleared.
    #[must_use]
    pub(crate) fn continuing_at(from: Option<Bytes>, head: Option<Arc<LwwRecord>>) -> Self {
        Self {
            from,
            head,
            ..Self::with_budget()
        }
    }

    /// The beginning, for a caller that only counts the fields of a key of this type. If a quorum agrees on their
    /// number, the outcome is a page of keys that has nothing but that count. Otherwise it is the first part.
    #[must_use]
    pub fn for_count(kind: KeyKind) -> Self {
        Self {
            counts: Some(kind),
            ..Self::default()
        }
    }

    /// This position, with the next part limited to `fields` fields.
    #[must_use]
    pub fn limited(self, fields: usize) -> Self {
        let fields_max = u32::try_from(fields).ok();
        Self { fields_max, ..self }
    }

    /// This position, skipping the fields before `field`. A read that has not found the head yet skips nothing.
    #[must_use]
    pub fn skipping_to(self, field: Bytes) -> Self {
        let first_field = self.from.is_some().then_some(field);
        Self { first_field, ..self }
    }

    /// About how many bytes the next part may have. The first is short, since the total size is not known yet, nor
    /// whether it fits the memory budget. Each later part may be four times as long.
    #[must_use]
    pub fn part_bytes_max(&self) -> usize {
        SHORT_ANSWER_BYTES_MAX
            .saturating_mul(4_usize.saturating_pow(self.parts))
            .min(PAGE_BYTES_MAX)
    }
}

/// A key as a client sees it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum KeyView {
    /// No such key. For `Want::AllFields` also: none is left.
    Absent,
    /// A string.
    String {
        /// Its bytes.
        value: Bytes,
        /// When it expires.
        expires_at: Option<Wall>,
    },
    /// A hash.
    Hash {
        /// For `Want::Fields`: one per field asked for, in that order. For `Want::AllFields`: the visible fields of
        /// this part, by name; there may be none. For `Want::Head`: empty.
        fields: Vec<(Bytes, Option<Bytes>)>,
        /// For `Want::AllFields`: where the next part begins; `None`: this is the last.
        next: Option<Position>,
        /// When the key expires.
        expires_at: Option<Wall>,
    },
    /// A set, in the form of a hash: a member that is there has an empty value.
    Set {
        fields: Vec<(Bytes, Option<Bytes>)>,
        next: Option<Position>,
        expires_at: Option<Wall>,
    },
}

/// What to do with a key's expiry.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ExpiryChange {
    /// Leave it as it is (KEEPTTL).
    Keep,
    /// The key never expires (plain SET, PERSIST).
    Clear,
    /// It expires then; a moment that has passed deletes the key at once.
    At(Wall),
}

/// EXPIRE's conditions (Redis 7).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ExpireIf {
    /// No condition.
    Always,
    /// NX: the key has no expiry.
    None,
    /// XX: it has one.
    Some,
    /// GT: the new one is later (no expiry counts as infinitely late).
    Later,
    /// LT: the new one is earlier.
    Earlier,
    /// XX and LT: it has one, and the new one is earlier.
    SomeEarlier,
}

/// A read-modify-write of one key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Update {
    /// SET with GET or KEEPTTL, GETSET, SETEX in a pipeline: writes the value whatever was there.
    Set {
        /// The new value.
        value: Bytes,
        /// The new expiry.
        expiry: ExpiryChange,
        /// Answer the old string (WRONGTYPE if the key is a hash, and then nothing is written).
        return_old: bool,
    },
    /// APPEND; answers the new length.
    Append(Bytes),
    /// SETRANGE; answers the new length.
    SetRange {
        /// Where to write; the gap is filled with zero bytes.
        offset: u32,
        /// The bytes to write; if empty, nothing changes.
        data: Bytes,
    },
    /// GETDEL; answers the old string.
    GetDel,
    /// GETEX; answers the string.
    GetEx(ExpiryChange),
    /// DEL and UNLINK; answers whether the key was there.
    Del,
    /// EXPIRE and its kin; answers whether the expiry was set.
    Expire {
        /// The time of expiry; one that has passed deletes the key.
        at: Wall,
        condition: ExpireIf,
    },
    /// PERSIST; answers whether there was an expiry to remove.
    Persist,
    /// HSET and HMSET; answers how many fields are new.
    HashSet(Vec<(Bytes, Bytes)>),
    /// Several HSETs of one field, in order. Answers a value with a byte for each: 1 if its field is new, else 0.
    HashSetEach(Vec<(Bytes, Bytes)>),
    /// HDEL; answers how many fields were there.
    HashDel(Vec<Bytes>),
    /// INCR and its kin; answers the total.
    Incr {
        by: i64,
        /// When the key expires, if this creates it.
        expires_at: Option<Wall>,
    },
    /// HINCRBY; answers the field's total.
    HashIncr { field: Bytes, by: i64 },
    /// SADD; answers how many members are new.
    SetAdd(Vec<Bytes>),
    /// Several SADDs of one member, in order. Answers as `HashSetEach` does.
    SetAddEach(Vec<Bytes>),
    /// SREM; answers how many members were there.
    SetRemove(Vec<Bytes>),
    /// Several updates in order, which share one read and one commit. It needs the feature `RELEASE_0_5`. The chain
    /// ends before a step that is refused or needs a further read, and the client sends the rest again. If its first
    /// step is refused, that is the chain's outcome.
    Chain(Steps<Update>),
    /// A transaction's commands on the key, or a script. It needs the feature `RELEASE_0_5` in a merging bucket, and
    /// `RELEASE_0_6` in any other. It answers what its runner returns.
    Program(Box<Program>),
}

/// The updates of a chain, or their replies: at most `CHAIN_STEPS_MAX`, and none of them a chain.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Steps<T>(pub Vec<T>);

impl Update {
    /// The steps of a chain. Any other update is its own only step.
    #[must_use]
    #[inline]
    pub fn steps(&self) -> &[Self] {
        match self {
            Self::Chain(steps) => &steps.0,
            single => std::slice::from_ref(single),
        }
    }

    /// True if it replaces the whole key, and needs nothing of what was there.
    #[must_use]
    pub(crate) fn is_plain_set(&self) -> bool {
        self.steps()
            .iter()
            .all(|step| matches!(step, Self::Set { expiry, return_old: false, .. } if *expiry != ExpiryChange::Keep))
    }

    /// True if it does nothing but increment.
    #[must_use]
    pub fn is_increment(&self) -> bool {
        (self.steps().iter()).all(|step| matches!(step, Self::Incr { .. } | Self::HashIncr { .. }))
    }

    /// True if it may increment, and so would count twice if it were computed again.
    #[must_use]
    pub(crate) fn counts(&self) -> bool {
        self.is_increment() || matches!(self, Self::Program(program) if program.counts)
    }

    /// True if it may remove what it has read. If that is observed, it would remove more if it were computed again.
    #[must_use]
    pub(crate) fn resets(&self) -> bool {
        let adds = |step: &Self| {
            matches!(
                step,
                Self::HashSet(_) | Self::HashSetEach(_) | Self::SetAdd(_) | Self::SetAddEach(_)
            )
        };
        !self.is_increment() && !self.steps().iter().all(adds)
    }

    /// True if two updates can be steps of one chain, and keep the guarantees that each has alone: they run at the same
    /// replica, and may both be computed again, or neither.
    #[must_use]
    pub fn may_chain(&self, other: &Self) -> bool {
        self.is_increment() == other.is_increment() && self.needs_one_replica() == other.needs_one_replica()
    }

    /// True if it is short enough for a chain.
    #[must_use]
    pub fn fits_chain(&self) -> bool {
        (1..=CHAIN_STEPS_MAX).contains(&self.steps().len())
            && self.fields_named() <= STEP_RECORDS_MAX as usize
            && self.payload_bytes() <= CHAIN_BYTES_MAX
    }

    /// True if only a merging bucket has this command.
    #[must_use]
    pub fn needs_merging(&self) -> bool {
        let is_of_set = |step: &Self| matches!(step, Self::SetAdd(_) | Self::SetAddEach(_) | Self::SetRemove(_));
        self.steps().iter().any(|step| step.is_increment() || is_of_set(step))
    }

    /// True if it rewrites or hands out the old value. Two of these lose one another unless one replica runs both.
    #[must_use]
    pub(crate) fn needs_one_replica(&self) -> bool {
        if let Self::Program(program) = self {
            return program.drains && !active(Mutant::DrainRunsAnywhere);
        }
        self.steps().iter().any(|step| {
            matches!(
                step,
                Self::Append(_) | Self::SetRange { .. } | Self::GetDel | Self::Set { return_old: true, .. }
            )
        })
    }

    /// How many fields or members the update names.
    #[must_use]
    pub(crate) fn fields_named(&self) -> usize {
        match self {
            Self::HashSet(fields) | Self::HashSetEach(fields) => fields.len(),
            Self::HashDel(fields) | Self::SetAdd(fields) | Self::SetAddEach(fields) | Self::SetRemove(fields) => {
                fields.len()
            }
            Self::Chain(steps) => steps.0.iter().map(Self::fields_named).sum(),
            Self::Program(program) => program.fields.len(),
            other => usize::from(matches!(other, Self::HashIncr { .. })),
        }
    }

    /// The bytes of values and fields that the update carries.
    #[must_use]
    pub(crate) fn payload_bytes(&self) -> usize {
        match self {
            Self::Set { value, .. } => value.len(),
            Self::Append(data) | Self::SetRange { data, .. } => data.len(),
            Self::HashSet(fields) | Self::HashSetEach(fields) => {
                fields.iter().map(|(field, value)| field.len() + value.len()).sum()
            }
            Self::HashDel(fields) | Self::SetAdd(fields) | Self::SetAddEach(fields) | Self::SetRemove(fields) => {
                fields.iter().map(Bytes::len).sum()
            }
            Self::HashIncr { field, .. } => field.len(),
            Self::Chain(steps) => steps.0.iter().map(Self::payload_bytes).sum(),
            Self::Program(program) => program.code.len() + program.fields.iter().map(Bytes::len).sum::<usize>(),
            Self::Incr { .. } | Self::GetDel | Self::GetEx(_) | Self::Del | Self::Expire { .. } | Self::Persist => 0,
        }
    }
}

/// What an update answers.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum UpdateReply {
    /// OK.
    Done,
    /// A number: a length, a count, or 0 and 1 for no and yes.
    Integer(i64),
    /// A string, or nil.
    Value(Option<Bytes>),
    /// The replies of a chain's first steps. The others have not run, and there may be none that has.
    Chain(Steps<UpdateReply>),
}

impl UpdateReply {
    /// The replies of a chain's steps. Any other reply is that of one step.
    #[must_use]
    pub fn steps(&self) -> &[Self] {
        match self {
            Self::Chain(steps) => &steps.0,
            single => std::slice::from_ref(single),
        }
    }

    /// The bytes of the strings in it.
    #[must_use]
    pub fn value_bytes(&self) -> usize {
        let bytes = |step: &Self| match step {
            Self::Value(Some(value)) => value.len(),
            _ => 0,
        };
        self.steps().iter().map(bytes).sum()
    }
}
