//! Collects the puts of a turn for the other replicas, so that each peer gets one message instead of one for each put.

use smallvec::SmallVec;

use crate::base::id::NodeId;
use crate::protocol::message::{BATCH_WRITES_MAX, BatchedWrite};
use crate::site::backlog::bytes_of;

/// A message with several writes has at most about this many bytes of records.
const BATCH_BYTES_MAX: usize = 256 << 10;

#[derive(Debug, Default)]
pub(crate) struct WriteBatches {
    /// For each peer its messages; the last one may grow.
    peers: Vec<(NodeId, Vec<Outgoing>)>,
}

#[derive(Debug, Default)]
struct Outgoing {
    writes: Vec<BatchedWrite>,
    bytes: usize,
}

impl WriteBatches {
    pub(crate) fn add(&mut self, to: NodeId, write: BatchedWrite) {
        let known = self.peers.iter().position(|(peer, _)| *peer == to);
        let at = known.unwrap_or_else(|| {
            self.peers.push((to, Vec::new()));
            self.peers.len() - 1
        });
        let messages = &mut self.peers[at].1;
        let bytes = bytes_of(&write.key, Some(&write.record));
        let is_full = |last: &Outgoing| last.writes.len() >= BATCH_WRITES_MAX || last.bytes + bytes > BATCH_BYTES_MAX;
        if messages.last().is_none_or(is_full) {
            messages.push(Outgoing::default());
        }
        let last = messages.last_mut().expect("one was just added");
        last.bytes += bytes;
        last.writes.push(write);
    }

    /// Each message with its receivers. Peers that get the same writes share a message, which is then encoded once.
    pub(crate) fn into_messages(self) -> Vec<(SmallVec<[NodeId; 3]>, Vec<BatchedWrite>)> {
        let mut shared: Vec<(SmallVec<[NodeId; 3]>, Vec<Outgoing>)> = Vec::new();
        let ops_of = |messages: &[Outgoing]| Vec::from_iter(messages.iter().flat_map(|it| &it.writes).map(|it| it.op));
        let mut ops_of_shared = Vec::new();
        for (peer, messages) in self.peers {
            let ops = ops_of(&messages);
            match ops_of_shared.iter().position(|known| *known == ops) {
                Some(at) => shared[at].0.push(peer),
                None => {
                    ops_of_shared.push(ops);
                    shared.push((SmallVec::from_slice(&[peer]), messages));
                }
            }
        }
        let each = |(to, messages): (SmallVec<_>, Vec<Outgoing>)| {
            messages.into_iter().map(move |message| (to.clone(), message.writes))
        };
        shared.into_iter().flat_map(each).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::base::id::{BucketId, Epoch, OpId};
    use crate::model::causality::Record;
    use crate::model::key::RecordKey;
    use crate::model::storage::Space;

    /// The receivers and the operations of each message, if each write goes to its peers with a value of its length.
    fn messages(writes: impl IntoIterator<Item = (&'static [u32], usize)>) -> Vec<(Vec<u32>, Vec<u64>)> {
        let mut batches = WriteBatches::default();
        for (op, (peers, bytes)) in (0..).zip(writes) {
            let write = BatchedWrite {
                op: OpId(op),
                epoch: Epoch(1),
                space: Space::Needed,
                key: RecordKey::new(BucketId(2), op, b"k", b""),
                record: Arc::new(Record::plain(vec![0; bytes].into())),
            };
            peers.iter().for_each(|peer| batches.add(NodeId(*peer), write.clone()));
        }
        let numbers = |(to, writes): (SmallVec<[NodeId; 3]>, Vec<BatchedWrite>)| {
            (
                to.iter().map(|node| node.0).collect(),
                writes.iter().map(|write| write.op.0).collect(),
            )
        };
        batches.into_messages().into_iter().map(numbers).collect()
    }

    #[test]
    fn each_peer_gets_its_own_writes_and_peers_with_the_same_share_a_message() {
        let found = messages([(&[1, 2, 3][..], 1), (&[3, 4], 1), (&[2, 1], 1)]);
        assert_eq!(
            found,
            [(vec![1, 2], vec![0, 2]), (vec![3], vec![0, 1]), (vec![4], vec![1])]
        );
    }

    #[test]
    fn a_message_is_bounded_in_writes_and_in_bytes_and_a_long_record_travels_alone() {
        let counts = |found: Vec<(Vec<u32>, Vec<u64>)>| Vec::from_iter(found.iter().map(|(_, ops)| ops.len()));
        let many = messages(vec![(&[1][..], 1); BATCH_WRITES_MAX + 1]);
        assert_eq!(counts(many), [BATCH_WRITES_MAX, 1]);
        let long = messages([1, 1, BATCH_BYTES_MAX, 1].map(|bytes| (&[1][..], bytes)));
        assert_eq!(counts(long), [2, 1, 1]);
    }
}
