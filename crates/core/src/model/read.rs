//! Replica read requests: what is asked for, and how long the answer may be.

use crate::base::limits::RECORD_BYTES_EXPECTED;
use crate::base::time::Hlc;
use crate::model::key::RecordKey;
use crate::model::storage::Range;
use crate::model::summary::Detail;

/// What a read asks for.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ReadWant {
    /// These records, if together they have no more than `bytes_max` bytes.
    Records {
        /// Their names.
        keys: Vec<RecordKey>,
        /// Most payload bytes.
        bytes_max: u32,
    },
    /// The first records of a range.
    Range {
        /// The range to read.
        range: Range,
        /// Most records.
        records_max: u32,
        /// Most payload bytes.
        bytes_max: u32,
        /// Records without a clock above this are left out: the asker knows of a delete or a FLUSHDB that hides them.
        above: Hlc,
        /// The answer is to be a summary with this detail.
        summary: Option<Detail>,
    },
}

impl ReadWant {
    /// A read of these records, whose answer may have `RECORD_BYTES_EXPECTED` bytes for each of them on average.
    #[must_use]
    pub fn records(keys: Vec<RecordKey>) -> Self {
        let bytes_max = (keys.len() * RECORD_BYTES_EXPECTED) as u32;
        Self::Records { keys, bytes_max }
    }

    /// Most payload bytes of the answer.
    #[must_use]
    pub fn bytes_max(&self) -> usize {
        match self {
            Self::Records { bytes_max, .. } | Self::Range { bytes_max, .. } => *bytes_max as usize,
        }
    }

    #[must_use]
    pub fn limit(&self) -> AnswerLimit {
        match self {
            Self::Records { .. } => AnswerLimit::Together(self.bytes_max()),
            Self::Range { .. } => AnswerLimit::Each(self.bytes_max()),
        }
    }

    /// Sets the limit on the answer's payload bytes.
    pub fn set_bytes_max(&mut self, bytes: usize) {
        match self {
            Self::Records { bytes_max, .. } | Self::Range { bytes_max, .. } => *bytes_max = bytes as u32,
        }
    }
}

/// The size limit of an answer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum AnswerLimit {
    /// A limit on all records together, for reads that name their records: none may be missing from the answer.
    Together(usize),
    /// A limit on each record, for ranges: the answer ends before a record that is larger.
    Each(usize),
}
