//! The expiry of single fields of a hash. A command removes the due fields when it opens the hash. The background
//! expiry sweep opens the other hashes, which it finds in an index that may still name deleted keys. Fields expire by
//! the Raft group's clock or, in a bucket with slots, by its [steady date](torc_txn::SteadyDate).
//!
//! ```text
//! rows of `sequence`:  0, field → time, date, [which steady calendar]        1 + time, field → nothing
//! the index:           e | the time of a hash's first expiry | key
//! ```

use std::cell::RefCell;

use bytes::Bytes;
use torc_txn::codec::Reader;
use torc_txn::names::{Name, TIMED_KEYS, end_of, lasting};
use torc_txn::{Expiry, Kind, Range, SweepProgress, SweepResult, TimeIndex};

use crate::collection::rows::packed;
use crate::collection::{Collection, Side};
use crate::execution::tx::Tx;
use crate::limits::EXPIRED_FIELDS_MAX;
use crate::notifications::notify;
use crate::protocol::error::{Error, Result};
use crate::protocol::reserved_keys::STAGING_PREFIX;

/// The order (first sort key) of the rows that map a field to its expiry. The rows by time sort after them.
const BY_FIELD: u64 = 0;
/// Hashes that one step of the sweep opens. Each may lose many fields, and clients wait meanwhile.
const HASHES_PER_STEP: u32 = 64;
/// The sweep returns to a hash that it could not open after this time.
const RETRY_MS: u64 = 10_000;

/// Where the sweep resumes: the index has no record below this name. A new leader begins at the start of the index.
#[derive(Default)]
struct Swept(RefCell<Name>);

/// A field that was restored from a backup expires by its wall-clock date. While the leader's wall clock is far from
/// its peers', the decision is put off by this many milliseconds at a time.
const SKEWED_CLOCK_RETRY_MS: u64 = 10_000;

/// The clock by which the fields of one hash expire. A *steady calendar* is a group's clock shifted to read as a date:
/// it ignores steps of the wall clock.
#[derive(Clone, Copy, PartialEq)]
struct Clock {
    now_ms: u64,
    /// Identifies the steady calendar in which `now_ms` counts, if any. See
    /// [`SteadyDate::calendar`](torc_txn::SteadyDate::calendar).
    calendar: Option<u64>,
    /// Fields whose time is below this are due.
    due_ms: u64,
    /// `now_ms` is close to the date.
    is_date: bool,
}

/// The expiry of a field, as it is stored.
struct ExpiryRow {
    /// When the field expires, by its `Clock`.
    at_ms: u64,
    /// The same moment as a wall-clock date.
    wall_ms: u64,
    /// The steady calendar in which `at_ms` counts, if it counts in one.
    calendar: Option<u64>,
}

impl Clock {
    fn of(tx: &Tx, key: &[u8]) -> Self {
        let context = tx.context();
        let (now_ms, calendar, is_trusted) = match tx.steady_date(key) {
            Some(date) => (date.now_ms, Some(date.calendar), true),
            // Until a group has a steady calendar, it goes by the leader's wall clock. Nothing expires while
            // that date is disputed.
            None if tx.has_slots() => (context.wall_ms, None, !context.is_wall_clock_skewed),
            None => (context.time_ms, None, true),
        };
        let due_ms = if is_trusted { now_ms } else { 0 };
        Self {
            now_ms,
            calendar,
            due_ms,
            is_date: tx.has_slots(),
        }
    }
}

impl ExpiryRow {
    fn decode(value: Bytes) -> Result<Self> {
        let mut reader = Reader::new(&value);
        let (at_ms, wall_ms) = reader.number().zip(reader.number()).ok_or(Error::DAMAGED)?;
        let calendar = reader.number();
        Ok(Self {
            at_ms,
            wall_ms,
            calendar,
        })
    }

    /// True if the expiry was restored from the backup of another group, or copied from another bucket. Only its date
    /// (`wall_ms`) is exact then.
    fn is_restored(&self, clock: Clock) -> bool {
        match self.calendar {
            Some(_) => self.calendar != clock.calendar,
            // A bucket without slots counts from its founding, so its times are far below any date.
            None => clock.is_date && self.at_ms < self.wall_ms / 2,
        }
    }

    /// True if a row whose time has come must stay. A restored field expires by its date, since a steady calendar
    /// falls behind in an outage that can't be counted.
    fn only_seems_due(&self, tx: &Tx, clock: Clock) -> bool {
        let context = tx.context();
        tx.has_slots() && self.is_restored(clock) && (context.is_wall_clock_skewed || self.wall_ms >= context.wall_ms)
    }

    /// The expiry, converted from the clock of the fields to the clock by which keys expire.
    fn expiry(&self, tx: &Tx, clock: Clock) -> Expiry {
        let context = tx.context();
        let wall_ms = self.wall_ms;
        let at_ms = if self.is_restored(clock) {
            translated(wall_ms, context.wall_ms, context.time_ms)
        } else {
            translated(self.at_ms, clock.now_ms, context.time_ms)
        };
        Expiry { at_ms, wall_ms }
    }
}

impl<'a> Collection<'a> {
    /// Opens the collection at `words[1]`. Opening removes only a limited number of expired fields, so this also
    /// removes those that the command's other words name.
    pub(crate) async fn open_named(tx: &'a Tx, words: &'a [Bytes], kind: Kind) -> Result<Self> {
        let collection = Self::open(tx, &words[1], kind).await?;
        if collection.has_due_fields() {
            return Box::pin(collection.without_due_among(&words[2..])).await;
        }
        Ok(collection)
    }

    pub(crate) fn open_hash(tx: &'a Tx, words: &'a [Bytes]) -> impl Future<Output = Result<Self>> {
        Self::open_named(tx, words, Kind::Hash)
    }

    /// True if the hash still stores fields that have expired. Whatever lists or counts fields must leave those out.
    pub(crate) fn has_due_fields(&self) -> bool {
        self.indexed_ms.is_some_and(|at_ms| at_ms < self.clock().due_ms) && !self.tx.keeps_expired()
    }

    /// True for a field that has expired, and is still stored.
    pub(crate) async fn is_expired(&mut self, field: &Bytes) -> Result<bool> {
        if !self.has_due_fields() {
            return Ok(false);
        }
        let clock = self.clock();
        let row = Box::pin(self.expiry_row(field)).await?;
        Ok(row.is_some_and(|row| row.at_ms < clock.due_ms && !row.only_seems_due(self.tx, clock)))
    }

    /// The number of elements, without the fields that have expired.
    pub(crate) async fn live_len(&mut self) -> Result<u64> {
        if !self.has_due_fields() {
            return Ok(self.len());
        }
        let end = Side::After.of_order(self.clock().due_ms);
        let due = self.sequence.len() / 2..Box::pin(self.sequence.rank(&end)).await?;
        let mut expired = due.end.saturating_sub(due.start);
        // Only a bucket with slots has fields that merely seem due.
        if self.tx.has_slots() {
            for rank in due {
                let field = Box::pin(self.sequence.row(rank)).await?.key;
                expired -= u64::from(!self.is_expired(&field).await?);
            }
        }
        Ok(self.len().saturating_sub(expired))
    }

    /// The ranks of the fields that have not expired.
    pub(crate) async fn live_ranks(&mut self) -> Result<Vec<u64>> {
        let mut ranks = Vec::new();
        for rank in 0..self.len() {
            let entry = self.member_at(rank).await?;
            let field = self.parts.read(&entry.key).await?;
            if !self.is_expired(&field).await? {
                self.tx.hold(size_of::<u64>())?;
                ranks.push(rank);
            }
        }
        Ok(ranks)
    }

    pub(crate) fn has_field_expiry(&self) -> bool {
        self.kind == Kind::Hash && self.sequence.len() > 0
    }

    pub(crate) async fn expiry_of(&mut self, field: &Bytes) -> Result<Option<Expiry>> {
        if !self.has_field_expiry() {
            return Ok(None);
        }
        let row = self.expiry_row(field).await?;
        Ok(row.map(|row| row.expiry(self.tx, self.clock())))
    }

    /// Changes the expiry of a field that exists.
    pub(crate) async fn set_expiry(&mut self, field: &Bytes, expiry: Option<Expiry>) -> Result<()> {
        let Some(Expiry { at_ms, wall_ms }) = expiry else {
            return self.unset_row(field).await;
        };
        self.tx.start_steady_calendar();
        let Clock { now_ms, calendar, .. } = self.clock();
        let at_ms = translated(at_ms, self.tx.context().time_ms, now_ms);
        self.set_row(
            field,
            ExpiryRow {
                at_ms,
                wall_ms,
                calendar,
            },
        )
        .await
    }

    async fn set_row(&mut self, field: &Bytes, row: ExpiryRow) -> Result<()> {
        self.unset_row(field).await?;
        let numbers = Vec::from_iter([row.at_ms, row.wall_ms].into_iter().chain(row.calendar));
        self.sequence.set(BY_FIELD, field, &packed(&numbers, b"")).await?;
        self.sequence
            .set(row.at_ms.saturating_add(1), field, &Bytes::new())
            .await?;
        Ok(())
    }

    async fn unset_row(&mut self, field: &Bytes) -> Result<()> {
        if let Some(old) = self.sequence.unset(BY_FIELD, field).await? {
            self.sequence
                .unset(ExpiryRow::decode(old)?.at_ms.saturating_add(1), field)
                .await?;
        }
        Ok(())
    }

    /// Converts the expiries of a hash that was just copied from `source` to `key`, if the two keys go by different
    /// clocks.
    pub(crate) async fn retime_fields(tx: &'a Tx, source: &[u8], key: &'a Bytes) -> Result<()> {
        let clock = Clock::of(tx, source);
        if clock == Clock::of(tx, key) {
            return Ok(());
        }
        let mut hash = Self::open_as_stored(tx, key, &[Kind::Hash]).await?;
        if !hash.has_field_expiry() {
            return Ok(());
        }
        for rank in 0..hash.sequence.len() / 2 {
            let field = hash.sequence.row(rank).await?.key;
            let mut expiry = hash.expiry_row(&field).await?.ok_or(Error::DAMAGED)?.expiry(tx, clock);
            expiry.at_ms = expiry.at_ms.saturating_add(tx.time_slack_ms());
            hash.set_expiry(&field, Some(expiry)).await?;
        }
        hash.save().await.map(drop)
    }

    fn clock(&self) -> Clock {
        Clock::of(self.tx, self.key)
    }

    async fn expiry_row(&mut self, field: &Bytes) -> Result<Option<ExpiryRow>> {
        self.sequence
            .get(BY_FIELD, field)
            .await?
            .map(ExpiryRow::decode)
            .transpose()
    }

    /// The time of the earliest expiry. Each field has two rows, and the rows by time are the second half of the tree.
    pub(super) async fn first_expiry_ms(&mut self) -> Result<Option<u64>> {
        if !self.has_field_expiry() {
            return Ok(None);
        }
        let first = self.sequence.at(self.sequence.len() / 2).await?;
        first.order.checked_sub(1).ok_or(Error::DAMAGED).map(Some)
    }

    /// Removes the fields that are due, and saves that.
    pub(super) async fn without_expired_fields(mut self) -> Result<Self> {
        let due_ms = self.clock().due_ms;
        let length = self.len();
        for _ in 0..EXPIRED_FIELDS_MAX {
            if self.first_expiry_ms().await?.is_none_or(|at_ms| at_ms >= due_ms) {
                break;
            }
            let field = self.sequence.row(self.sequence.len() / 2).await?.key;
            self.expire(&field).await?;
        }
        self.reopened(length).await
    }

    async fn without_due_among(mut self, fields: &[Bytes]) -> Result<Self> {
        let due_ms = self.clock().due_ms;
        let length = self.len();
        for field in fields {
            if self.expiry_row(field).await?.is_some_and(|row| row.at_ms < due_ms) {
                self.expire(field).await?;
            }
        }
        self.reopened(length).await
    }

    /// Removes a field that is due. One that only seems due gets a new expiry for the time that is left.
    async fn expire(&mut self, field: &Bytes) -> Result<()> {
        let clock = self.clock();
        if self.tx.has_slots()
            && let row = self.expiry_row(field).await?.ok_or(Error::DAMAGED)?
            && row.only_seems_due(self.tx, clock)
        {
            if self.tx.context().is_wall_clock_skewed {
                let at_ms = clock.now_ms + SKEWED_CLOCK_RETRY_MS;
                return self.set_row(field, ExpiryRow { at_ms, ..row }).await;
            }
            return self.set_expiry(field, Some(row.expiry(self.tx, clock))).await;
        }
        if !self.remove(field).await? {
            return Err(Error::DAMAGED);
        }
        Ok(())
    }

    async fn reopened(mut self, length_before: u64) -> Result<Self> {
        let has_shrunk = self.save().await? < length_before;
        notify(self.tx, if has_shrunk { "hexpired" } else { "" }, &[]);
        Self::open_as_stored(self.tx, self.key, &[Kind::Hash]).await
    }

    pub(super) async fn update_index(&mut self) -> Result<()> {
        let first_ms = self.first_expiry_ms().await?;
        if first_ms != self.indexed_ms {
            if let Some(at_ms) = std::mem::replace(&mut self.indexed_ms, first_ms) {
                self.tx.delete(name_of(at_ms, self.key));
            }
            self.enter_in_index();
        }
        Ok(())
    }

    /// Enters the hash in the sweep's index under its earliest expiry. Call it after putting a whole hash at a key.
    pub(crate) fn enter_in_index(&self) {
        if let Some(at_ms) = self.indexed_ms {
            let name = name_of(at_ms, self.key);
            let swept = self.tx.memo::<Swept>();
            swept.0.replace_with(|from| from.clone().min(name.clone()));
            self.tx.put(name, Bytes::new());
        }
    }
}

/// Does one bounded step of the sweep of expired fields.
pub(crate) async fn sweep(tx: &Tx) -> SweepResult {
    let prefix = lasting(TIMED_KEYS, b"");
    let swept = tx.memo::<Swept>();
    if let Some(brought) = tx.take_lowest_timed_key() {
        swept.0.replace_with(|from| from.clone().min(brought));
    }
    let due_ms = Clock::of(tx, b"").due_ms;
    let from = swept.0.borrow().clone().max(prefix.clone());
    let now = name_of(due_ms, b"");
    if from >= now || tx.keeps_expired() {
        tx.record_swept(TimeIndex::OfLanguage, 0, None);
        return Ok(SweepProgress::Done);
    }
    let mut page = tx.scan(Range::forwards(from, end_of(&prefix), HASHES_PER_STEP)).await;
    page.records.retain(|(name, _)| !tx.has_left(name));
    // The sweep's position does not pass the first record yet, since an abort would take the deletions back.
    let first = page.records.first().map(|(name, _)| name.clone());
    let from = first.or(page.next).unwrap_or_else(|| end_of(&prefix));
    swept.0.replace(from.clone());
    let due_at_ms = if from < now { time_in(&from) } else { None };
    let lag_ms = due_at_ms.map(|at_ms| due_ms.saturating_sub(at_ms));
    match lag_ms {
        Some(lag_ms) if !page.records.is_empty() => tx.record_left_due(TimeIndex::OfLanguage, 0, lag_ms),
        _ => tx.record_swept(TimeIndex::OfLanguage, 0, lag_ms),
    }
    for (name, _) in page
        .records
        .into_iter()
        .take_while(|(name, _)| *name < now && !tx.should_yield())
    {
        if !tx.may_clean(&name) {
            return Ok(SweepProgress::Done);
        }
        let key = name.slice(name.len().min(now.len())..);
        tx.delete(name);
        tx.record_swept(TimeIndex::OfLanguage, 1, lag_ms);
        if !key.starts_with(STAGING_PREFIX) && tx.sweep_item(&key, expire_fields(tx, &key)).await.is_err() {
            // The hash gets a later entry in the index, so that it does not hold up the others.
            tx.put(name_of(due_ms + RETRY_MS, &key), Bytes::new());
        }
    }
    Ok(SweepProgress::more_if(from < now))
}

/// Opens a hash, which removes its due fields.
async fn expire_fields(tx: &Tx, key: &Bytes) -> Result<()> {
    match tx.operation(Collection::open(tx, key, Kind::Hash)).await {
        // More of its fields may be due at the same time.
        Ok(hash) => hash.enter_in_index(),
        // The index may name a key that has since become another type.
        Err(error) if error == Error::WRONG_TYPE => {}
        Err(error) => return Err(error),
    }
    Ok(())
}

/// Converts a time from one clock to another, given that they now show `from_ms` and `to_ms`.
fn translated(at_ms: u64, from_ms: u64, to_ms: u64) -> u64 {
    if to_ms >= from_ms {
        at_ms.saturating_add(to_ms - from_ms)
    } else {
        at_ms.saturating_sub(from_ms - to_ms)
    }
}

fn time_in(name: &[u8]) -> Option<u64> {
    Some(u64::from_be_bytes(*name.get(8..)?.first_chunk()?))
}

fn name_of(at_ms: u64, key: &[u8]) -> Name {
    lasting(TIMED_KEYS, &[&at_ms.to_be_bytes(), key].concat())
}
