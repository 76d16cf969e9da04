//! Single-replica fast path for puts: a last-writer-wins put that already has its timestamp and whose only replica is
//! this node waits for its commit and nothing else. Its outcomes are the same as those of [`super::put`].

use crate::available::coordinator::lifecycle::OperationProgress;
use crate::available::coordinator::put::check;
use crate::base::time::Hlc;
use crate::model::bucket::{Bucket, Conflict};
use crate::model::causality::{ClientContext, Payload};
use crate::model::command::{self, PutAction, PutContext};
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
pub(crate) struct PutAlone {
    pub origin: Origin,
    /// The clock of the write's timestamp.
    pub stamped: Hlc,
}

impl PutAlone {
    /// Handles the end of the commit, or the deadline.
    pub(crate) fn on(&mut self, event: Event, site: &mut Site) -> OperationProgress {
        let (needed, answered, n) = (1, 0, 1);
        let unknown = |cause| {
            let certainty = Certainty::Unknown;
            Outcome::Failed(Failure { cause, certainty })
        };
        let outcome = match event {
            Event::Wrote(_, _, WriteResult::Done { .. }) => Outcome::Written(Written {
                context: ClientContext::Clock(self.stamped),
                answered: ALONE,
            }),
            Event::Wrote(_, _, WriteResult::DiskFull) => unknown(Cause::DiskFull),
            Event::Wrote(_, _, WriteResult::Failed) => unknown(Cause::NotEnoughReplicas { needed, answered, n }),
            Event::Deadline => unknown(Cause::Deadline { needed, answered, n }),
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
        site.finish(self.origin, outcome);
        OperationProgress::Done
    }
}

/// Prepares a put for this fast path, ready to get its timestamp; `None` if it needs a read first, or is invalid.
#[must_use]
pub(crate) fn plain(command: &command::Put, bucket: &Bucket, site: &Site) -> Option<PutToStamp> {
    let floor = match &command.context {
        PutContext::Blind => Hlc::ZERO,
        PutContext::Seen(ClientContext::Clock(hlc)) => *hlc,
        PutContext::Seen(ClientContext::Dots(_)) | PutContext::ReadFirst => return None,
    };
    let (payload, expires_at) = match &command.action {
        PutAction::Value(value, ttl) => {
            let ttl = ttl.fixed(bucket.ttl_seconds, site.agreed_wall());
            (Payload::Value(value.clone()), ttl.moment())
        }
        PutAction::Delete => (Payload::Tombstone, None),
        PutAction::ClearPartition => return None,
    };
    let is_plain = bucket.conflict == Conflict::Lww && command.request.is_none() && check(command, bucket).is_ok();
    is_plain.then(|| PutToStamp {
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
