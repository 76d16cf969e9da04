//! Writes whose only replica is this node: a plain put or a simple update, computed on records that the store has in
//! memory. Such a write needs no read, quorum or message, and waits only for its commit. Its outcomes are the same as
//! those of [`super::put`] and [`super::update`].

use bytes::Bytes;

use crate::available::coordinator::lifecycle::OperationProgress;
use crate::available::coordinator::put_checks::check;
use crate::base::id::OpId;
use crate::base::time::Hlc;
use crate::model::bucket::Bucket;
use crate::model::causality::{ClientContext, Payload};
use crate::model::command::{self, PutAction, PutContext};
use crate::model::keyspace::Update;
use crate::model::outcome::{Answered, Cause, Certainty, Failure, Outcome};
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

/// Writes that are in one commit, and whose deadlines are in one slot of the timer queue.
#[derive(Debug)]
pub(crate) struct WritesAlone {
    pub op: OpId,
    /// What each client learns once the commit is durable.
    pub outcomes: Vec<(Origin, Outcome)>,
    /// The names of the locks that its updates have taken.
    pub groups: Vec<Bytes>,
}

impl WritesAlone {
    pub(crate) fn new(op: OpId, capacity: usize) -> Self {
        Self {
            op,
            outcomes: Vec::with_capacity(capacity),
            groups: Vec::new(),
        }
    }

    /// Handles the end of the commit, or the deadline.
    pub(crate) fn on(&mut self, event: Event, site: &mut Site) -> OperationProgress {
        let needed = 1;
        let answered = 0;
        let n = 1;
        let cause = match event {
            Event::Wrote(_, _, WriteResult::Done { .. }) => None,
            Event::Wrote(..) => Some(Cause::NotEnoughReplicas { needed, answered, n }),
            Event::Deadline => Some(Cause::Deadline { needed, answered, n }),
            Event::Read(..)
            | Event::Changed(_)
            | Event::Forwarded(..)
            | Event::Refused(..)
            | Event::PeerDown(_)
            | Event::NotModified(..)
            | Event::LockGranted
            | Event::Coalesced(_)
            | Event::Check
            | Event::Child(..) => return OperationProgress::Continue,
        };
        self.groups.iter().for_each(|group| site.unlock(group, self.op));
        if let Some(cause) = cause {
            let certainty = Certainty::Unknown;
            let failed = Outcome::Failed(Failure { cause, certainty });
            self.outcomes
                .iter_mut()
                .for_each(|(_, outcome)| *outcome = failed.clone());
        }
        site.finish_all(std::mem::take(&mut self.outcomes));
        OperationProgress::Done
    }
}

/// True for the updates that can run this way: those that always write, and read only the records that they name.
#[must_use]
pub(crate) fn takes(update: &Update) -> bool {
    let adds_fields = matches!(
        update,
        Update::HashSet(_) | Update::HashSetEach(_) | Update::SetAdd(_) | Update::SetAddEach(_)
    );
    adds_fields || update.is_increment()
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
