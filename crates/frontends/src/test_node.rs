//! A cluster of one node with its store in memory, for the tests of all protocols. The node is of this release, and is
//! driven as the server drives it, with every record in the cache.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use torc_core::base::features;
use torc_core::base::id::{NodeId, RequestId};
use torc_core::base::time::{Now, Time, Wall};
use torc_core::cluster::{Cluster, Member, Snapshot};
use torc_core::consistent::records;
use torc_core::model::bucket::{Bucket, StorageClass};
use torc_core::model::causality::Record;
use torc_core::model::command::{Command, Request};
use torc_core::model::key::RecordKey;
use torc_core::model::outcome::Outcome;
use torc_core::model::storage::{BootState, CachedRecords, ScanPage, StoreOp, StoreReply};
use torc_core::node::Node;
use torc_core::protocol::effect::{Effect, Outbox};

pub(crate) struct TestNode {
    pub core: Node,
    pub records: Records,
    pub now: Now,
    /// How many records the scans of the store have given.
    pub scanned: usize,
    outcomes: BTreeMap<RequestId, Outcome>,
    next_request: u64,
}

#[derive(Default)]
pub(crate) struct Records(BTreeMap<RecordKey, Arc<Record>>);

impl CachedRecords for Records {
    fn at_hand(&mut self, key: &RecordKey, _: StorageClass) -> Option<Option<&Arc<Record>>> {
        Some(self.0.get(key))
    }
}

impl TestNode {
    pub(crate) fn new(seed: u64, partitions: u32, buckets: Vec<Bucket>) -> Self {
        let member = Member {
            features: features::ALL,
            ..Member::named("n1")
        };
        let cluster = Cluster::found(1, partitions, vec![member], buckets);
        let now = Now {
            time: Time(1_000_000),
            wall: Wall(1_700_000_000_000),
        };
        let mut boot = BootState {
            incarnation: 1,
            ..BootState::default()
        };
        boot.change_log(&Snapshot::founding(cluster, NodeId(1), 1).log_of_founder());
        let mut out = Outbox::new();
        let mut node = Self {
            core: Node::new(seed, boot, torc_redis::Redis::default().into(), now, &mut out),
            records: Records::default(),
            now,
            scanned: 0,
            outcomes: BTreeMap::new(),
            next_request: 0,
        };
        node.perform(out);
        node.pass_ms(2_000);
        node
    }

    pub(crate) fn pass_ms(&mut self, ms: u64) {
        for _ in 0..ms.div_ceil(20) {
            self.now.time = self.now.time.plus_ms(20);
            self.now.wall.0 += 20;
            self.tick_if_due();
        }
    }

    /// Runs a command to its end. Time passes only if it takes more than one turn.
    pub(crate) fn run(&mut self, command: Command) -> Outcome {
        let id = self.begin(command);
        self.tick_if_due();
        for _ in 0..1_000 {
            if let Some(outcome) = self.outcomes.remove(&id) {
                return outcome;
            }
            self.pass_ms(20);
        }
        panic!("no outcome within twenty seconds");
    }

    /// Gives the node a command, and does not wait for its outcome.
    pub(crate) fn begin(&mut self, command: Command) -> RequestId {
        self.next_request += 1;
        let id = RequestId(self.next_request);
        let mut out = Outbox::new();
        self.core
            .request(self.now, Request { id, command }, &mut self.records, &mut out);
        self.perform(out);
        id
    }

    pub(crate) fn has_answered(&self, id: RequestId) -> bool {
        self.outcomes.contains_key(&id)
    }

    fn tick_if_due(&mut self) {
        if self.core.next_deadline() <= self.now.time {
            let mut out = Outbox::new();
            self.core.tick(self.now, &mut self.records, &mut out);
            self.perform(out);
        }
    }

    fn perform(&mut self, mut out: Outbox) {
        let mut answers = VecDeque::new();
        loop {
            while let Some(effect) = out.pop() {
                match effect {
                    Effect::Send { .. }
                    | Effect::Reconnect { .. }
                    | Effect::Published(_)
                    | Effect::MessagesMissed
                    | Effect::Presence(_)
                    | Effect::Topology(_)
                    | Effect::Notice(_)
                    | Effect::Ring(_) => {}
                    Effect::Store { token, op } => {
                        let reply = self.store(op);
                        answers.push_back((token, reply));
                    }
                    Effect::Reply { request, outcome } => {
                        self.outcomes.insert(request, outcome);
                    }
                }
            }
            let Some((token, reply)) = answers.pop_front() else {
                return;
            };
            self.core.stored(self.now, token, reply, &mut self.records, &mut out);
            self.core.end_burst(self.now, &mut self.records, &mut out);
        }
    }

    fn store(&mut self, op: StoreOp) -> StoreReply {
        match op {
            StoreOp::Get { key, .. } | StoreOp::GetOutline(key) => {
                StoreReply::Record(self.records.0.get(&key).cloned())
            }
            StoreOp::Summarize(ask) => ask.reduce(self.store(ask.scan())),
            StoreOp::ScanFronts(ask) => ask.reduce(self.store(ask.scan())),
            StoreOp::HashRange(ask) => ask.reduce(self.store(ask.scan())),
            StoreOp::Scan { range, records_max, .. } => {
                let mut page = ScanPage::default();
                for (key, record) in &self.records.0 {
                    let name = key.as_bytes();
                    let past_end = range.end.as_ref().is_some_and(|end| name >= &end[..]);
                    if name < &range.start[..] || past_end || key.bucket() != range.bucket {
                        continue;
                    }
                    if page.records.len() >= records_max as usize {
                        page.next = Some(key.to_bytes());
                        break;
                    }
                    page.records.push((key.clone(), Arc::clone(record)));
                }
                self.scanned += page.records.len();
                StoreReply::Page(page)
            }
            StoreOp::Apply(apply) => self.store(records::commit_of(&apply)),
            StoreOp::Commit { writes, .. } => {
                for write in writes {
                    match write.record {
                        Some(record) => self.records.0.insert(write.key, record),
                        None => self.records.0.remove(&write.key),
                    };
                }
                StoreReply::Done
            }
            StoreOp::PutMeta(_) | StoreOp::ChangeLog(_) => StoreReply::Done,
            StoreOp::ReadLog { .. } => unreachable!("no member lags"),
            StoreOp::Scrub { .. } | StoreOp::Discard(_) | StoreOp::MarkLost(_) | StoreOp::ScanIntact(..) => {
                unreachable!("it is over before a scrub begins")
            }
        }
    }
}
