//! How the disks of the test cluster answer what their nodes ask of a store.

use torc_core::base::id::NodeId;
use torc_core::consistent::records;
use torc_core::model::causality::codec;
use torc_core::model::storage::{Meta, StoreError, StoreOp, StoreReply};

use crate::cluster::Cluster;

impl Cluster {
    pub fn store(&mut self, id: NodeId, op: StoreOp) -> StoreReply {
        let disk = self.disks.get_mut(&id).expect("a disk");
        match op {
            StoreOp::Get { key, .. } if disk.unreadable.contains(&key) => StoreReply::Failed(StoreError::Unreadable),
            StoreOp::Get { key, .. } if disk.is_damaged(&key) => StoreReply::Failed(StoreError::Damaged),
            StoreOp::Get { key, .. } => StoreReply::Record(disk.records.get(&key).cloned()),
            StoreOp::Summarize(ask) => ask.reduce(self.store(id, ask.scan())),
            StoreOp::HashRange(ask) => {
                self.hashed_pages += 1;
                ask.reduce(self.store(id, ask.scan()))
            }
            StoreOp::Scan { .. } if !disk.corrupt.is_empty() => StoreReply::Failed(StoreError::Damaged),
            StoreOp::Scan { .. } if !disk.unreadable.is_empty() => StoreReply::Failed(StoreError::Unreadable),
            StoreOp::Scan {
                range,
                direction,
                records_max,
                bytes_max,
                ..
            } => {
                assert_eq!(
                    direction,
                    torc_txn::Direction::Forwards,
                    "only tables are read backwards"
                );
                StoreReply::Page(disk.scan(&range, records_max, bytes_max))
            }
            StoreOp::Commit { .. } | StoreOp::ChangeLog(_) if self.failing.contains(&id) => {
                StoreReply::Failed(StoreError::OutOfService)
            }
            StoreOp::Apply(apply) => self.store(id, records::commit_of(&apply)),
            StoreOp::Commit { writes, .. } => {
                self.commits += 1;
                for write in writes {
                    if let Some(record) = &write.record {
                        let bytes = codec::encode(record).into();
                        assert_eq!(
                            codec::decode(&bytes).as_ref(),
                            Ok(&**record),
                            "nobody can read it again"
                        );
                    }
                    disk.damaged.remove(&write.key);
                    match write.record {
                        Some(record) => disk.records.insert(write.key, record),
                        None => disk.records.remove(&write.key),
                    };
                }
                StoreReply::Done
            }
            StoreOp::ChangeLog(change) => {
                disk.logs.entry(change.group).or_default().change(&change);
                StoreReply::Done
            }
            StoreOp::ReadLog { group, after, upto } => disk.logs[&group].read(after, upto),
            StoreOp::PutMeta(Meta::Peer(node, memory)) => {
                disk.peers.insert(node, memory);
                StoreReply::Done
            }
            StoreOp::PutMeta(Meta::Hole(partition, hole)) => {
                disk.holes.insert((partition, hole.range.bucket), *hole);
                StoreReply::Done
            }
            StoreOp::PutMeta(Meta::ReplicaState(partition, bucket, _)) => {
                disk.holes.remove(&(partition, bucket));
                StoreReply::Done
            }
            StoreOp::PutMeta(_) => StoreReply::Done,
            StoreOp::Scrub { from, bytes_max } => StoreReply::Scrubbed(disk.scrub(&from, bytes_max)),
            StoreOp::Discard(corrupt) => {
                disk.discard(&corrupt);
                StoreReply::Done
            }
        }
    }
}
