//! Writes whose only replica is this node: a plain put or an `HSET`, computed on records that the store has in memory.
//! Such a write needs no read, quorum or message, and waits only for its commit. Its outcomes are the same as those of
//! [`super::put`] and [`super::update`].

use bytes::Bytes;

use crate::available::coordinator::lifecycle::OperationProgress;
use crate::available::coordinator::put_checks::check;
use crate::base::id::OpId;
use crate::base::time::Hlc;
use crate::model::bucket::Bucket;
use crate::model::causality::{ClientContext, Payload};
use crate::model::command::{self, PutAction, PutContext};
use crate::model::keyspace::UpdateReply;
use crate::model::outcome::{Answered, Cause, Certainty, Failure, Outcome, Written};
use crate::protocol::message::WriteResult;
use crate::site::Site;
use crate::site::change::{PutKind, PutToStamp};
use crate::site::event::Event;
use crate::site::local::Origin;

/// The quorum of a key with one replica.
pub(crate) const ALONE: Answered = Answered {
    answered: 1,
    n: 1,
    sloppy: false,
};

#[derive(Debug)]
pub(crate) struct WriteAlone {
    pub origin: Origin,
    pub done: Done,
}

/// What the write has done, which its client learns once that is durable.
#[derive(Debug)]
pub(crate) enum Done {
    /// A put, with the clock of its timestamp.
    Put(Hlc),
    Update(Box<Updated>),
}

#[derive(Debug)]
pub(crate) struct Updated {
    pub reply: UpdateReply,
    /// The name of the key's lock, and the id under which the update has taken it.
    pub group: Bytes,
    pub op: OpId,
}

impl WriteAlone {
    /// Handles the end of the commit, or the deadline.
    pub(crate) fn on(&mut self, event: Event, site: &mut Site) -> OperationProgress {
        let (needed, answered, n) = (1, 0, 1);
        let cause = match event {
            Event::Wrote(_, _, WriteResult::Done { .. }) => None,
            Event::Wrote(_, _, WriteResult::DiskFull) => Some(Cause::DiskFull),
            Event::Wrote(_, _, WriteResult::Failed) => Some(Cause::NotEnoughReplicas { needed, answered, n }),
            Event::Deadline => Some(Cause::Deadline { needed, answered, n }),
            Event::Read(..)
            | Event::Changed(_)
            | Event::Forwarded(..)
            | Event::Refused(..)
            | Event::PeerDown(_)
            | Event::LockGranted
            | Event::Coalesced(_)
            | Event::Check
            | Event::Child(..) => return OperationProgress::Continue,
        };
        if let Done::Update(updated) = &self.done {
            site.unlock(&updated.group, updated.op);
        }
        let outcome = match (cause, &mut self.done) {
            (Some(cause), _) => Outcome::Failed(Failure {
                cause,
                certainty: Certainty::Unknown,
            }),
            (None, Done::Put(stamped)) => Outcome::Written(Written {
                context: ClientContext::Clock(*stamped),
                answered: ALONE,
            }),
            (None, Done::Update(updated)) => {
                Outcome::Updated(std::mem::replace(&mut updated.reply, UpdateReply::Done), ALONE)
            }
        };
        site.finish(self.origin, outcome);
        OperationProgress::Done
    }
}

/// Prepares a [plain](super::put::is_plain) put of a last-writer-wins bucket for its timestamp; `None` if it is
/// invalid.
#[must_use]
pub(crate) fn to_stamp(command: &command::Put, bucket: &Bucket, site: &Site) -> Option<PutToStamp> {
    check(command, bucket).ok()?;
    let floor = match &command.context {
        PutContext::Seen(ClientContext::Clock(hlc)) => *hlc,
        PutContext::Blind | PutContext::Seen(ClientContext::Dots(_)) | PutContext::ReadFirst => Hlc::ZERO,
    };
    let (payload, expires_at) = match &command.action {
        PutAction::Value(value, ttl) => {
            let ttl = ttl.fixed(bucket.ttl_seconds, site.agreed_wall());
            (Payload::Value(value.clone()), ttl.moment())
        }
        PutAction::Delete | PutAction::ClearPartition => (Payload::Tombstone, None),
    };
    Some(PutToStamp {
        base: None,
        payload,
        expires_at,
        kind: PutKind::Lww {
            floor,
            is_head: command.target.sort.is_empty(),
            looked_up: None,
        },
        request: None,
    })
}
