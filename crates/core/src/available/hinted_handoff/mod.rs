//! Hinted handoff: a *fallback*, a node that is no replica of the key, stores writes (*hints*) for replicas that could
//! not take them, and delivers them later.
//! ```text
//! write ──merge, durable──▶ stored ──replica is up: send──▶ durable there and at w replicas, unchanged ──▶ deleted
//!                             ▲── no answer, too few replicas, or a newer write was merged ──┘
//! ```
//! Hints are in no Merkle tree or listing, and are never evicted: a node at its limit refuses new ones. A hint that has
//! waited too long is deleted once w other replicas hold it, and anti-entropy repairs its replica.

mod delivery;
mod places;
mod stamp;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use smallvec::SmallVec;

use crate::available::full_disk;
use crate::base::id::{Epoch, NodeId, OpId, Place, Token};
use crate::base::limits::{HINT_AGE_MS_MAX, HINTS_BYTES_MAX};
use crate::base::mutants::{Mutant, active};
use crate::base::random::Random;
use crate::base::time::{Time, Wall};
use crate::model::bucket::StorageClass;
use crate::model::causality::{Dot, Record, Timestamp};
use crate::model::key::RecordKey;
use crate::model::storage::{HintMemory, Meta, StoreOp};
use crate::protocol::message::{Message, Refusal, WriteRecords, WriteReply, WriteResult};
use crate::site::Site;
use crate::site::background::Runs;
use crate::site::backlog::{Account, Charge, JOB_BYTES};
use crate::site::event::Event;

/// Most records in the first delivery to a replica, and in the first after a failure. Small, since the replica may
/// refuse them all.
const PROBE_RECORDS_MAX: usize = 64;
/// Most records in any other delivery: the replica's thread merges so many in about a millisecond.
const BATCH_RECORDS_MAX: usize = 250;
/// A replica is sent several deliveries at once, a *wave*, which share its sync: at most this many, since each is of
/// one partition.
const WAVE_BATCHES_MAX: usize = 16;
/// No delivery is added to a wave that has this many records.
const WAVE_RECORDS_MAX: usize = 1_000;
/// No delivery is added to a wave that has this many bytes.
const WAVE_BYTES_MAX: u64 = 1 << 20;
/// Most payload bytes in one delivery.
const BATCH_BYTES_MAX: usize = 256 << 10;
/// After this long an answer counts as lost, in milliseconds.
const ANSWER_MS: u64 = 5_000;
/// How soon a replica that did not take its hints is tried again, in milliseconds.
const RETRY_MS: u64 = 1_000;
/// How often a *run*, a full pass that an operator has asked for, tries each hint: the replica may be down, or an
/// answer lost, for a moment.
const RUN_TRIES: u8 = 3;
/// Most hints of a replica examined in one step: each costs a lookup of its record's replicas.
const CHECKED_MAX: usize = 1_000;
/// How soon a replica's next hints are examined if none of the last `CHECKED_MAX` could be sent, in milliseconds.
const CHECK_NEXT_MS: u64 = 20;
/// How soon a replica's hints are examined again if none at all could be sent, in milliseconds; at once, if a peer has
/// come up.
const REST_MS: u64 = 30_000;
/// The interval between checks for hints that have waited too long, in milliseconds.
const CHECK_MS: u64 = 10_000;
/// Hinted handoff has its own random generator, so that it does not perturb other random choices.
const SEED: u64 = 0x6869_6e74_7300_0001;
/// The weight of a hint beside its name and record, in bytes.
const OVERHEAD_BYTES: usize = 96;

/// Limits on the hints that a node stores.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct HintLimits {
    /// Most bytes of all hints together.
    pub bytes_max: u64,
    /// How long a hint waits for a replica that is away, in milliseconds, before it may be deleted once w other
    /// replicas hold it.
    pub age_ms_max: u64,
}

impl Default for HintLimits {
    fn default() -> Self {
        Self {
            bytes_max: HINTS_BYTES_MAX as u64,
            age_ms_max: HINT_AGE_MS_MAX,
        }
    }
}

/// One record for one replica.
#[derive(Debug)]
struct Hint {
    record: Arc<Record>,
    /// The durable state of the hint; `None` until there is one.
    durable: Option<Arc<Record>>,
    /// It was on the disk when this node started.
    is_old: bool,
    since: Wall,
    /// Replicas that have said that they hold `record` durably, and under which epoch (version in the ring) of its
    /// partition.
    confirmed: (Epoch, SmallVec<NodeId, 3>),
    /// Tries left in the current run; 0 if the hint was stored after the run began.
    tries_left: u8,
}

/// A write that waits for its hints to become durable.
#[derive(Debug)]
struct Keeping {
    asker: NodeId,
    op: Option<OpId>,
    attempt: u16,
    replica: NodeId,
    records: Vec<(RecordKey, Arc<Record>)>,
    /// The greatest stored timestamp that beats one of those sent.
    winner: Option<Timestamp>,
    /// Charges the records to the backlog until the store answers.
    _charge: Charge,
}

/// A batch of one replica's hints in flight.
#[derive(Debug)]
struct Delivery {
    replica: NodeId,
    epoch: Epoch,
    sent_at: Time,
    records: Vec<(RecordKey, Arc<Record>)>,
    /// Bytes sent, to all who were asked.
    bytes: u64,
    /// Who was asked and has not answered.
    waiting: SmallVec<NodeId, 3>,
    /// Some recipient did not take it.
    failed: bool,
}

/// One replica's hints, summarized for operators.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct HintsFor {
    pub replica: NodeId,
    pub records: u64,
    /// When the oldest was taken.
    pub oldest: Wall,
}

#[derive(Debug)]
pub struct Hints {
    /// The hints, by the replica that they are for.
    kept: BTreeMap<NodeId, BTreeMap<RecordKey, Hint>>,
    /// The last dot that this node issued for a put that it coordinated as a fallback, by key; at most
    /// [`stamp::STAMPED_MAX`].
    stamped: BTreeMap<RecordKey, Dot>,
    bytes: usize,
    delivered: u64,
    /// Writes in flight to the store, each under the token of its last hint.
    keeping: BTreeMap<Token, Keeping>,
    deliveries: BTreeMap<OpId, Delivery>,
    /// Replicas that took their last delivery.
    taking: BTreeSet<NodeId>,
    /// When each replica may be sent hints again.
    due: BTreeMap<NodeId, Time>,
    /// Where the last delivery to each replica ended: those that come after are sent first, so that none holds up the
    /// others.
    sent_up_to: BTreeMap<NodeId, RecordKey>,
    /// Removals on their way to the store: until they are durable, a restart brings those hints back.
    forgetting: BTreeMap<Token, (NodeId, RecordKey)>,
    limits: HintLimits,
    started: Time,
    /// When hints of each partition and bucket were last in flight to a replica.
    sent_at: BTreeMap<Place, Time>,
    /// Replicas with hints that need not wait for them: they have been down too long, or don't replicate the key.
    given_up: BTreeSet<NodeId>,
    /// When `given_up` is next computed.
    check_at: Time,
    op: u64,
    runs: Runs,
    /// Hints that the current run has neither delivered nor tried often enough.
    of_run: usize,
    /// Hints looked at, by replica, since something was sent or all were looked at.
    checked: BTreeMap<NodeId, usize>,
    /// Replicas to which none of their hints can be sent for now: their other replicas are away.
    resting: BTreeSet<NodeId>,
    /// The peers that were up when a replica was last added to `resting`.
    up_then: BTreeSet<NodeId>,
}

impl Hints {
    /// Loads the hints found on disk.
    #[must_use]
    pub fn new(stored: Vec<HintMemory>, seed: u64, started: Time) -> Self {
        let mut hints = Self {
            kept: BTreeMap::new(),
            stamped: BTreeMap::new(),
            bytes: 0,
            delivered: 0,
            keeping: BTreeMap::new(),
            deliveries: BTreeMap::new(),
            taking: BTreeSet::new(),
            due: BTreeMap::new(),
            sent_up_to: BTreeMap::new(),
            forgetting: BTreeMap::new(),
            limits: HintLimits::default(),
            started,
            sent_at: BTreeMap::new(),
            given_up: BTreeSet::new(),
            check_at: Time(0),
            op: Random::new(seed ^ SEED).next_u64(),
            runs: Runs::default(),
            of_run: 0,
            checked: BTreeMap::new(),
            resting: BTreeSet::new(),
            up_then: BTreeSet::new(),
        };
        for HintMemory {
            replica,
            key,
            record,
            since,
        } in stored
        {
            hints.bytes += weight(&key, &record);
            let durable = Some(Arc::clone(&record));
            let hint = Hint {
                record,
                durable,
                is_old: true,
                since,
                confirmed: Default::default(),
                tries_left: 0,
            };
            hints.kept.entry(replica).or_default().insert(key, hint);
        }
        hints
    }

    pub fn limit(&mut self, limits: HintLimits) {
        self.limits = limits;
    }

    #[must_use]
    pub fn limits(&self) -> HintLimits {
        self.limits
    }

    /// True while an operator's run is in progress.
    #[must_use]
    pub fn is_run_going(&self) -> bool {
        self.runs.is_going()
    }

    /// Hints that are not yet durably deleted.
    #[must_use]
    pub fn pending(&self) -> u64 {
        let kept: usize = self.kept.values().map(BTreeMap::len).sum();
        (kept + self.forgetting.len()) as u64
    }

    /// Writes on their way to the store.
    #[must_use]
    pub fn in_flight(&self) -> usize {
        self.keeping.len() + self.forgetting.len()
    }

    /// The bytes of all hints, overhead included.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.bytes as u64
    }

    /// The hints delivered since the node started.
    #[must_use]
    pub fn delivered(&self) -> u64 {
        self.delivered
    }

    /// A summary for each replica.
    pub fn replicas(&self) -> impl Iterator<Item = HintsFor> + '_ {
        self.kept.iter().map(|(&replica, of_replica)| HintsFor {
            replica,
            records: of_replica.len() as u64,
            oldest: of_replica.values().map(|hint| hint.since).min().unwrap_or(Wall(0)),
        })
    }

    /// The durable state of every hint.
    pub fn iter(&self) -> impl Iterator<Item = (NodeId, &RecordKey, &Arc<Record>)> {
        self.kept.iter().flat_map(|(&replica, of_replica)| {
            let durable = of_replica
                .iter()
                .filter_map(|(key, hint)| Some((key, hint.durable.as_ref()?)));
            durable.map(move |(key, record)| (replica, key, record))
        })
    }

    /// Stores hints for a replica that the coordinator could not reach, and answers once they are durable.
    pub fn keep(&mut self, asker: NodeId, replica: NodeId, write: WriteRecords, site: &mut Site) {
        let WriteRecords {
            op,
            attempt,
            records,
            space,
            ..
        } = write;
        let bytes: usize = records.iter().map(|(key, record)| weight(key, record)).sum();
        let result = if site.out_of_service {
            Some(WriteResult::Failed)
        } else if full_disk::refuses_write(space, site) {
            Some(WriteResult::DiskFull)
        } else if (self.bytes + bytes) as u64 > self.limits.bytes_max {
            site.stats.hints_refused += 1;
            Some(WriteResult::Failed)
        } else {
            None
        };
        if let Some(result) = result {
            answer(asker, op, attempt, result, site);
            return;
        }
        if site.backlog.is_full(Account::Merged) && !active(Mutant::HintsUnbounded) {
            site.stats.merges_refused += 1;
            return site.refuse(asker, op, attempt, Refusal::Busy);
        }
        let mut charge = site.backlog.charge(Account::Merged, JOB_BYTES);
        let mut last = None;
        let mut winner: Option<Timestamp> = None;
        let mut kept = Vec::with_capacity(records.len());
        for (key, record) in records {
            let sent = record.as_lww().map(|lww| lww.last_write());
            let Some((record, since)) = self.merge(replica, &key, &record, site) else {
                continue;
            };
            if let (Some(sent), Some(stands)) = (sent, record.as_lww().map(|lww| lww.last_write()))
                && stands > sent
            {
                winner = winner.max(Some(stands));
            }
            charge.add(weight(&key, &record));
            kept.push((key.clone(), Arc::clone(&record)));
            last = Some(store(replica, key, record, since, site));
        }
        let Some(token) = last else {
            answer(asker, op, attempt, WriteResult::Failed, site);
            return;
        };
        site.stats.hints_kept += kept.len() as u64;
        let keeping = Keeping {
            asker,
            op,
            attempt,
            replica,
            records: kept,
            winner,
            _charge: charge,
        };
        self.keeping.insert(token, keeping);
    }

    /// Merges a record into the hint for this replica and key. Returns the result and its time; `None` if they can't be
    /// merged.
    fn merge(
        &mut self,
        replica: NodeId,
        key: &RecordKey,
        record: &Arc<Record>,
        site: &mut Site,
    ) -> Option<(Arc<Record>, Wall)> {
        let place = site.routing.place_of(key);
        if !self.has_for(place, site) {
            site.begin_keeping(place);
        }
        let record = &Arc::new(record.detached());
        let now = site.now.wall;
        let of_replica = self.kept.entry(replica).or_default();
        let Some(hint) = of_replica.get_mut(key) else {
            let hint = Hint {
                record: Arc::clone(record),
                durable: None,
                is_old: false,
                since: now,
                confirmed: Default::default(),
                tries_left: 0,
            };
            self.bytes += weight(key, record);
            of_replica.insert(key.clone(), hint);
            return Some((Arc::clone(record), now));
        };
        let before = weight(key, &hint.record);
        Arc::make_mut(&mut hint.record).merge(record).ok()?;
        hint.confirmed.1.clear();
        self.bytes = self.bytes + weight(key, &hint.record) - before;
        Some((Arc::clone(&hint.record), hint.since))
    }

    /// Handles the end of a metadata write, successful or not; true if it was a hint's.
    pub(crate) fn on_stored(&mut self, token: Token, done: bool, site: &mut Site) -> bool {
        if self.forgetting.remove(&token).is_some() {
            return true;
        }
        let Some(keeping) = self.keeping.remove(&token) else {
            return false;
        };
        if done {
            // Metadata writes become durable in order: once the last one is, all are.
            for (key, record) in keeping.records {
                if let Some(hint) = self
                    .kept
                    .get_mut(&keeping.replica)
                    .and_then(|of_replica| of_replica.get_mut(&key))
                {
                    hint.durable = Some(record);
                }
            }
            self.check_soon(keeping.replica, site.now.time);
        }
        let result = if done {
            WriteResult::Done { winner: keeping.winner }
        } else {
            if keeping.asker == site.id {
                site.on_commit_failed();
            }
            WriteResult::Failed
        };
        answer(keeping.asker, keeping.op, keeping.attempt, result, site);
        true
    }

    /// The durable hints for these keys, whichever replicas they are for.
    #[must_use]
    pub fn read(&self, keys: &[RecordKey]) -> Vec<(RecordKey, Arc<Record>)> {
        let mut found: Vec<(RecordKey, Arc<Record>)> = Vec::new();
        for key in keys {
            let kept = self.kept_of(key).filter_map(|hint| hint.durable.as_ref());
            found.extend(merged(kept).map(|record| (key.clone(), record)));
        }
        found.sort_unstable_by(|a, b| a.0.cmp(&b.0));
        found
    }

    /// The hints for one key, one for each replica.
    fn kept_of(&self, key: &RecordKey) -> impl Iterator<Item = &Hint> {
        self.kept.values().filter_map(|of_replica| of_replica.get(key))
    }
}

/// Merges several hints for one key.
fn merged<'a>(records: impl Iterator<Item = &'a Arc<Record>>) -> Option<Arc<Record>> {
    let mut merged: Option<Arc<Record>> = None;
    for record in records {
        match &mut merged {
            None => merged = Some(Arc::clone(record)),
            Some(mine) if mine == record => {}
            Some(mine) => {
                // All records of a bucket are of one kind, so the merge can't fail.
                let _ = Arc::make_mut(mine).merge(record);
            }
        }
    }
    merged
}

fn store(replica: NodeId, key: RecordKey, record: Arc<Record>, since: Wall, site: &mut Site) -> Token {
    let memory = HintMemory {
        replica,
        key,
        record,
        since,
    };
    site.save_high_water_mark_before_commit([StorageClass::Disk]);
    site.ask_store(StoreOp::PutMeta(Meta::Hint(Box::new(memory))))
}

fn weight(key: &RecordKey, record: &Record) -> usize {
    key.as_bytes().len() + record.weight() + OVERHEAD_BYTES
}

fn answer(to: NodeId, op: Option<OpId>, attempt: u16, result: WriteResult, site: &mut Site) {
    let Some(op) = op else { return };
    if to == site.id {
        site.notify(op, Event::Wrote(to, attempt, result));
    } else {
        site.send(&[to], Message::WriteReply(WriteReply { op, attempt, result }));
    }
}
