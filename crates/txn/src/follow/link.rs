//! How a [`Follower`](super::Follower) reaches the two clusters. The command line does that over HTTP, and the
//! simulator through its nodes.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::model::codec::{decode, encode};
use crate::model::feed::calls::{self as feed, Refusal};
use crate::model::follow::calls::{Call, Denial};
use crate::model::job::Job;
use crate::model::write_fence::WriteFence;

/// Which cluster, and which bucket's name in it. A conversion has the same on both sides.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    Source,
    Target,
}

/// A request to a node. Each may be repeated. `Call` answers the job's replies, and the others a [`Found`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Step {
    Find,
    /// Creates the hidden copy, unless the name has one.
    Create(NewCopy),
    Publish(Publication),
    /// Drops this copy, if it is still hidden.
    Discard(u32),
    /// Opens a bucket that has replaced an available one, once no node reads that any more.
    EndConversion,
    /// Runs a job of the feed or of a follower.
    Call {
        cluster: u64,
        bucket: u32,
        job: Bytes,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewCopy {
    /// The bucket that must have the name now.
    pub named: Option<u32>,
    /// The source's [`Found::settings`].
    pub settings: Bytes,
    /// How many groups the source has.
    pub groups: u16,
    /// The source's revision.
    pub revision: u64,
    pub is_conversion: bool,
}

/// Gives a hidden copy its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Publication {
    pub copy: u32,
    /// The bucket that must have the name now.
    pub replaced: Option<u32>,
    /// The replaced bucket stays, as a retired one. Otherwise it is dropped.
    pub keeps_replaced: bool,
    /// An available bucket must still have the fence under which it was copied.
    pub fence: WriteFence,
}

/// The buckets of one name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Found {
    pub cluster: u64,
    /// The bucket that clients reach.
    pub named: Option<u32>,
    /// The named bucket's settings, as a backup has them.
    pub settings: Bytes,
    pub fence: WriteFence,
    /// The hidden bucket that is being filled.
    pub copy: Option<u32>,
}

/// What a follower tells its user.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    /// So many more keys of the first copy are stored, of about `keys`.
    Copied { added: u64, keys: u64 },
    /// The copy has all that its source had acknowledged so long ago.
    Current { behind_ms: u64 },
    /// The source lacks changes that the standby needs, so a new copy is made. The standby serves meanwhile.
    CopiesAgain,
    /// An unfinished switch was aborted, and the source is open.
    Aborted,
}

pub trait Link {
    type Error;

    /// Repeats a step until it is answered, or fails. A step that has failed may still take effect.
    fn ask(&mut self, side: Side, step: &Step) -> Result<Bytes, Self::Error>;

    /// A monotonic clock.
    fn now_ms(&self) -> u64;

    fn sleep(&mut self, ms: u64);

    fn random(&mut self) -> u64;

    fn report(&mut self, event: Event);

    /// True once the user has asked the command to end.
    fn is_cancelled(&self) -> bool;
}

/// Why a follower has not reached its goal.
#[derive(Debug, PartialEq, Eq)]
pub enum Stop<E> {
    Link(E),
    Denied(Denial),
    /// The source has refused to be read.
    Refused(Refusal),
    /// The bucket of this side does not exist, or has been replaced.
    Missing(Side),
    /// Source and target are one bucket.
    SameBucket,
    /// The source is a standby, where the bucket that it follows was to be named.
    Reversed,
    /// The source has records of which no replica has a good copy.
    SourceHasLoss,
    /// The source was retired for another copy, so it gets no more writes.
    SourceRetired,
    Cancelled,
    /// A switch has failed for this reason, and could not be taken back. The source may be retired.
    Undecided(Box<Self>),
}

impl<E> From<Denial> for Stop<E> {
    fn from(denial: Denial) -> Self {
        Self::Denied(denial)
    }
}

impl<E> From<Refusal> for Stop<E> {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl Step {
    /// What the audit log calls the step; `None` for those that a standby takes several times a second.
    pub fn audited_as(&self) -> Option<&'static str> {
        let job = match self {
            Self::Find => return Some("find"),
            Self::Create(_) => return Some("create a copy"),
            Self::Publish(_) => return Some("publish a copy"),
            Self::Discard(_) => return Some("drop a copy"),
            Self::EndConversion => return Some("end a conversion"),
            Self::Call { job, .. } => Job::from_bytes(job.clone())?,
        };
        match Call::of(&job) {
            None => matches!(feed::Call::of(&job), Some(feed::Call::Page(_))).then_some("read a page"),
            Some(Call::Status | Call::Apply(_)) => None,
            Some(Call::Claim { .. }) => Some("follow"),
            Some(Call::Begin { .. }) => Some("begin a switch"),
            Some(Call::Abort { .. }) => Some("abort a switch"),
            Some(Call::Open { .. } | Call::Detach { .. } | Call::Reopen(_)) => Some("open"),
            Some(Call::Force) => Some("open by force"),
            Some(Call::Retire(_) | Call::GiveWay { .. }) => Some("retire"),
        }
    }

    pub fn call(cluster: u64, bucket: u32, job: &Job) -> Self {
        let job = job.as_bytes().clone();
        Self::Call { cluster, bucket, job }
    }

    pub fn encode(&self) -> Bytes {
        encode(self)
    }

    pub fn decode(bytes: &[u8]) -> Option<Self> {
        decode(bytes)
    }
}

impl Found {
    pub fn encode(&self) -> Bytes {
        encode(self)
    }

    pub fn decode(bytes: &[u8]) -> Option<Self> {
        decode(bytes)
    }
}
