//! The payload of the change feed's records of a bucket's writes. An *entry* has the writes of one command, transaction
//! or script. A record has the entries of one job, or a part of them, and is named by the revision of its last one.
//!
//! ```text
//! payload:  entry … | 0 | the root after the job, in its last record
//! entry:    revision | generation | write … | 0 | flags
//! write:    length | name | 0 for a deletion, else 1 + length | value
//! ```

use bytes::Bytes;

use crate::model::codec::{Reader, put_bytes, put_number};
use crate::model::feed::records::Record;
use crate::model::names::{self, Owner};
use crate::model::page::Write;

/// Flag: the next record has more writes of this entry.
pub(crate) const CONTINUES: u8 = 1;
/// Flag: the entry has deleted all keys of earlier generations.
pub(crate) const FLUSHES: u8 = 2;

pub(crate) struct Entry {
    pub revision: u64,
    pub generation: u16,
    pub writes: Vec<Write>,
    pub flags: u8,
}

pub(crate) struct Payload {
    pub entries: Vec<Entry>,
    /// Empty if the job has another record.
    pub root: Bytes,
}

impl Payload {
    pub(crate) fn decode(payload: &Bytes) -> Option<Self> {
        let mut reader = Reader::new(payload);
        let mut entries = Vec::new();
        while let revision @ 1.. = reader.counter()? {
            let generation = reader.number()?.try_into().ok()?;
            let mut writes = Vec::new();
            while *reader.left().first()? != 0 {
                writes.push(take_write(&mut reader)?);
            }
            let flags = reader.byte().and(reader.byte())?;
            entries.push(Entry {
                revision,
                generation,
                writes,
                flags,
            });
        }
        let root = reader.rest();
        Some(Self { entries, root })
    }
}

/// The slots of a split bucket that a feed record has written.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Written {
    /// One for each write that has a slot.
    pub slots: Vec<u16>,
    /// The record has flushed the bucket, or changed a record that all groups share.
    pub is_everywhere: bool,
}

impl Record {
    /// `None` if the payload is damaged.
    pub fn written(&self) -> Option<Written> {
        let mut written = Written::default();
        for entry in Payload::decode(&self.payload)?.entries {
            written.is_everywhere |= entry.flags & FLUSHES != 0;
            for (name, _) in &entry.writes {
                match names::owner_of(name) {
                    Owner::Slot(slot) => written.slots.push(slot),
                    Owner::Everywhere => written.is_everywhere = true,
                    Owner::Group => {}
                }
            }
        }
        Some(written)
    }
}

/// Sets the flag `CONTINUES` in a payload that has one entry.
pub(crate) fn continued(payload: &Bytes) -> Option<Bytes> {
    let root_bytes = Payload::decode(payload)?.root.len();
    let mut changed = payload.to_vec();
    *changed.get_mut(payload.len().checked_sub(root_bytes + 2)?)? |= CONTINUES;
    Some(changed.into())
}

#[inline]
pub fn put_write(out: &mut Vec<u8>, name: &[u8], value: Option<&[u8]>) {
    put_bytes(out, name);
    put_number(out, value.map_or(0, |value| value.len() as u64 + 1));
    out.extend_from_slice(value.unwrap_or_default());
}

/// Reads what [`put_write`] wrote.
pub fn take_write(reader: &mut Reader<'_>) -> Option<Write> {
    let name = reader.bytes()?;
    Some(match reader.number()?.checked_sub(1) {
        Some(length) => (name, Some(reader.take(length.try_into().ok()?)?)),
        None => (name, None),
    })
}

/// Decodes a sequence of writes. `None` if it is malformed.
pub fn writes_in(bytes: &Bytes) -> Option<Vec<Write>> {
    let mut reader = Reader::new(bytes);
    std::iter::from_fn(|| (!reader.is_empty()).then(|| take_write(&mut reader))).collect()
}
