//! Deduplication of retries: the stored answer of a job that may write. A repeated call gets this answer, and does not
//! run twice.
//!
//! ```text
//! number of the call | group's time | 1 if it timed out, else 0 | replies
//! ```

use bytes::Bytes;

use crate::codec::{Reader, put_number};
use crate::job::Replies;
use crate::step::Ending;

/// Names a call and all its repeats. A lane has one call at a time, and one record for the last answer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CallId {
    /// One boot of one node.
    pub caller: u64,
    /// One of the caller's lanes.
    pub lane: u32,
    /// Rises with each call of the lane.
    pub number: u64,
}

pub(crate) struct Answer {
    pub number: u64,
    pub time_ms: u64,
    pub is_timed_out: bool,
    pub replies: Replies,
}

impl Answer {
    pub(crate) fn ending(self) -> Ending {
        if self.is_timed_out {
            Ending::TimedOut(self.replies)
        } else {
            Ending::Answered(self.replies)
        }
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut out = Vec::with_capacity(21 + self.replies.0.len());
        put_number(&mut out, self.number);
        put_number(&mut out, self.time_ms);
        out.push(self.is_timed_out.into());
        out.extend_from_slice(&self.replies.0);
        out.into()
    }

    pub(crate) fn decode(record: &Bytes) -> Option<Self> {
        let mut reader = Reader::new(record);
        Some(Self {
            number: reader.number()?,
            time_ms: reader.number()?,
            is_timed_out: reader.byte()? != 0,
            replies: Replies(reader.rest()),
        })
    }
}
