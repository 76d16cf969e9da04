//! Many point reads in one message, and a replica's answer: its *copies* of the records, in their stored forms. Nodes
//! send these until the upgrade from release 0.4.0 is final.
//!
//! ```text
//! copies:  (length LEB128, copy)*, in the order of the reads; the list may end early
//! copy:    nothing, if the replica can't answer at once; else
//!          | the clock of the partition's last FLUSHDB u64 LE | the stored form; nothing for an absent record |
//! ```

use bytes::Bytes;
use torc_txn::codec::{put_number, take_slice};

use crate::base::id::{Epoch, OpId};
use crate::base::time::Hlc;
use crate::model::causality::{Record, codec};
use crate::model::key::RecordKey;

/// The most reads in one batch.
pub const BATCH_READS_MAX: usize = 128;
/// The longest stored form in a copy. A reply reserves no memory, so longer records are read one by one.
pub const COPY_BYTES_MAX: usize = 2 << 10;

const CLOCK_BYTES: usize = size_of::<u64>();

#[derive(Clone, PartialEq, Debug)]
pub struct ReadBatch {
    /// Echoed in the reply.
    pub op: OpId,
    /// Each record, after the epoch of its partition when the read was planned.
    pub reads: Vec<(Epoch, RecordKey)>,
}

#[derive(Clone, PartialEq, Debug)]
pub struct ReadBatchReply {
    pub op: OpId,
    pub copies: Copies,
}

/// A list of copies within the limits of a batch.
#[derive(Clone, PartialEq, Debug)]
pub struct Copies(Bytes);

/// Builds [`Copies`]. The caller adds at most [`BATCH_READS_MAX`].
#[derive(Debug, Default)]
pub struct CopiesBuilder(Vec<u8>);

/// What a replica holds of one record.
#[derive(Clone, PartialEq, Debug)]
pub struct RecordCopy(Bytes);

impl Copies {
    /// Checks a list from a peer. Its stored forms are checked when they are decoded.
    pub(super) fn checked(list: Bytes) -> Option<Self> {
        let mut rest = &list[..];
        let mut count = 0;
        while !rest.is_empty() {
            let length = take_slice(&mut rest)?.len();
            count += 1;
            if count > BATCH_READS_MAX || (1..CLOCK_BYTES).contains(&length) || length > CLOCK_BYTES + COPY_BYTES_MAX {
                return None;
            }
        }
        Some(Self(list))
    }

    pub(super) fn to_bytes(&self) -> Bytes {
        self.0.clone()
    }

    /// The bytes of each copy; `None` for one that the replica could not give.
    pub fn iter(&self) -> impl Iterator<Item = Option<&[u8]>> {
        let mut rest = &self.0[..];
        std::iter::from_fn(move || take_slice(&mut rest)).map(|copy| Some(copy).filter(|copy| !copy.is_empty()))
    }

    /// Keeps a copy that [`Self::iter`] has given.
    pub(crate) fn keep(&self, copy: &[u8]) -> RecordCopy {
        RecordCopy(self.0.slice_ref(copy))
    }
}

impl CopiesBuilder {
    /// Adds a copy; `stored` is empty for an absent record. `None` if it is too long, and was not added.
    pub fn push(&mut self, cleared_at: Hlc, stored: &[u8]) -> Option<()> {
        (stored.len() <= COPY_BYTES_MAX).then(|| {
            put_number(&mut self.0, (CLOCK_BYTES + stored.len()) as u64);
            self.0.extend_from_slice(&cleared_at.0.to_le_bytes());
            self.0.extend_from_slice(stored);
        })
    }

    /// Says that the replica can't answer the next read at once.
    pub fn push_unknown(&mut self) {
        self.0.push(0);
    }

    #[must_use]
    pub fn finish(self) -> Copies {
        Copies(self.0.into())
    }
}

impl RecordCopy {
    /// The clock of the last FLUSHDB, and the record. `None` if the copy can't be decoded.
    pub(crate) fn decode(&self) -> Option<(Hlc, Option<Record>)> {
        let (clock, stored) = self.0.split_first_chunk()?;
        let record = match stored {
            [] => None,
            _ => Some(codec::read_copying(stored)?),
        };
        Some((Hlc(u64::from_le_bytes(*clock)), record))
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_list_beyond_the_limits_of_a_batch_is_refused() {
        let is_taken = |list: Vec<u8>| Copies::checked(list.into()).is_some();
        assert!(is_taken(vec![0; BATCH_READS_MAX]) && !is_taken(vec![0; BATCH_READS_MAX + 1]));
        for (bytes, expected) in [
            (7, false),
            (8, true),
            (8 + COPY_BYTES_MAX, true),
            (9 + COPY_BYTES_MAX, false),
        ] {
            let mut list = Vec::new();
            torc_txn::codec::put_bytes(&mut list, &vec![0; bytes]);
            assert_eq!(is_taken(list), expected, "{bytes}");
        }
        assert_eq!(CopiesBuilder::default().push(Hlc::ZERO, &[0; COPY_BYTES_MAX + 1]), None);
    }

    proptest! {
        #[test]
        fn any_list_is_refused_or_holds_no_record_with_a_wrong_checksum(list in vec(0_u8..16, 0..40)) {
            for copies in Copies::checked(list.into()).iter() {
                for copy in copies.iter().flatten() {
                    prop_assert_eq!(copies.keep(copy).decode().is_some(), copy.len() == CLOCK_BYTES);
                }
            }
        }
    }
}
