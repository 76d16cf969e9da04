//! The expiry of single fields of a hash. A command removes those that are due when it opens the hash, and the expiry
//! sweep opens the hashes that nobody asks for. The sweep's index may still name keys that are gone.
//! A split bucket has the calendar for the group's time here: rows go from group to group unread.
//!
//! ```text
//! rows of `sequence`:  0, field → group's time, calendar        1 + group's time, field → nothing
//! the index:           e | the group's time of a hash's first expiry | key
//! ```

use std::cell::RefCell;

use bytes::Bytes;
use torc_txn::codec::Reader;
use torc_txn::names::{Name, TIMED_KEYS, end_of, lasting};
use torc_txn::{Expiry, Kind, Range};

use crate::backup::UNFINISHED;
use crate::collection::Collection;
use crate::collection::rows::packed;
use crate::error::{Error, Result};
use crate::limits::EXPIRED_FIELDS_MAX;
use crate::notifications::notify;
use crate::tx::Tx;

const BY_FIELD: u64 = 0;
/// Each may remove many fields, and clients wait meanwhile.
const HASHES_PER_PIECE: u32 = 64;

/// The index has nothing below this name. A new leader begins at the start.
#[derive(Default)]
struct Swept(RefCell<Name>);

impl<'a> Collection<'a> {
    /// Opens the hash of a command. However many fields are due, those that the command names are gone.
    pub(crate) async fn open_hash(tx: &'a Tx, words: &'a [Bytes]) -> Result<Self> {
        let hash = Self::open(tx, &words[1], Kind::Hash).await?;
        if hash.has_due_fields() {
            return Box::pin(hash.without_due_among(&words[2..])).await;
        }
        Ok(hash)
    }

    pub(super) fn has_due_fields(&self) -> bool {
        self.indexed_ms.is_some_and(|at_ms| at_ms < now_ms(self.tx)) && !self.tx.keeps_expired()
    }

    pub(crate) fn has_field_expiry(&self) -> bool {
        self.kind == Kind::Hash && self.sequence.len() > 0
    }

    pub(crate) async fn expiry_of(&mut self, field: &Bytes) -> Result<Option<Expiry>> {
        if !self.has_field_expiry() {
            return Ok(None);
        }
        let (stored, moment) = (self.sequence.get(BY_FIELD, field).await?, self.tx.moment());
        let in_group_time = |expiry: Expiry| Expiry {
            at_ms: (moment.time_ms.saturating_add(expiry.at_ms)).saturating_sub(moment.wall_ms),
            ..expiry
        };
        let stored = stored.map(decode).transpose()?;
        Ok(if self.tx.is_split() {
            stored.map(in_group_time)
        } else {
            stored
        })
    }

    /// Changes the expiry of a field that exists.
    pub(crate) async fn set_expiry(&mut self, field: &Bytes, expiry: Option<Expiry>) -> Result<()> {
        if let Some(old) = self.sequence.unset(BY_FIELD, field).await? {
            self.sequence.unset(decode(old)?.at_ms.saturating_add(1), field).await?;
        }
        if let Some(Expiry { at_ms, wall_ms }) = expiry {
            self.tx.check_members("the expiry of fields")?;
            let at_ms = if self.tx.is_split() { wall_ms } else { at_ms };
            self.sequence
                .set(BY_FIELD, field, &packed(&[at_ms, wall_ms], b""))
                .await?;
            self.sequence.set(at_ms.saturating_add(1), field, &Bytes::new()).await?;
        }
        Ok(())
    }

    /// Each field has two rows, and those by time come second.
    pub(super) async fn first_expiry_ms(&mut self) -> Result<Option<u64>> {
        if !self.has_field_expiry() {
            return Ok(None);
        }
        let first = self.sequence.at(self.sequence.len() / 2).await?;
        first.order.checked_sub(1).ok_or(Error::DAMAGED).map(Some)
    }

    /// Removes the fields that are due, and saves that.
    pub(super) async fn without_expired_fields(mut self) -> Result<Self> {
        let now_ms = now_ms(self.tx);
        for _ in 0..EXPIRED_FIELDS_MAX {
            if self.first_expiry_ms().await?.is_none_or(|at_ms| at_ms >= now_ms) {
                break;
            }
            let field = self.sequence.row(self.sequence.len() / 2).await?.key;
            self.remove(&field).await?.then_some(()).ok_or(Error::DAMAGED)?;
        }
        self.reopened().await
    }

    async fn without_due_among(mut self, fields: &[Bytes]) -> Result<Self> {
        let now_ms = now_ms(self.tx);
        for field in fields {
            let expiry = self.sequence.get(BY_FIELD, field).await?.map(decode).transpose()?;
            if expiry.is_some_and(|expiry| expiry.at_ms < now_ms) {
                self.remove(field).await?;
            }
        }
        self.reopened().await
    }

    async fn reopened(mut self) -> Result<Self> {
        self.save().await?;
        notify(self.tx, "hexpired", &[]);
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

    /// For a hash that has come to this key as a whole.
    pub(crate) fn enter_in_index(&self) {
        if let Some(at_ms) = self.indexed_ms {
            let (name, swept) = (name_of(at_ms, self.key), self.tx.memo::<Swept>());
            swept.0.replace_with(|from| from.clone().min(name.clone()));
            self.tx.put(name, Bytes::new());
        }
    }
}

/// Does a piece of the expiry sweep; true if more is due.
pub(crate) async fn sweep(tx: &Tx) -> bool {
    let (prefix, swept) = (lasting(TIMED_KEYS, b""), tx.memo::<Swept>());
    if let Some(brought) = tx.take_lowest_timed_key() {
        swept.0.replace_with(|from| from.clone().min(brought));
    }
    let (from, now) = (swept.0.borrow().clone().max(prefix.clone()), name_of(now_ms(tx), b""));
    if from >= now || tx.keeps_expired() {
        return false;
    }
    let mut page = tx.scan(Range::forwards(from, end_of(&prefix), HASHES_PER_PIECE)).await;
    page.records.retain(|(name, _)| !tx.has_left(name));
    // Not beyond the first one, since an abort takes the deletions back.
    let first = page.records.first().map(|(name, _)| name.clone());
    let from = first.or(page.next).unwrap_or_else(|| end_of(&prefix));
    swept.0.replace(from.clone());
    for (name, _) in page
        .records
        .into_iter()
        .take_while(|(name, _)| *name < now && !tx.should_yield())
    {
        if !tx.may_clean(&name) {
            return false;
        }
        let key = name.slice(name.len().min(now.len())..);
        tx.delete(name);
        if !key.starts_with(UNFINISHED) {
            // A key of another type, or a damaged one, must not hold up the others.
            if let Ok(hash) = tx.operation(Collection::open(tx, &key, Kind::Hash)).await {
                // More of its fields may be due at the same time.
                hash.enter_in_index();
            }
        }
    }
    from < now
}

/// The time by which fields expire. A clock that is far off expires none.
fn now_ms(tx: &Tx) -> u64 {
    match tx.moment() {
        moment if !tx.is_split() => moment.time_ms,
        moment if moment.is_wall_unsound => 0,
        moment => moment.wall_ms,
    }
}

fn name_of(at_ms: u64, key: &[u8]) -> Name {
    lasting(TIMED_KEYS, &[&at_ms.to_be_bytes(), key].concat())
}

fn decode(value: Bytes) -> Result<Expiry> {
    let mut reader = Reader::new(&value);
    let (at_ms, wall_ms) = reader.number().zip(reader.number()).ok_or(Error::DAMAGED)?;
    Ok(Expiry { at_ms, wall_ms })
}
