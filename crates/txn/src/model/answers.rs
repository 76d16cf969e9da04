//! Deduplication of retries: the stored answer of a job that may write. A repeated call gets this answer, and does not
//! run twice.
//!
//! ```text
//! number of the call | group's time | 0, 1 if it timed out, or 2 if it was redirected | replies
//! ```

use bytes::Bytes;

use crate::model::codec::{Reader, put_number};
use crate::model::job::Replies;
use crate::model::redirect::Redirect;
use crate::model::step::Ending;

/// Identifies a call and all its retries. A caller sends calls in *lanes*: each lane has one call in flight, and one
/// record that stores its last answer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CallId {
    /// One boot of one node.
    pub caller: u64,
    /// One of the caller's lanes.
    pub lane: u32,
    /// Rises with each call of the lane.
    pub number: u64,
}

/// The stored outcome of the last call of a lane.
pub(crate) struct Answer {
    pub number: u64,
    pub time_ms: u64,
    pub kind: AnswerKind,
    pub replies: Replies,
}

/// How the call ended. The discriminants are stored.
#[derive(Clone, Copy)]
pub(crate) enum AnswerKind {
    Done = 0,
    TimedOut = 1,
    Redirected = 2,
}

impl Answer {
    pub(crate) fn ending(self) -> Ending {
        match self.kind {
            AnswerKind::Done => Ending::Answered(self.replies),
            AnswerKind::TimedOut => Ending::TimedOut(self.replies),
            AnswerKind::Redirected => Redirect::from_bytes(&self.replies.0).map_or(Ending::Stale, Ending::Redirected),
        }
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut out = Vec::with_capacity(21 + self.replies.0.len());
        put_number(&mut out, self.number);
        put_number(&mut out, self.time_ms);
        out.push(self.kind as u8);
        out.extend_from_slice(&self.replies.0);
        out.into()
    }

    pub(crate) fn decode(record: &Bytes) -> Option<Self> {
        let mut reader = Reader::new(record);
        Some(Self {
            number: reader.number()?,
            time_ms: reader.number()?,
            kind: *[AnswerKind::Done, AnswerKind::TimedOut, AnswerKind::Redirected].get(usize::from(reader.byte()?))?,
            replies: Replies(reader.rest()),
        })
    }
}
