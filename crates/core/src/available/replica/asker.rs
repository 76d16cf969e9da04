//! The reply address of a request to the local replica.

use crate::base::id::{Epoch, NodeId, OpId};
use crate::protocol::message::{Attempt, Message, ReadAnswer, ReadReply, Refusal};
use crate::site::Site;
use crate::site::event::Event;

/// Who asked the replica for something.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Asker {
    /// This node or another.
    pub node: NodeId,
    pub op: OpId,
    /// Which of the operation's reads or writes.
    pub attempt: u16,
    /// The partition's epoch (its version in the ring) when the request was planned.
    pub epoch: Epoch,
}

impl Asker {
    /// An operation of `node`.
    #[must_use]
    pub(crate) fn new(node: NodeId, Attempt { op, number, epoch }: Attempt) -> Self {
        Self {
            node,
            op,
            attempt: number,
            epoch,
        }
    }

    pub(crate) fn answer(self, answer: ReadAnswer, site: &mut Site) {
        let Self { node, op, attempt, .. } = self;
        if node == site.id {
            site.notify(op, Event::Read(node, attempt, answer));
        } else {
            site.send(&[node], Message::ReadReply(ReadReply { op, attempt, answer }));
        }
    }

    /// Refuses without effect and asks for a new plan: usually one of the two nodes has seen a ring change that the
    /// other has not.
    pub(crate) fn refuse(self, site: &mut Site) {
        self.refuse_as(Refusal::WrongEpoch, site);
    }

    /// Refuses without effect, for this reason.
    pub(crate) fn refuse_as(self, reason: Refusal, site: &mut Site) {
        let Self { node, op, attempt, .. } = self;
        if node == site.id {
            site.notify(op, Event::Refused(node, attempt, reason));
        } else {
            site.refuse(node, Some(op), attempt, reason);
        }
    }
}
