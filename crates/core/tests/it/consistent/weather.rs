//! Test helpers for consistent buckets: slow disks, lost messages and many buckets.

use torc_core::base::id::{BucketId, NodeId};
use torc_core::cluster;
use torc_core::cluster::ring::Wanted;
use torc_core::model::bucket::Bucket;
use torc_core::protocol::effect::Input;

use super::{STRONG, call_in, reply};
use crate::cluster::Cluster;

const STEP_MS: u64 = 10;

impl Cluster {
    /// Creates buckets until there are so many consistent ones, and uses each.
    pub(super) fn consistent_buckets(&mut self, count: usize) -> Vec<BucketId> {
        let strong = self.ring().catalog().bucket(STRONG).expect("it is there").clone();
        for number in 1..count {
            let mut bucket = Bucket::clone(&strong);
            bucket.name = format!("more{number}").into();
            self.decide(|expected| cluster::Command::Create {
                expected,
                wanted: Wanted::Copies(3),
                bucket,
                replicas: Vec::new(),
            });
        }
        self.run_for_ms(1_000);
        let node = self.names[0];
        let buckets = Vec::from_iter(self.nodes[&node].groups().iter().map(|group| group.bucket));
        for bucket in &buckets {
            reply(self.ask(node, call_in(*bucket, "SET k v"))).expect("all are there");
        }
        buckets
    }

    /// Time passes. The stalled disks finish a sync every so often, and only some messages arrive.
    pub(super) fn endure(&mut self, ms: u64, sync_ms: u64, arrives: impl Fn(NodeId, NodeId) -> bool) {
        for _ in 0..ms / STEP_MS {
            self.stand_still_for_ms(STEP_MS);
            if self.now.time.0 / 1_000 % sync_ms < STEP_MS {
                self.stalled.clone().into_iter().for_each(|node| self.sync(node));
            }
            for _ in 0..4 {
                self.end_turns();
                self.wire.retain(|message| arrives(message.0, message.1));
                self.is_slow = true;
                self.deliver();
                self.is_slow = false;
            }
        }
    }

    /// The same, and all messages arrive.
    pub(super) fn run_with_syncs_of(&mut self, sync_ms: u64, ms: u64) {
        self.endure(ms, sync_ms, |_, _| true);
    }

    fn end_turns(&mut self) {
        for node in self.names.clone() {
            if !self.down.contains(&node) && self.nodes[&node].next_deadline() <= self.now.time {
                self.step(node, Input::Tick);
            }
        }
    }
}
