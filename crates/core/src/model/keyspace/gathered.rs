//! Read planning for Redis keys: which records to read, and when that is enough. A field means nothing without the
//! key's head, so every read includes the head. Deciding whether a hash exists takes one visible field, or the end of
//! the key.
//!
//! The *head* is the record under the key's empty sort key, with its string or type and its expiry; each field of a
//! hash is a record of its own. A field *shows* unless it is deleted, expired, or older than a `cleared_at`, the clock
//! of the last SET or DEL of its key or FLUSHDB of its partition.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use smallvec::SmallVec;

use crate::base::limits::{CLOCK_AHEAD_MS_MAX, RECORD_BYTES_EXPECTED, SORT_KEY_BYTES_MAX, STEP_RECORDS_MAX};
use crate::base::mutants::{Mutant, active};
use crate::base::time::{Hlc, Wall};
use crate::model::bucket::Conflict;
use crate::model::causality::{LwwRecord, Record};
use crate::model::key::{FIELD_PREFIX, RecordKey};
use crate::model::keyspace::chain::{add_want, is_uniform};
use crate::model::keyspace::head::{Head, Kind};
use crate::model::keyspace::{ExpiryChange, KeyKind, Position, Update, Want};
use crate::model::read::ReadWant;
use crate::model::storage::Range;

/// Records of one read that only asks whether a key exists: the head and, in nearly every hash, a field that shows.
pub(crate) const EXISTENCE_RECORDS_MAX: u32 = 8;

/// A key's merged records, as far as they were asked for.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Gathered {
    /// The key's head: the record under the empty sort key.
    pub head: Option<Arc<LwwRecord>>,
    /// By field name (without the prefix byte); absent fields are left out.
    pub fields: BTreeMap<Bytes, Arc<LwwRecord>>,
    /// `cleared_at` of the whole partition.
    pub partition_cleared_at: Hlc,
    /// True once a range read has reached the end of the key: `fields` has all there are.
    pub whole: bool,
    /// Where an unfinished range read continues.
    pub next: Option<Bytes>,
    /// The highest clock of the fields that were read and not kept.
    pub passed: Hlc,
}

impl Gathered {
    /// What is known of a key before anything of `want` is read.
    #[must_use]
    pub fn begin(want: &Want) -> Self {
        let head = match want {
            Want::AllFields(position) => position.head.clone(),
            Want::Head | Want::Fields(_) => None,
        };
        Self {
            head,
            ..Self::default()
        }
    }

    /// Merges a record that one replica holds under `key`. Records that are neither head nor field, or of the other
    /// kind of bucket, say nothing about a Redis key.
    pub(crate) fn absorb(&mut self, key: &RecordKey, record: &Record) {
        let Record::Lww(record) = record else { return };
        let sort_key = key.sort_key();
        if sort_key.is_empty() {
            match &mut self.head {
                Some(head) => Arc::make_mut(head).merge(record),
                None => self.head = Some(Arc::new(record.clone())),
            }
        } else if sort_key[0] == FIELD_PREFIX {
            let name = Bytes::copy_from_slice(&sort_key[1..]);
            match self.fields.get_mut(&name) {
                Some(field) => Arc::make_mut(field).merge(record),
                None => {
                    self.fields.insert(name, Arc::new(record.clone()));
                }
            }
        }
    }

    /// Forgets the fields read so far, none of which is visible, before more are read. Only fields with a clock above
    /// the result need to be read.
    pub fn pass_over(&mut self) -> Hlc {
        self.passed = self.highest();
        self.fields.clear();
        self.head.as_deref().map_or(Hlc::ZERO, LwwRecord::fields_dead_up_to)
    }

    #[must_use]
    pub(crate) fn is_expired(&self, wall: Wall) -> bool {
        self.head.as_ref().is_some_and(|head| head.is_expired(wall))
    }

    /// Takes note of the highest clock of the fields that were not kept. The clock at which the key has expired counts
    /// too, since its next life must begin above that.
    pub(crate) fn pass_clocks(&mut self, highest: Hlc, wall: Wall) {
        let expired = self.head.as_ref().filter(|head| head.is_expired(wall));
        let expired_at = expired.and_then(|head| head.expiry_clock());
        self.passed = self.passed.max(highest).max(expired_at.unwrap_or_default());
    }

    /// True if the head says that the key is a hash or a set. Then any field that shows decides what it is.
    #[must_use]
    pub(crate) fn is_collection(&self, wall: Wall) -> bool {
        matches!(Head::of(self, wall).kind, Kind::Collection(_))
    }

    /// True if no field with a clock up to this one can show, whatever it holds.
    #[must_use]
    pub(crate) fn hides_fields_up_to(&self, clock: Hlc, wall: Wall) -> bool {
        let is_replaced = self.head.as_ref().is_some_and(|head| head.cleared_at >= clock);
        is_replaced || matches!(Head::of(self, wall).kind, Kind::Expired | Kind::String(_))
    }

    /// True if a string or a field shows, so that the key exists whatever else it holds.
    #[must_use]
    pub(crate) fn has_shown_part(&self, wall: Wall) -> bool {
        Head::of(self, wall).key_kind(self).is_some()
    }

    /// The sort key of the first field that shows.
    #[must_use]
    pub(crate) fn first_shown(&self, wall: Wall) -> Option<Bytes> {
        let head = Head::of(self, wall);
        let (name, _) = self
            .fields
            .iter()
            .find(|(_, record)| head.field(Some(record)).is_some())?;
        field_sort_key(name)
    }

    /// How long the string is, if the head has one.
    #[must_use]
    pub(crate) fn string_bytes(&self) -> usize {
        self.head.as_ref().map_or(0, |head| head.payload.bytes())
    }

    /// True if what was gathered under `key` is what this record says, and nothing later.
    #[must_use]
    pub(crate) fn shows(&self, key: &RecordKey, record: &Record) -> bool {
        let found = match key.sort_key() {
            [] => self.head.as_ref(),
            [FIELD_PREFIX, name @ ..] => self.fields.get(name),
            _ => None,
        };
        let same =
            |found: &LwwRecord, wrote: &LwwRecord| found.timestamp == wrote.timestamp && found.expiry == wrote.expiry;
        record
            .as_lww()
            .zip(found)
            .is_some_and(|(wrote, found)| same(found, wrote))
    }

    /// The highest clock in what was gathered: what an update's timestamps must exceed.
    #[must_use]
    pub fn highest(&self) -> Hlc {
        self.highest_with(self.fields.values())
    }

    /// As [`Self::highest`], without the tombstones of fields. An `HDEL` writes one even after its key has expired,
    /// and a clear up to that clock would hide what another data centre has added to the key's next life.
    #[must_use]
    pub(crate) fn highest_to_hide(&self) -> Hlc {
        let needs_hiding = |field: &&Arc<LwwRecord>| {
            field.has_content() || field.observed.is_some() || active(Mutant::HashClearedUpToTombstone)
        };
        self.highest_with(self.fields.values().filter(needs_hiding))
    }

    fn highest_with<'a>(&'a self, fields: impl Iterator<Item = &'a Arc<LwwRecord>>) -> Hlc {
        let records = self.head.iter().chain(fields);
        records
            .map(|record| record.highest())
            .max()
            .unwrap_or(Hlc::ZERO)
            .max(self.partition_cleared_at)
            .max(self.passed)
    }
}

/// The sort key of a field; `None` if the name is too long for one to exist.
#[must_use]
pub(crate) fn field_sort_key(field: &[u8]) -> Option<Bytes> {
    if field.len() > SORT_KEY_BYTES_MAX {
        return None;
    }
    let mut bytes = Vec::with_capacity(1 + field.len());
    bytes.push(FIELD_PREFIX);
    bytes.extend_from_slice(field);
    Some(Bytes::from(bytes))
}

/// The head of a key and all its fields.
#[must_use]
pub(crate) fn range_of_key(head: &RecordKey) -> Range {
    let end = Bytes::from([head.as_bytes(), &[FIELD_PREFIX + 1]].concat());
    Range {
        bucket: head.bucket(),
        start: end.slice(..end.len() - 1),
        end: Some(end),
    }
}

/// What to read for a view. A range is read page by page until [`decides`] says that it is enough; at its end the
/// reader sets [`Gathered::whole`].
#[must_use]
pub(crate) fn records_wanted(head: &RecordKey, want: &Want) -> ReadWant {
    let whole_key = |position: &Position, records_max, bytes_max: usize| {
        let first_field = position.first_field.as_deref().and_then(field_sort_key);
        let skipped_to = first_field.map(|sort_key| head.with_sort_key(&sort_key).to_bytes());
        let mut range = range_of_key(head);
        if let Some(start) = position.from.clone().max(skipped_to) {
            range.start = start;
        }
        ReadWant::Range {
            range,
            records_max,
            bytes_max: bytes_max as u32,
            above: position.head.as_deref().map_or(Hlc::ZERO, LwwRecord::fields_dead_up_to),
            summary: None,
        }
    };
    match want {
        Want::Head => {
            let bytes_max = EXISTENCE_RECORDS_MAX as usize * RECORD_BYTES_EXPECTED;
            whole_key(&Position::default(), EXISTENCE_RECORDS_MAX, bytes_max)
        }
        // The range has the head and a limited number of fields.
        Want::AllFields(position) => {
            let fields_max = position.fields_max.unwrap_or(u32::MAX).min(STEP_RECORDS_MAX);
            whole_key(position, fields_max + 1, position.part_bytes_max())
        }
        Want::Fields(fields) => {
            let mut keys = Vec::with_capacity(1 + fields.len());
            keys.push(head.clone());
            let mut sort_key = SmallVec::<u8, 64>::inline([FIELD_PREFIX]);
            for field in fields.iter().filter(|field| field.len() <= SORT_KEY_BYTES_MAX) {
                sort_key.truncate(1);
                sort_key.extend_from_slice_copy(field);
                keys.push(head.with_sort_key(&sort_key));
            }
            keys.sort_unstable();
            keys.dedup();
            ReadWant::records(keys)
        }
    }
}

/// True if what was gathered answers `want`, so that no further page need be read.
#[must_use]
pub(crate) fn decides(gathered: &Gathered, want: &Want, wall: Wall) -> bool {
    match want {
        Want::Fields(_) | Want::AllFields(_) => true,
        Want::Head => {
            let head = Head::of(gathered, wall);
            gathered.whole || head.kind == Kind::Expired || head.key_kind(gathered).is_some()
        }
    }
}

/// What to read for an update.
#[must_use]
pub(crate) fn want_of(update: &Update) -> Want {
    match update {
        // The update replaces whatever was there.
        Update::Set {
            expiry: ExpiryChange::Clear | ExpiryChange::At(_),
            return_old: false,
            ..
        } => Want::Fields(Vec::new()),
        Update::Set { .. }
        | Update::Append(_)
        | Update::SetRange { .. }
        | Update::GetDel
        | Update::GetEx(_)
        | Update::Del
        | Update::Expire { .. }
        | Update::Persist => Want::Head,
        Update::HashSet(pairs) | Update::HashSetEach(pairs) => {
            Want::Fields(pairs.iter().map(|(field, _)| field.clone()).collect())
        }
        Update::HashDel(fields) | Update::SetAdd(fields) | Update::SetAddEach(fields) | Update::SetRemove(fields) => {
            Want::Fields(fields.clone())
        }
        Update::Incr { .. } => Want::Fields(Vec::new()),
        Update::HashIncr { field, .. } => Want::Fields(vec![field.clone()]),
        Update::Program(program) => Want::Fields(program.fields.clone()),
        Update::Chain(steps) if steps.0.iter().all(|step| want_of(step) == Want::Head) && is_uniform(update) => {
            Want::Head
        }
        Update::Chain(steps) => {
            let mut want = Want::Fields(Vec::new());
            steps.0.iter().for_each(|step| add_want(&mut want, step));
            want
        }
    }
}

/// What else to read before [`crate::model::keyspace::apply`]: an update that has read only the fields that it names
/// may have to know whether any other is left. If none is, the key is gone: it may get another type, and its expiry
/// must not come back with a new field. Rare: nothing to read if the head suits the update and has no expiry, or if one
/// of the named fields shows.
#[must_use]
pub(crate) fn second_read(update: &Update, gathered: &Gathered, wall: Wall, conflict: Conflict) -> Option<Want> {
    let (kind, adds) = match update {
        Update::HashSet(_) | Update::HashSetEach(_) | Update::HashIncr { .. } => (KeyKind::Hash, true),
        Update::HashDel(_) => (KeyKind::Hash, false),
        Update::SetAdd(_) | Update::SetAddEach(_) => (KeyKind::Set, true),
        Update::SetRemove(_) => (KeyKind::Set, false),
        Update::Incr { .. } => (KeyKind::String, true),
        Update::Set { .. }
        | Update::Append(_)
        | Update::SetRange { .. }
        | Update::GetDel
        | Update::GetEx(_)
        | Update::Del
        | Update::Expire { .. }
        | Update::Persist => return None,
        Update::Program(program) => return program.further_read(gathered, wall, conflict),
        Update::Chain(steps) => return read_for_step(steps.0.first()?, gathered, wall, conflict),
    };
    // A counter needs no total for this.
    (gathered.head.as_ref()).filter(|head| !head.is_counter() || !head.writers().is_empty())?;
    let head = Head::of(gathered, wall);
    let want = match head.kind {
        Kind::Collection(own) if own != kind || (adds && head.expires_at.is_some()) => Want::Head,
        // Fields of another type may have outlived a DEL. One page must do: the search of a large deleted key for them
        // could keep it from being written again.
        Kind::NoHead if adds && conflict == Conflict::Merge && gathered.next.is_none() => {
            Want::AllFields(Position::default())
        }
        Kind::Collection(_) | Kind::NoHead | Kind::Expired | Kind::String(_) => return None,
    };
    (!decides(gathered, &Want::Head, wall)).then_some(want)
}

/// True if an update must know the highest clock of all the key's fields, because it hides them by a clock. A delete is
/// stamped above them unless a clock was far ahead of `now`. New fields of an expired key hide the old ones only up to
/// that clock, since later ones may be another data centre's.
#[must_use]
pub(crate) fn needs_all_clocks(update: &Update, read: &Want, gathered: &Gathered, wall: Wall, now: Wall) -> bool {
    if gathered.is_expired(wall) {
        // The read also has the fields of the updates that share it.
        let names_fields = matches!(read, Want::Fields(fields) if !fields.is_empty());
        let is_outlived = Head::of(gathered, wall).kind != Kind::Expired;
        if is_outlived || (names_fields && !update.frees_space()) {
            return !active(Mutant::ExpiredFieldsUnscanned);
        }
    }
    !gathered.whole
        && !gathered.fields.is_empty()
        && deletes(update, now)
        && gathered.highest().wall().0 > now.0.saturating_add(CLOCK_AHEAD_MS_MAX)
        && !active(Mutant::DeleteIgnoresFastClock)
}

/// True if the update may delete a hash or a set at this time.
pub(super) fn deletes(update: &Update, wall: Wall) -> bool {
    update.steps().iter().any(|step| match step {
        Update::Program(program) => program.deletes,
        Update::Expire { at, .. } => *at <= wall,
        other => matches!(other, Update::Del),
    })
}

/// What else to read for a step of a chain, of which the head and the named fields were read.
#[must_use]
pub(super) fn read_for_step(step: &Update, gathered: &Gathered, wall: Wall, conflict: Conflict) -> Option<Want> {
    // A delete is stamped above the first fields, as it would be alone.
    let is_unread = || !gathered.whole && gathered.next.is_none();
    let lacks_clocks = deletes(step, wall)
        && is_unread()
        && matches!(Head::of(gathered, wall).kind, Kind::Collection(_) | Kind::NoHead);
    let asks_existence = step.fields_named() == 0 && want_of(step) == Want::Head;
    if lacks_clocks || (asks_existence && !decides(gathered, &Want::Head, wall)) {
        return Some(Want::Head);
    }
    second_read(step, gathered, wall, conflict)
}
