//! What a follower asks of a copy and of its source. Any call may be repeated, or arrive late.
//!
//! ```text
//! job:  length | the call, by postcard | the writes of a batch
//! ```

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::model::codec::{decode, encode, put_bytes};
use crate::model::follow::state::{Progress, SourceId, Status, Switch};
use crate::model::job::{FOLLOW_LANGUAGE, Job, JobWriter, Replies};
use crate::model::limits::NUMBER_MAX;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Call {
    /// Changes nothing.
    Status,
    /// Makes `session` the one that may change the copy, if `previous` is that now. A new bucket begins at `start`.
    Claim {
        source: SourceId,
        previous: u64,
        session: u64,
        start: Progress,
    },
    Apply(Batch),
    /// Records a pending switch in the copy.
    Begin {
        session: u64,
        switch: Switch,
    },
    /// Makes the copy of a pending switch take writes. It must have all of its retired source.
    Open {
        session: u64,
        id: u64,
    },
    /// Makes sure that this switch never opens the copy.
    Abort {
        id: u64,
    },
    /// Opens a standby or a retired bucket, whatever the other one does.
    Force,
    /// Opens a copy that is only made once, and leaves its source open.
    Detach {
        session: u64,
    },
    /// Makes a source refuse reads and writes.
    Retire(Switch),
    /// Opens a source again. Its copy must have committed the abort of this switch.
    Reopen(Switch),
    /// Retires a bucket, so that a new copy of `source` may replace it. The bucket must be empty, or a standby of that
    /// source, or retired by the switch that has opened it. A trial only checks that.
    GiveWay {
        source: SourceId,
        opened_by: Option<u64>,
        is_trial: bool,
    },
}

/// Records of the source: a page, whole transactions, or a part of a large one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Batch {
    pub(crate) session: u64,
    /// Counts the session's batches from 1.
    pub(crate) number: u64,
    /// All keys are deleted first.
    pub(crate) flushes: bool,
    /// The first slot of each of the source's groups, with a time that the group has reached by now.
    pub(crate) clocks: Vec<(u16, u64)>,
    /// The progress after the batch; `None` if its transaction continues in the next one.
    pub(crate) progress: Option<Progress>,
    /// `Some` if the copy is then as its source was at a mark.
    pub(crate) mark: Option<ReachedMark>,
    /// As [`put_write`](crate::feed::put_write) encodes them.
    #[serde(skip)]
    pub(crate) writes: Bytes,
}

/// What a copy takes over of its source's root.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ReachedMark {
    /// How long ago the mark was asked for.
    pub age_ms: u64,
    /// For how long the source still holds expiry back.
    pub expiry_held_ms: u64,
    pub guarantees: u8,
}

/// Why a call was not done.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Denial {
    /// The same call may succeed at once: the bucket has applied a staged part first, or could not read a record.
    Again,
    /// Another command has claimed the copy.
    Fenced,
    /// The bucket has keys of its own, or follows another source.
    InUse,
    /// The source is not open, or has aborted this switch.
    NotOpen,
    /// The copy lacks records of its source.
    Incomplete,
    /// The switch has been decided otherwise.
    Decided,
    /// A rescue may have taken the copy, or some of its groups, back in time.
    Rescued,
    /// The copy was split, and its source has a stray.
    Split,
    DiskFull,
    /// The call or a record has an unknown form.
    Malformed,
}

impl Call {
    pub fn job(&self) -> Job {
        let mut writer = JobWriter::new(FOLLOW_LANGUAGE);
        if *self != Self::Status {
            writer.set_may_write();
        }
        put_bytes(writer.out(), &encode(self));
        if let Self::Apply(batch) = self {
            writer.out().extend_from_slice(&batch.writes);
        }
        writer.finish()
    }

    /// `None` unless the job is a well-formed call.
    pub fn of(job: &Job) -> Option<Self> {
        let mut body = (job.language() == FOLLOW_LANGUAGE).then(|| job.body())?;
        let mut call: Self = decode(body.slice()?)?;
        let progress = match &mut call {
            Self::Apply(batch) => {
                batch.writes = body.rest();
                batch.progress.as_ref()
            }
            Self::Claim { start, .. } => Some(&*start),
            _ => None,
        };
        let is_bounded = progress.is_none_or(|progress| progress.revision < NUMBER_MAX);
        (is_bounded && body.is_empty() && job.may_write() == (call != Self::Status)).then_some(call)
    }
}

impl Status {
    /// Reads the replies to any [`Call`].
    pub fn of(replies: &Replies) -> Result<Self, Denial> {
        decode(&replies.0).unwrap_or(Err(Denial::Malformed))
    }
}
