//! Cleanup tasks: stored reminders for the expiry sweep to delete records that no key uses any more. Deleting a large
//! key only writes a cleanup task, so it takes constant time.

use bytes::Bytes;

use crate::model::codec::{Reader, put_number};
use crate::model::names;
use crate::model::page::Range;
use crate::model::root::GENERATIONS;

/// Points to orphaned records: those under an id, or those of a whole generation. It is stored as `generation | id, or
/// 0 for the whole generation | name to continue from`.
pub(crate) struct CleanupTask {
    pub generation: u16,
    pub id: Option<u64>,
    pub from: Bytes,
}

/// The cleanup task of a trim, stored as `0 | id | number`. The cleanup task of a deleted key begins with a generation,
/// which is never 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Trim {
    /// The id under which the trimmed records are stored. Their key may have been deleted or renamed.
    pub id: u64,
    /// Chosen by the language, to tell the trims of one id apart.
    pub number: u64,
}

impl CleanupTask {
    pub(crate) fn new(generation: u16, id: Option<u64>) -> Self {
        Self {
            generation,
            id,
            from: Bytes::new(),
        }
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut out = Vec::new();
        put_number(&mut out, self.generation.into());
        put_number(&mut out, self.id.unwrap_or(0));
        out.extend_from_slice(&self.from);
        out.into()
    }

    pub(crate) fn decode(record: &Bytes) -> Option<Self> {
        let mut reader = Reader::new(record);
        Some(Self {
            generation: reader.number().filter(|number| (1..=GENERATIONS).contains(number))? as u16,
            id: Some(reader.number()?).filter(|&id| id != 0),
            from: reader.rest(),
        })
    }

    pub(crate) fn rest(&self, records_max: u32) -> Range {
        match self.id {
            Some(id) => rest_under(&names::element(self.generation, id, &[]), &self.from, records_max),
            None => rest_under(&self.generation.to_be_bytes(), &self.from, records_max),
        }
    }
}

pub(crate) fn rest_under(prefix: &[u8], from: &Bytes, records_max: u32) -> Range {
    let start = names::start_of(prefix).max(from.clone());
    Range::forwards(start, names::end_of(prefix), records_max)
}

impl Trim {
    pub(crate) fn decode(record: &Bytes) -> Option<Self> {
        let mut reader = Reader::new(record);
        reader.byte().filter(|first| *first == 0)?;
        let (id, number) = reader.number().zip(reader.number())?;
        Some(Self { id, number })
    }

    pub(crate) fn encode(self) -> Bytes {
        let mut out = vec![0];
        put_number(&mut out, self.id);
        put_number(&mut out, self.number);
        out.into()
    }
}
