//! Parts: the records of a collection beside its head (the key's main record), namely B+tree nodes and long texts
//! (members, fields or values). A part's number is never reused.

use std::cell::Cell;

use bytes::Bytes;
use torc_txn::Name;
use torc_txn::names::ELEMENT_PREFIX_BYTES;

use crate::collection::entry::Text;
use crate::execution::tx::Tx;
use crate::limits::SHORT_TEXT_BYTES_MAX;
use crate::protocol::error::{Error, Result};

/// Reads and writes the parts of one collection.
pub(crate) struct Parts<'a> {
    pub tx: &'a Tx,
    pub key: &'a [u8],
    /// The id with which the names of the parts begin. It is allocated when the first part is written.
    pub id: Cell<Option<u64>>,
    /// The highest number that a part has had.
    pub last: Cell<u64>,
    /// The last id that a name was made for, and what its names begin with.
    pub prefix: Cell<Option<(u64, [u8; ELEMENT_PREFIX_BYTES])>>,
}

impl Parts<'_> {
    /// The number for a new part.
    pub(crate) fn next_number(&self) -> u64 {
        self.last.set(self.last.get().wrapping_add(1));
        self.last.get()
    }

    /// The name of a part that should exist.
    #[inline]
    pub(crate) fn stored_name(&self, part: u64) -> Result<Name> {
        Ok(self.name(self.id.get().ok_or(Error::DAMAGED)?, part))
    }

    /// See [`Tx::get_now`](torc_txn::Tx::get_now).
    #[inline]
    pub(crate) fn get_now(&self, part: u64, work: usize) -> Option<Option<Bytes>> {
        self.tx.get_now(&self.name_bytes(self.id.get()?, part), work)
    }

    pub(crate) fn put(&self, part: u64, record: Bytes) {
        let id = self.id.get().unwrap_or_else(|| self.tx.new_id(self.key));
        self.id.set(Some(id));
        self.tx.put(self.name(id, part), record);
    }

    /// Reads and deletes a part that the removal of a range has cut off. See
    /// [`Tx::take_trimmed`](torc_txn::Tx::take_trimmed).
    pub(crate) async fn take_trimmed<T>(&self, part: u64, decode: impl FnOnce(&Bytes) -> Option<T>) -> Option<T> {
        self.tx.take_trimmed(self.name(self.id.get()?, part), decode).await
    }

    pub(crate) fn delete(&self, part: u64) {
        if let Some(id) = self.id.get() {
            self.tx.delete(self.name(id, part));
        }
    }

    /// Makes a text for an entry. A long one is written as a part. `what` names it in the error if it is too long.
    pub(crate) fn keep(&self, what: &str, bytes: &Bytes) -> Result<Text> {
        let too_long = |error| Error::of_size(what, error);
        self.tx.check_value(bytes.len()).map_err(too_long)?;
        self.tx.check_share(self.key, bytes.len()).map_err(too_long)?;
        Ok(self.keep_any(bytes))
    }

    /// Like [`Parts::keep`], for bytes that are not a client's value, so that the bucket's limits don't apply.
    pub(crate) fn keep_any(&self, bytes: &Bytes) -> Text {
        let length = bytes.len();
        if length <= SHORT_TEXT_BYTES_MAX {
            return Text::Short(bytes.clone());
        }
        let part = self.next_number();
        // A slice would keep the whole request in memory for as long as the record is cached.
        self.put(part, Bytes::copy_from_slice(bytes));
        Text::Long { part, length }
    }

    /// Deletes the part of a text, if it has one.
    pub(crate) fn release(&self, text: &Text) {
        if let (Text::Long { part, length }, Some(id)) = (text, self.id.get()) {
            self.tx.delete_unread(self.name(id, *part), *length);
        }
    }

    /// The bytes of a text, for brief use: they are not counted against the memory of the command.
    pub(crate) async fn read(&self, text: &Text) -> Result<Bytes> {
        match text {
            Text::Short(bytes) => Ok(bytes.clone()),
            Text::Long { part, length } => {
                let record = self.tx.get(&self.stored_name(*part)?).await;
                record.filter(|bytes| bytes.len() == *length).ok_or(Error::DAMAGED)
            }
        }
    }

    /// The bytes of a text, counted against the memory of the command.
    pub(crate) async fn hold(&self, text: &Text) -> Result<Bytes> {
        self.tx.hold(text.len())?;
        match text {
            Text::Short(bytes) if bytes.is_empty() => Ok(Bytes::new()),
            // A slice would keep its whole node in memory.
            Text::Short(bytes) => Ok(self.tx.copy(bytes)),
            Text::Long { .. } => self.read(text).await,
        }
    }

    pub(crate) async fn is_equal(&self, text: &Text, bytes: &[u8]) -> Result<bool> {
        Ok(match text {
            Text::Short(own) => own == bytes,
            Text::Long { length, .. } => *length == bytes.len() && self.read(text).await? == bytes,
        })
    }

    fn name(&self, id: u64, part: u64) -> Name {
        self.tx.copy(&self.name_bytes(id, part))
    }

    #[inline]
    fn name_bytes(&self, id: u64, part: u64) -> [u8; ELEMENT_PREFIX_BYTES + 8] {
        let prefix = match self.prefix.get() {
            Some((known, prefix)) if known == id => prefix,
            _ => {
                let prefix = self.tx.name_prefix(id);
                self.prefix.set(Some((id, prefix)));
                prefix
            }
        };
        let mut name = [0; _];
        name[..ELEMENT_PREFIX_BYTES].copy_from_slice(&prefix);
        name[ELEMENT_PREFIX_BYTES..].copy_from_slice(&part.to_be_bytes());
        name
    }
}
