//! What an import writes for the records that it brings. Dots, contexts and expiry are kept, so importing is
//! idempotent. What was deleted, cleared or has expired since gets a new dot or timestamp, so that a backup restores
//! what it holds, and nothing else. A clock in the future is not taken over, since a later `DEL` of a hash would not
//! hide such a field.
//!
//! The head of a hash and its fields may come in separate imports, in any order. A hash or set that has lost all its
//! fields is *emptied*: it keeps its head, but counts as deleted.

mod limits;

use std::sync::Arc;

use self::limits::check_limits;
pub(crate) use self::limits::fits;
use crate::base::limits::CLOCK_AHEAD_MS_MAX;
use crate::base::mutants::{Mutant, active};
use crate::base::time::{Hlc, Wall};
use crate::model::bucket::{Bucket, Conflict};
use crate::model::causality::{
    Expiry, FieldFilter, Lifetime, LwwRecord, Payload, Record, SiblingsRecord, Version, Writes,
};
use crate::model::key::RecordKey;
use crate::model::outcome::Failure;
use crate::protocol::message::Records;
use crate::site::Site;
use crate::site::actor::Lineage;

/// Gives the records the form that the bucket follows, and returns the lifetime that each has brought.
pub(crate) fn prepare(records: &mut Records, bucket: &Bucket) -> Vec<Lifetime> {
    let is_observing = bucket.conflict == Conflict::Merge;
    let mut prepare_one = |(key, record): &mut (RecordKey, Arc<Record>)| {
        let is_observed =
            |record: &LwwRecord| record.observed.is_some() || (key.is_field() && record.has_observed_value());
        if !record.as_lww().is_some_and(is_observed) {
            return Lifetime::UNSET;
        }
        let Record::Lww(record) = Arc::make_mut(record) else {
            unreachable!("it was looked at")
        };
        let lifetime = record.take_lifetime();
        record.change_observed(|observed| observed.writers.clear());
        if !is_observing || (!key.is_field() && !key.sort_key().is_empty()) {
            *record = record.by_timestamps();
            if key.is_field() {
                record.cleared_at = Hlc::ZERO;
            }
        }
        lifetime
    };
    records.iter_mut().map(&mut prepare_one).collect()
}

/// Adds to the records of a restore the heads that put each field under its lifetime.
pub(crate) fn add_writers(records: &mut Records, lifetimes: &[Lifetime]) {
    let of_field = |((key, record), lifetime): (&(RecordKey, Arc<Record>), &Lifetime)| {
        let field = record.as_lww()?;
        key.is_field()
            .then(|| (key.with_sort_key(&[]), field.writers_under(*lifetime)))
    };
    let heads = Vec::from_iter(records.iter().zip(lifetimes).filter_map(of_field));
    heads
        .iter()
        .for_each(|(name, registers)| merge_into(records, name, registers));
}

/// The heads of hashes and sets that override a record's value, type or expiry, unless they are emptied.
pub(crate) fn overriding_heads(
    records: &Records,
    wall: Wall,
    held: impl Fn(&RecordKey) -> Option<Arc<Record>>,
) -> Vec<RecordKey> {
    let overriding = |(key, record): &(RecordKey, Arc<Record>)| {
        let brought = record.as_lww()?;
        let name = key.with_sort_key(&[]);
        let head = held(&name)?;
        let head = head.as_lww()?;
        // An expiry that has passed must stay, since it hides the fields that it has ended.
        let has_later_expiry = head.expiry.timestamp > brought.timestamp && !head.is_expired(wall);
        let overrides = if key.is_field() {
            is_of_other_type(brought, head)
        } else {
            *key == name
                && matches!(head.payload, Payload::HashHead | Payload::SetHead)
                && (head.timestamp > brought.timestamp || has_later_expiry)
                && (&head.payload, head.expires_at()) != (&brought.payload, brought.expires_at())
        };
        overrides.then_some(name)
    };
    let mut names = Vec::from_iter(records.iter().filter_map(overriding));
    names.dedup();
    names
}

/// True for a hash's field under the later head of a set, and for a set's member under that of a hash.
fn is_of_other_type(field: &LwwRecord, head: &LwwRecord) -> bool {
    let other = if field.payload == Payload::Member {
        Payload::HashHead
    } else {
        Payload::SetHead
    };
    head.payload == other && head.timestamp.hlc > field.highest()
}

/// Turns sorted records into those to write. `held` gives what the replicas have under a name, and the clock of the
/// last `FLUSHDB` there. `emptied` are those of the [`overriding_heads`] that have no field.
///
/// # Errors
/// A merged record would exceed a limit.
pub(crate) fn reconcile(
    records: &mut Records,
    lifetimes: &[Lifetime],
    held: impl Fn(&RecordKey) -> (Option<Arc<Record>>, Hlc),
    emptied: &[RecordKey],
    bucket: &Bucket,
    site: &mut Site,
) -> Result<(), Failure> {
    let wall = site.now.wall;
    let mut heads: Vec<ImportedHead> = Vec::new();
    for ((key, record), lifetime) in records.iter_mut().zip(lifetimes) {
        let (mut existing, cleared_at) = held(key);
        let is_head = key.sort_key().is_empty();
        if record.as_lww().is_none() || !(is_head || key.is_field()) {
            reconcile_one(record, existing.as_ref(), cleared_at, bucket, site)?;
            continue;
        }
        if heads.last().is_none_or(|head| head.name.as_bytes() != key.group()) {
            let name = key.with_sort_key(&[]);
            let mut head = ImportedHead::new(held(&name).0, name, wall);
            if emptied.contains(&head.name) {
                head.delete(site);
            }
            heads.push(head);
        }
        let head = heads.last_mut().expect("it was just added");
        if !is_head {
            head.reconcile_field(record, *lifetime, existing.as_ref(), cleared_at, bucket, site)?;
            continue;
        }
        head.is_brought_expired = record.as_lww().is_some_and(|brought| brought.is_expired(wall));
        head.spare_newer_fields(record, cleared_at, wall);
        if record
            .as_lww()
            .is_some_and(|brought| brought.is_visible(wall, Hlc::ZERO))
        {
            head.end_expiry(bucket, site);
            existing = existing.map(|_| Arc::new(Record::Lww(head.merged.clone())));
        }
        reconcile_one(record, existing.as_ref(), cleared_at, bucket, site)?;
        record.as_lww().iter().for_each(|brought| head.merged.merge(brought));
    }
    for head in heads {
        let existing = held(&head.name).0;
        check_limits(bucket, &Record::Lww(head.merged), existing.as_deref())?;
        merge_into(records, &head.name, &head.registers);
    }
    Ok(())
}

/// A key's head during an import.
struct ImportedHead {
    name: RecordKey,
    /// What the replicas will have.
    merged: LwwRecord,
    /// What the import writes, beside a head that it brings.
    registers: LwwRecord,
    /// The head that the import brings has expired.
    is_brought_expired: bool,
}

impl ImportedHead {
    /// Takes the writes that have expired, or the lifetime of an imported one would bring them back.
    fn new(held: Option<Arc<Record>>, name: RecordKey, wall: Wall) -> Self {
        let mut head = Self {
            name,
            merged: held.as_deref().and_then(Record::as_lww).cloned().unwrap_or_default(),
            registers: LwwRecord::default(),
            is_brought_expired: false,
        };
        if !active(Mutant::ImportRevivesExpired) {
            head.write(&head.merged.taking_expired(wall));
        }
        head
    }

    fn write(&mut self, registers: &LwwRecord) {
        self.merged.merge(registers);
        self.registers.merge(registers);
    }

    /// Makes the head of an emptied key a tombstone. It hides no field, since another import may be adding some.
    fn delete(&mut self, site: &mut Site) {
        self.write(&self.merged.taking_all().without_floor());
        self.write(&stamped_anew(&LwwRecord::default(), self.merged.highest(), site));
    }

    /// Leaves out a string, a counter or an expiry that is older than a field of the hash. The head's timestamp does
    /// not tell: it lies just above what its writer has read.
    fn spare_newer_fields(&self, record: &mut Arc<Record>, cleared_at: Hlc, wall: Wall) {
        let brought = record.as_lww().expect("its kind was checked");
        let lifetime = brought.lifetime();
        let writers = || self.merged.live_writers(cleared_at, wall);
        let is_outdated =
            |writes: &Writes| writes.written.clock > lifetime.set_at && writes.ends_at() != lifetime.ends_at;
        if brought.has_content() && writers().any(|writes| writes.written.clock > brought.highest()) {
            *record = Arc::new(Record::Lww(self.merged.clone()));
        } else if !brought.has_content() && brought.expires_at().is_some() && writers().any(is_outdated) {
            *record = Arc::new(Record::Lww(LwwRecord {
                expiry: Expiry::default(),
                ..brought.clone()
            }));
        }
    }

    /// The registers that hide the fields of a key that has expired, once a new head has replaced its expiry.
    fn ending_expiry(&self, wall: Wall) -> Option<LwwRecord> {
        let is_expired = self.merged.is_expired(wall) && !active(Mutant::ImportRevivesExpired);
        is_expired.then(|| self.merged.ending_expiry(self.merged.highest()))
    }

    fn end_expiry(&mut self, bucket: &Bucket, site: &Site) {
        let Some(ending) = self.ending_expiry(site.now.wall) else {
            return;
        };
        if bucket.conflict == Conflict::Merge {
            self.write(&ending);
        } else if !self.merged.has_content() {
            self.write(&LwwRecord {
                cleared_at: ending.cleared_at,
                ..LwwRecord::default()
            });
        }
    }

    fn reconcile_field(
        &mut self,
        record: &mut Arc<Record>,
        lifetime: Lifetime,
        held: Option<&Arc<Record>>,
        cleared_at: Hlc,
        bucket: &Bucket,
        site: &mut Site,
    ) -> Result<(), Failure> {
        let wall = site.now.wall;
        let brought = record.as_lww().expect("its kind was checked");
        let is_observed = brought.observed_writes().next().is_some();
        let is_replaced = is_of_other_type(brought, &self.merged) && self.merged.is_visible(wall, cleared_at);
        if is_replaced || lifetime.has_ended(wall) || (self.is_brought_expired && !is_observed) {
            *record = held.map_or_else(|| Arc::new(Record::Lww(LwwRecord::default())), Arc::clone);
            return Ok(());
        }
        if !is_observed {
            let ending = self.ending_expiry(wall).map_or(Hlc::ZERO, |ending| ending.cleared_at);
            let cleared_at = cleared_at.max(self.merged.cleared_at).max(ending);
            return reconcile_one(record, held, cleared_at, bucket, site);
        }
        let mut field = held.and_then(|held| held.as_lww()).cloned().unwrap_or_default();
        let filter = FieldFilter::of(Some(&self.merged), cleared_at, wall);
        let is_there = filter.shown(&field).is_some();
        let is_ahead = record.latest().0 > wall.0.saturating_add(CLOCK_AHEAD_MS_MAX);
        // Of a value from the future, nothing tells whether it is the newer. The existing one stays.
        if is_ahead && is_there {
            *record = Arc::new(Record::Lww(field));
            return Ok(());
        }
        let floor = field.highest().max(self.merged.highest()).max(cleared_at);
        field.merge(brought);
        let total = brought.totalled(Hlc::ZERO);
        let is_cut = filter.shown(&field).is_none_or(|shown| shown.payload != total.payload);
        if total.has_content() && (is_ahead || (is_cut && !is_there)) {
            let floor = if is_ahead { floor } else { floor.max(brought.highest()) };
            let mut anew = stamped_anew(&total, floor, site);
            anew.cleared_at = anew.timestamp.hlc;
            *record = Arc::new(Record::Lww(anew));
        } else {
            check_limits(bucket, &Record::Lww(field), held.map(AsRef::as_ref))?;
        }
        self.write(&record.as_lww().expect("its kind stays").writers_under(lifetime));
        Ok(())
    }
}

/// Merges registers into the sorted records, unless they are empty.
fn merge_into(records: &mut Records, name: &RecordKey, registers: &LwwRecord) {
    if *registers == LwwRecord::default() {
        return;
    }
    match records.binary_search_by(|(key, _)| key.cmp(name)) {
        Ok(at) if let Record::Lww(head) = Arc::make_mut(&mut records[at].1) => head.merge(registers),
        Ok(_) => {}
        Err(at) => records.insert(at, (name.clone(), Arc::new(Record::Lww(registers.clone())))),
    }
}

/// Makes an imported record into the one to write. `held` is what the replicas have. `cleared_at` is the clock of the
/// last FLUSHDB, or deletion of the hash, which hides all records up to it.
fn reconcile_one(
    record: &mut Arc<Record>,
    held: Option<&Arc<Record>>,
    cleared_at: Hlc,
    bucket: &Bucket,
    site: &mut Site,
) -> Result<(), Failure> {
    let wall = site.now.wall;
    if let Some(held) = held
        && let mut both = Record::clone(record)
        && both.merge(held).is_ok()
    {
        check_limits(bucket, &both, Some(held))?;
    }
    let is_ahead = |record: &Record| record.latest().0 > wall.0.saturating_add(CLOCK_AHEAD_MS_MAX);
    // If the replicas' own record is in the future too, the two clocks can be compared. But a forged one must leave
    // room for later writes.
    let has_room = record.latest() <= Hlc::IMPOSSIBLE.possible().wall();
    let is_comparable = has_room && held.is_some_and(|held| is_ahead(held));
    if is_ahead(record) && !is_comparable {
        let is_visible = |held: &&Arc<Record>| held.as_lww().is_some_and(|held| held.is_visible(wall, cleared_at));
        // Nothing tells which value is newer. The existing one stays, so a second import undoes no later write.
        *record = match held.filter(is_visible) {
            Some(held) => Arc::clone(held),
            None => Arc::new(Record::clone(record).no_later_than(wall)),
        };
    }
    if let Record::Lww(brought) = &**record
        && let Some(floor) = deleted_at(brought, held.and_then(|held| held.as_lww()), cleared_at, wall)
    {
        let mut anew = stamped_anew(&brought.shown_at(Hlc::ZERO, wall), floor, site);
        anew.cleared_at = brought.floor().min(brought.cleared_at);
        // The value has the shares' count now, which a second import must not add.
        anew.merge(&brought.taking_all().without_floor());
        *record = Arc::new(Record::Lww(anew));
    }
    if let Some((brought, held)) = record.as_siblings().zip(held.and_then(|held| held.as_siblings()))
        && let Some(anew) = put_anew(brought, held, site)
    {
        *record = Arc::new(Record::Siblings(anew));
    }
    Ok(())
}

/// The record in which the imported values replace the key's tombstones; `None` unless those would hide all of them,
/// and nothing newer is there.
fn put_anew(brought: &SiblingsRecord, held: &SiblingsRecord, site: &mut Site) -> Option<SiblingsRecord> {
    let wall = site.now.wall;
    let mut merged = held.clone();
    merged.merge(brought);
    if merged.siblings.iter().any(|(_, version)| version.is_visible(wall)) {
        return None;
    }
    let replaced = merged.seen.clone();
    // This node may be no replica, so it stamps as a fallback does, under an actor of its own.
    let mut last = None;
    for (_, version) in brought.siblings.iter().filter(|(_, version)| version.is_visible(wall)) {
        let dot = site.stamper.next_dot(&merged.seen, Lineage::Kept(last));
        let version = Version {
            written_at: site.clock.stamp(wall, Hlc::ZERO),
            ..version.clone()
        };
        merged.put(&replaced, dot, version);
        last = Some(dot);
    }
    last.map(|_| merged)
}

/// The clock of the key's deletion, if that hides the imported record or a part of its count, and nothing newer is
/// there.
fn deleted_at(brought: &LwwRecord, held: Option<&LwwRecord>, cleared_at: Hlc, wall: Wall) -> Option<Hlc> {
    let mut merged = brought.clone();
    held.into_iter().for_each(|held| merged.merge(held));
    let shown = |record: &LwwRecord, cleared_at| record.shown_at(cleared_at, wall).payload.clone();
    let is_cut = brought.is_counter()
        && !held.is_some_and(|held| held.is_visible(wall, cleared_at))
        && shown(&merged, cleared_at) != shown(brought, Hlc::ZERO);
    let is_hidden = brought.is_visible(wall, Hlc::ZERO) && (is_cut || !merged.is_visible(wall, cleared_at));
    is_hidden.then(|| merged.highest().max(cleared_at))
}

/// The same value with the same expiry, written now.
fn stamped_anew(brought: &LwwRecord, floor: Hlc, site: &mut Site) -> LwwRecord {
    let timestamp = site.stamper.next_timestamp(&mut site.clock, site.now.wall, floor);
    let at = brought.expires_at();
    LwwRecord {
        timestamp,
        payload: brought.payload.clone(),
        expiry: Expiry { timestamp, at },
        ..LwwRecord::default()
    }
}
