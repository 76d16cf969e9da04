//! How the disks of the test cluster answer what their nodes ask of a store.

use torc_core::base::id::{NodeId, Token};
use torc_core::consistent::records;
use torc_core::model::bucket::StorageClass;
use torc_core::model::causality::{Record, codec};
use torc_core::model::storage::{Meta, StoreError, StoreOp, StoreReply};
use torc_core::protocol::effect::Input;

use crate::cluster::Cluster;

impl Cluster {
    /// The disks that slept answer what they were asked.
    pub fn wake(&mut self) {
        self.asleep.clear();
        self.slow_to_load.clear();
        self.slow_to_scan.clear();
        for (id, token, op) in std::mem::take(&mut self.unanswered) {
            let reply = self.store(id, op);
            self.step(id, Input::Stored { token, reply });
        }
        self.deliver();
    }

    /// A disk answers what it was asked so far.
    pub fn sync(&mut self, node: NodeId) {
        for (id, token, op) in Vec::from_iter(self.unanswered.extract_if(.., |asked| asked.0 == node)) {
            let reply = self.store(id, op);
            self.step(id, Input::Stored { token, reply });
        }
    }

    /// A disk makes only its oldest commit of records durable.
    pub fn sync_first(&mut self, node: NodeId) {
        let is_commit = |asked: &(_, _, StoreOp)| asked.0 == node && matches!(asked.2, StoreOp::Commit { .. });
        let at = self.unanswered.iter().position(is_commit).expect("a commit waits");
        let (id, token, op) = self.unanswered.remove(at);
        let reply = self.store(id, op);
        self.step(id, Input::Stored { token, reply });
    }

    /// How many records a stalled disk has been asked to commit.
    pub fn records_unsynced(&self, node: NodeId) -> usize {
        let records = |(asker, _, op): &(NodeId, Token, StoreOp)| match op {
            StoreOp::Commit { writes, .. } if *asker == node => writes.len(),
            _ => 0,
        };
        self.unanswered.iter().map(records).sum()
    }

    pub fn store(&mut self, id: NodeId, op: StoreOp) -> StoreReply {
        let disk = self.disks.get_mut(&id).expect("a disk");
        match op {
            StoreOp::Get { key, .. } if disk.unreadable.contains(&key) => StoreReply::Failed(StoreError::Unreadable),
            StoreOp::Get { key, .. } if disk.is_damaged(&key) => StoreReply::Failed(StoreError::Damaged),
            StoreOp::Get { key, .. } => StoreReply::Record(disk.records.get(&key).cloned()),
            StoreOp::Summarize(ask) => ask.reduce(self.store(id, ask.scan())),
            StoreOp::GetOutline(key) => {
                let class = StorageClass::Disk;
                self.store(id, StoreOp::Get { key, class })
            }
            StoreOp::ScanFronts(ask) => ask.reduce(self.store(id, ask.scan())),
            StoreOp::HashRange(ask) => {
                self.hashed_pages += 1;
                ask.reduce(self.store(id, ask.scan()))
            }
            StoreOp::ScanIntact(range, size) => {
                let mut page = disk.scan(&range, size.records_max, size.bytes_max);
                page.records.retain(|(key, _)| !disk.is_damaged(key));
                StoreReply::Page(page)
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
            StoreOp::MarkLost(keys) => {
                for key in keys {
                    disk.records
                        .insert(key.clone(), Record::plain(codec::LOST.into()).into());
                    disk.damaged.insert(key);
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
