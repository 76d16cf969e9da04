//! Finds, adds and removes the fields of a hash and the members of a set or sorted set.
//!
//! They lie in the B+tree `members`, sorted by hash; a *rank* is a position in it. A *trim* removes a large range of a
//! sorted set at once, and leaves the entries in `members` for a background sweep to delete.

use bytes::Bytes;
use siphasher::sip::SipHasher13;
use torc_txn::Kind;
use torc_txn::mutants::{Mutant, active};

use crate::collection::{Collection, Entry, Side};
use crate::limits::FIELD_BYTES_MAX;
use crate::protocol::error::{Error, Result};

/// Where a member is, or where it would be inserted.
pub(crate) struct Lookup {
    pub rank: u64,
    pub hash: u64,
    pub entry: Option<Entry>,
    /// The member is absent, but a trim has left its old entry at this rank, and the sweep has not removed that yet.
    pub is_trimmed: bool,
}

/// The hash by which a member is ordered. It also serves as a scan's cursor, and has 48 bits because some clients keep
/// cursors as floats.
pub(crate) fn hash_of(member: &[u8]) -> u64 {
    // Unit tests keep only 7 bits, so that members often collide.
    SipHasher13::new().hash(member) >> if cfg!(test) { 57 } else { 16 }
}

impl Collection<'_> {
    pub(crate) fn find(&mut self, member: &[u8]) -> impl Future<Output = Result<Lookup>> {
        self.find_by(hash_of(member), member)
    }

    /// [`Collection::find`], for a caller that knows the member's hash.
    pub(crate) async fn find_by(&mut self, hash: u64, member: &[u8]) -> Result<Lookup> {
        let mut found = self.locate(hash, member).await?;
        if let Some(entry) = &found.entry
            && self.is_trimmed(entry).await?
            && !active(Mutant::TrimmedMemberFound)
        {
            found.entry = None;
            found.is_trimmed = true;
        }
        Ok(found)
    }

    /// Like [`Collection::find_by`], but it finds trimmed members too.
    pub(super) async fn locate(&mut self, hash: u64, member: &[u8]) -> Result<Lookup> {
        self.tx.work(member.len() / 1024).await;
        // The last entry with this hash lies in the leaf that the search ends in. The first need not.
        let after = self.members.rank(&Side::After.of_order(hash)).await?;
        for rank in (0..after).rev() {
            let entry = self.members.at(rank).await?;
            if entry.order != hash {
                break;
            }
            if self.parts.is_equal(&entry.key, member).await? {
                return Ok(Lookup {
                    rank,
                    hash,
                    entry: Some(entry),
                    is_trimmed: false,
                });
            }
        }
        Ok(Lookup {
            rank: after,
            hash,
            entry: None,
            is_trimmed: false,
        })
    }

    pub(crate) async fn contains(&mut self, member: &[u8]) -> Result<bool> {
        Ok(self.find(member).await?.entry.is_some())
    }

    /// The value of a field, counted against the command's memory.
    pub(crate) async fn value(&mut self, field: &[u8]) -> Result<Option<Bytes>> {
        match self.find(field).await?.entry {
            Some(entry) => self.parts.hold(&entry.value).await.map(Some),
            None => Ok(self.tx.hold(0).map(|()| None)?),
        }
    }

    /// Sets a field of a hash, which then does not expire. Returns whether it is new.
    pub(crate) async fn put(&mut self, field: &Bytes, value: &Bytes) -> Result<bool> {
        if self.has_field_expiry() {
            Box::pin(self.set_expiry(field, None)).await?;
        }
        self.update(field, value).await
    }

    /// Like [`Collection::put`], but the field keeps its expiry.
    pub(crate) async fn update(&mut self, field: &Bytes, value: &Bytes) -> Result<bool> {
        if field.len() + value.len() > FIELD_BYTES_MAX {
            return Err(Error::new(format!(
                "ERR a field and its value may have {FIELD_BYTES_MAX} bytes together; use shorter ones"
            )));
        }
        let found = self.find(field).await?;
        let Some(old) = found.entry else {
            return self.insert(found, field, value).await.map(|()| true);
        };
        self.parts.release(&old.value);
        let value = self.parts.keep("value", value)?;
        self.members.replace(found.rank, Entry { value, ..old }).await?;
        Ok(false)
    }

    /// Adds a member to a set. Returns whether it is new.
    pub(crate) async fn add(&mut self, member: &Bytes) -> Result<bool> {
        let found = self.find(member).await?;
        if found.entry.is_some() {
            return Ok(false);
        }
        self.insert(found, member, &Bytes::new()).await.map(|()| true)
    }

    /// Fills an empty set with distinct members, which come in the order of their hashes.
    pub(crate) async fn fill_set(&mut self, members: impl Iterator<Item = (u64, Bytes)>) -> Result<()> {
        let mut keys = Vec::new();
        for (hash, member) in members {
            self.tx.work(1 + member.len() / 1024).await;
            keys.push((hash, self.parts.keep("member", &member)?));
        }
        self.serial = keys.len() as u128;
        let entries = keys.into_iter().enumerate().map(|(at, (hash, key))| Entry {
            order: hash,
            score: at as u64 + 1,
            key,
            ..Entry::default()
        });
        self.members.extend(entries).await
    }

    /// Removes a field or member. Returns whether it was there.
    pub(crate) async fn remove(&mut self, member: &Bytes) -> Result<bool> {
        let found = self.find(member).await?;
        let Some(entry) = found.entry else { return Ok(false) };
        if self.kind == Kind::SortedSet {
            let rank = self.rank_of(member, &entry).await?;
            self.sequence.remove(rank).await?;
        } else if self.has_field_expiry() {
            Box::pin(self.set_expiry(member, None)).await?;
        }
        self.members.remove(found.rank).await?;
        self.release(&entry);
        Ok(true)
    }

    async fn insert(&mut self, found: Lookup, key: &Bytes, value: &Bytes) -> Result<()> {
        self.serial = self.serial.wrapping_add(1);
        let what = if self.kind == Kind::Hash { "field" } else { "member" };
        let entry = Entry {
            order: found.hash,
            score: self.serial as u64,
            key: self.parts.keep(what, key)?,
            value: self.parts.keep("value", value)?,
        };
        self.members.insert(found.rank, entry).await
    }
}
