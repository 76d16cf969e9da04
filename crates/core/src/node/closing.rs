//! A node's part in closing an available bucket: it refuses new writes, and tells who asks what it may still write.
//! [`Closing`](crate::orders::Closing) judges the answers.

use std::collections::BTreeMap;

use crate::base::id::{BucketId, NodeId};
use crate::base::mutants::{Mutant, active};
use crate::model::command::Command;
use crate::node::Node;
use crate::protocol::closing::{ClosingMessage, WriteState};
use crate::protocol::message::Message;

#[derive(Debug)]
pub(super) struct WritePoll {
    number: u64,
    answers: BTreeMap<NodeId, WriteState>,
}

impl Node {
    /// True if the command would write to a read-only bucket. The items of a batch are judged when they begin.
    #[inline]
    pub(super) fn is_fenced(&self, command: &Command) -> bool {
        let bucket = || self.site.catalog.bucket(command.bucket()?);
        command.changes_keys() && bucket().is_some_and(|bucket| bucket.fence.is_closed())
    }

    pub(super) fn poll_writes(&mut self, bucket: BucketId) {
        let catalog = &self.site.catalog;
        (self.write_polls).retain(|id, _| catalog.bucket(*id).is_some_and(|bucket| bucket.fence.is_closed()));
        let poll = self.site.random.next_u64();
        let answers = BTreeMap::from([(self.site.id, self.write_state(bucket))]);
        self.write_polls.insert(bucket, WritePoll { number: poll, answers });
        let peers = Vec::from_iter(self.site.peers.up());
        let state = None;
        self.site
            .send(&peers, Message::Closing(ClosingMessage { bucket, poll, state }));
    }

    pub(super) fn on_closing_message(&mut self, from: NodeId, message: ClosingMessage) {
        let Some(state) = message.state else {
            let state = Some(self.write_state(message.bucket));
            return self
                .site
                .send(&[from], Message::Closing(ClosingMessage { state, ..message }));
        };
        if let Some(poll) = self.write_polls.get_mut(&message.bucket)
            && poll.number == message.poll
        {
            poll.answers.insert(from, state);
        }
    }

    /// A member's answer to the last poll of this bucket.
    pub(crate) fn polled_writes(&self, bucket: BucketId, node: NodeId) -> Option<WriteState> {
        self.write_polls.get(&bucket)?.answers.get(&node).copied()
    }

    fn write_state(&self, bucket: BucketId) -> WriteState {
        let is_writing = self
            .operations
            .all()
            .any(|operation| operation.written_bucket() == Some(bucket));
        WriteState {
            fence: self.site.catalog.bucket(bucket).map_or(0, |bucket| bucket.fence.0),
            is_writing: is_writing && !active(Mutant::ClosedWhileWriting),
            has_hints: self.hints.has_of(bucket) && !active(Mutant::ClosedWithHints),
        }
    }
}
