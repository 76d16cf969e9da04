//! The setup of a run, drawn from its seed before it begins: the cluster, its buckets, how its network, disks and
//! clocks behave, which faults strike, and what the clients do.
//!
//! A new choice takes a new random stream, so that it leaves the other choices of each seed as they are.

pub(crate) mod access;
pub(crate) mod consistent;
mod delayed_writes;
pub mod kinds;
pub(crate) mod merging;
pub mod releases;
pub mod ring_changes;

use torc_core::base::id::BucketId;
use torc_core::base::limits::{BACKLOG_BYTES_MAX, RUNNING_MAX_DEFAULT, SHORT_ANSWER_BYTES_MAX};
use torc_core::model::bucket::{Bucket, Conflict, Durability, StorageClass};
use torc_core::model::causality::ContextLimits;
use torc_core::model::quorum::QuorumSize;

use crate::rng::Rng;
use crate::setup::access::AccessPlan;
use crate::setup::consistent::GroupPlan;
use crate::setup::kinds::RunKind;
use crate::setup::merging::MergingPlan;
use crate::setup::releases::ReleasePlan;
use crate::setup::ring_changes::RingPlan;

/// Runs in which one host restarts in quick succession, in percent.
const RESTARTS_PERCENT: u64 = 8;

/// The numbers of the seed's random streams, one for each choice.
const BURSTS_STREAM: u64 = 88_001;
const WIDE_READS_STREAM: u64 = 88_002;
const CLEARS_STREAM: u64 = 102;
const QUICK_PATHS_STREAM: u64 = 101;
const FAILING_READS_STREAM: u64 = 15;
const READS_FIRST_STREAM: u64 = 72;
const DATA_CENTRES_STREAM: u64 = 18;
const ABANDONED_KEYS_STREAM: u64 = 49;
const REST_STREAM: u64 = 22;
/// The random stream for `short_answer_bytes`: in some runs most records are too long to be sent without a budget.
const BUDGET_STREAM: u64 = 1_616;

/// The kinds of faults that a seed may use.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FaultKind {
    /// A process dies; what its disk had not synced may be lost.
    Crash,
    /// Every process dies at once.
    PowerLoss,
    /// A process is stopped in order and started again.
    CleanStop,
    /// A process is paused for a while (SIGSTOP).
    Pause,
    /// Messages between two nodes are dropped, one way or both, while the connection stays up.
    Cut,
    /// The connection between two nodes breaks and comes back.
    Disconnect,
    /// A wall clock jumps.
    ClockJump,
    /// A process dies and its disk with it.
    Wipe,
    /// A process dies and its disk is replaced by a copy that was made earlier.
    Restore,
    /// A record's checksum does not match any more.
    BitFlip,
    /// The disk says that it synced and has not.
    LyingSync,
    /// A sync fails: the store is out of service until it is restarted.
    FailingSync,
    /// Syncs take long.
    SlowSync,
    /// All messages from and to a host take long, although it is alive.
    SlowPeer,
    /// Some or all reads of a disk fail for a while, with an error that proves no damage.
    FailingReads,
    /// Free space is under the watermark.
    DiskFull,
    /// A node of another cluster answers at a host's address, and acknowledges every write.
    ForeignNode,
}

/// How messages travel.
#[derive(Clone, Debug)]
pub struct NetworkPlan {
    /// How many messages of a thousand are lost.
    pub loss: u64,
    /// How many messages of a thousand are delivered twice or more.
    pub duplicates: u64,
    /// Shortest and usual longest delay, in microseconds.
    pub delay_us: (u64, u64),
    /// How many messages of a thousand take far longer than `delay_us`.
    pub tail: u64,
    /// The longest delay of those late messages, in microseconds.
    pub tail_us_max: u64,
    /// Messages are encoded and decoded on the way.
    pub is_encoded: bool,
}

/// How disks behave.
#[derive(Clone, Debug)]
pub struct DiskPlan {
    /// Shortest and longest sync, in microseconds.
    pub sync_us: (u64, u64),
    /// Longest read, in microseconds; 0: reads are answered at once.
    pub read_us_max: u64,
    /// Buffered commits are synced this often, in microseconds.
    pub interval_us: u64,
    /// Longest pause of the writer between two batches, in microseconds. Reads don't see what waits for it.
    pub queue_us_max: u64,
}

/// What the clients do.
#[derive(Clone, Debug)]
pub struct LoadPlan {
    /// The number of clients.
    pub clients: usize,
    /// The number of keys that clients use in each bucket.
    pub keys: usize,
    /// Longest pause between two operations, in microseconds.
    pub think_us_max: u64,
    /// Clients send their requests at multiples of this many microseconds, so that several often do at one instant.
    pub tick_us: u64,
    /// Puts with a request id, in percent.
    pub request_ids: u64,
    /// Operations that are `strict`, so that only the key's own replicas count for their quorums, in percent.
    pub strict: u64,
    /// Operations that name their own r or w, in percent.
    pub own_quorums: u64,
    /// Puts with a time to live, in percent.
    pub ttl: u64,
    /// Commands of Redis clients that clear their bucket, in percent.
    pub clears: u64,
    /// Puts and deletes of keys with siblings that read first what they replace (Redis SET and DEL), in percent.
    pub reads_first: u64,
}

/// Tombstone GC in a run. It takes minutes, so not every run has it.
#[derive(Clone, Debug)]
pub struct GcPlan {
    /// Every host starts a tombstone GC run this often, in microseconds.
    pub every_us: u64,
    /// How long clients rest while faults go on, in microseconds.
    pub faulty_us: u64,
    /// A host that stops while clients are busy, and stays down for minutes.
    pub away: Option<usize>,
    /// Operators pause hinted handoff.
    pub hints_are_paused: bool,
    /// Every second key is not deleted at the end, so that tombstone GC has live records whose causal contexts it can
    /// shorten.
    pub keys_live_on: bool,
}

/// Everything that a seed decides before its run begins.
#[derive(Clone, Debug)]
pub struct Setup {
    pub seed: u64,
    /// What the run is about, which follows from the seed's range.
    pub kind: RunKind,
    /// The number of founding members, from 1 to 7.
    pub nodes: usize,
    /// Data centres, to which nodes are assigned in turn; often 1.
    pub dcs: usize,
    /// How many consecutive hosts share a machine; mostly 1.
    pub nodes_per_machine: usize,
    pub releases: ReleasePlan,
    /// The stores have no record cached, so nodes decline every quick path that needs one.
    pub declines_quick_paths: bool,
    /// The longest burst, whose inputs share commits and messages, in microseconds. With 0 each message and each reply
    /// of a store is a burst by itself.
    pub burst_us_max: u64,
    /// How many reads of each second ask all near replicas. Simulated clients are few, so this is mostly 0.
    pub wide_reads_per_second: u32,
    /// The number of the ring's partitions.
    pub partitions: u32,
    /// In runs with available buckets, the first keeps siblings, and in the second the last write wins.
    pub buckets: Vec<Bucket>,
    pub network: NetworkPlan,
    pub disk: DiskPlan,
    /// Largest difference of two clocks at the start, in milliseconds.
    pub skew_ms_max: u64,
    /// Fastest drift of a clock, in parts per million.
    pub drift_ppm_max: u64,
    pub load: LoadPlan,
    /// The run has the clients of `workloads::abandoned_keys`, which put a value, delete it and never touch the key
    /// again.
    pub has_abandoned_keys: bool,
    /// Requests that a node runs at a time; fewer than there are clients in some runs.
    pub running_max: usize,
    /// Bytes of other nodes' writes that may wait for a disk.
    pub backlog_bytes_max: usize,
    /// The longest answer that a replica may give to a read that has reserved no memory budget, in bytes.
    pub short_answer_bytes: usize,
    /// The faults that may strike. One that is listed twice is twice as likely.
    pub faults: Vec<FaultKind>,
    /// The host whose disk may be replaced by an older copy.
    pub restored: usize,
    /// If set, all faults strike this host, and it is down only briefly: it restarts in quick succession.
    pub victim: Option<usize>,
    /// Shortest and longest time between two faults, in microseconds.
    pub fault_gap_us: (u64, u64),
    /// The length of the hostile phase, which begins at time 0 and in which clients work and faults strike, in
    /// microseconds.
    pub hostile_us: u64,
    /// How long nothing is touched before the final checks, in microseconds: in some runs long enough for tombstone GC
    /// to run by itself.
    pub rest_us: u64,
    /// Whether and how tombstone GC runs.
    pub tombstone_gc: Option<GcPlan>,
    /// Whether and how the ring changes.
    pub ring: Option<RingPlan>,
    /// The run is about a consistent bucket.
    pub group: Option<GroupPlan>,
    /// The run is about securing a cluster, and its users.
    pub access: Option<AccessPlan>,
    /// The run is about counters and sets that merge.
    pub merging: Option<MergingPlan>,
    /// Anti-entropy is paused while clients work.
    pub pauses_anti_entropy: bool,
    /// The limits of causal contexts. In some runs they are so low that nodes have to drop entries.
    pub contexts: ContextLimits,
}

impl Setup {
    /// Draws the setup of a seed.
    #[must_use]
    pub fn draw(seed: u64) -> Self {
        let mut setup = Self::draw_for_present_release(seed);
        setup.releases = setup.draw_releases();
        setup.draw_first_split();
        setup
    }

    fn draw_for_present_release(seed: u64) -> Self {
        let kind = RunKind::of(seed);
        let mut rng = Rng::new(seed, 1);
        let nodes = rng.pick(&[1, 2, 3, 3, 3, 3, 4, 5, 5, 7]);
        let mut faults = draw_faults(&mut rng);
        // A separate random stream, so that it shifts no other draws.
        let mut overload = Rng::new(seed, 6);
        if !faults.is_empty() && overload.percent(25) {
            faults.push(FaultKind::SlowPeer);
        }
        if !faults.is_empty() && Rng::new(seed, FAILING_READS_STREAM).percent(20) {
            faults.push(FaultKind::FailingReads);
        }
        let has_abandoned_keys = nodes > 1 && !faults.is_empty() && Rng::new(seed, ABANDONED_KEYS_STREAM).percent(30);
        if has_abandoned_keys {
            // These clients are meant to meet a replica that stamps a put and whose messages are then lost.
            faults.extend([FaultKind::Cut, FaultKind::Cut]);
        }
        let mut contexts = Rng::new(seed, 11);
        let mut tombstone_gc = Rng::new(seed, 7);
        let is_about_gc = matches!(
            kind,
            RunKind::TombstoneGc | RunKind::MovesWithGc | RunKind::OvertakenWrites
        );
        let tombstone_gc = (tombstone_gc.percent(15) || is_about_gc).then(|| GcPlan {
            every_us: tombstone_gc.pick(&[2_000_000, 10_000_000]),
            faulty_us: tombstone_gc.between(200, 600) * 1_000_000,
            away: tombstone_gc.percent(40).then(|| tombstone_gc.index(nodes)),
            hints_are_paused: tombstone_gc.percent(60),
            keys_live_on: contexts.percent(60),
        });
        let contexts = draw_contexts(&mut contexts, tombstone_gc.is_some());
        let mut clears = Rng::new(seed, CLEARS_STREAM);
        let is_calm = faults.is_empty();
        let network = draw_network(&mut rng, is_calm);
        let victim = rng.percent(35).then(|| rng.index(nodes));
        let hostile_us = rng.between(10, 60) * 1_000_000;
        let mut setup = Self {
            seed,
            kind,
            nodes,
            dcs: draw_data_centres(seed, nodes),
            nodes_per_machine: if kind == RunKind::SharedMachines { 2 } else { 1 },
            releases: ReleasePlan::PRESENT,
            declines_quick_paths: Rng::new(seed, QUICK_PATHS_STREAM).percent(15),
            burst_us_max: Rng::new(seed, BURSTS_STREAM).pick(&[0, 200, 2_000]),
            wide_reads_per_second: Rng::new(seed, WIDE_READS_STREAM).pick(&[0, 0, 2, 100]),
            partitions: rng.pick(&[1, 4, 16]),
            buckets: vec![
                draw_bucket(1, "default", Conflict::Siblings, &mut rng),
                draw_bucket(2, "redis", Conflict::Lww, &mut rng),
            ],
            network,
            disk: DiskPlan {
                sync_us: rng.pick(&[(50, 300), (200, 2_000), (1_000, 20_000)]),
                read_us_max: rng.pick(&[0, 100, 3_000]),
                interval_us: rng.pick(&[20_000, 100_000, 2_000_000]),
                queue_us_max: 0,
            },
            skew_ms_max: if is_calm { 0 } else { rng.pick(&[0, 0, 5, 200, 4_000]) },
            drift_ppm_max: rng.pick(&[0, 0, 50, 500]),
            load: LoadPlan {
                clients: rng.between(2, 6) as usize,
                keys: rng.between(1, 5) as usize,
                think_us_max: rng.pick(&[20_000, 200_000, 1_000_000]),
                tick_us: rng.pick(&[1, 1_000, 20_000, 50_000]),
                // Request ids are remembered for only ten minutes, and runs with tombstone GC last longer.
                request_ids: rng.pick(&[0, 20, 60]) * u64::from(tombstone_gc.is_none()),
                strict: rng.pick(&[0, 40, 100]),
                own_quorums: rng.pick(&[0, 0, 30]),
                ttl: rng.pick(&[0, 0, 25]),
                clears: clears.pick(&[0, 0, 2, 8]),
                reads_first: Rng::new(seed, READS_FIRST_STREAM).pick(&[0, 0, 0, 20, 60]),
            },
            has_abandoned_keys,
            backlog_bytes_max: BACKLOG_BYTES_MAX,
            running_max: overload.pick(&[RUNNING_MAX_DEFAULT, RUNNING_MAX_DEFAULT, 4, 2, 1]),
            short_answer_bytes: Rng::new(seed, BUDGET_STREAM).pick(&[SHORT_ANSWER_BYTES_MAX, 0]),
            fault_gap_us: if victim.is_some() {
                rng.pick(&[
                    (20_000, 200_000),
                    (50_000, 600_000),
                    (300_000, 1_200_000),
                    (200_000, 4_000_000),
                ])
            } else {
                rng.pick(&[(50_000, 1_000_000), (200_000, 4_000_000), (2_000_000, 10_000_000)])
            },
            restored: rng.index(nodes),
            victim,
            faults,
            hostile_us,
            rest_us: Rng::new(seed, REST_STREAM).pick(&[60, 60, 300, 1_200]) * 1_000_000,
            tombstone_gc,
            ring: None,
            group: None,
            access: None,
            merging: None,
            pauses_anti_entropy: false,
            contexts,
        };
        if kind.is_about_access() {
            setup.make_access();
            return setup;
        }
        if kind == RunKind::Merging {
            setup.make_merging();
            return setup;
        }
        if kind.is_consistent() {
            setup.make_consistent();
            setup.favour_giving_up();
            return setup;
        }
        if Rng::new(seed, 8).percent(RESTARTS_PERCENT) {
            setup.restart_quickly();
        }
        if setup.load.clears > 0 && !is_calm && clears.percent(50) {
            setup.forget_clocks();
        }
        setup.change_ring();
        setup.favour_giving_up();
        setup.delay_writes();
        setup
    }

    /// Clocks differ by as much as still counts as healthy, and restarts make all nodes forget the others' clocks again
    /// and again. So a clear must learn from the records themselves which timestamps came before it.
    fn forget_clocks(&mut self) {
        self.skew_ms_max = 8_000;
        self.faults = vec![
            FaultKind::PowerLoss,
            FaultKind::PowerLoss,
            FaultKind::Crash,
            FaultKind::Disconnect,
        ];
        self.victim = None;
        self.fault_gap_us = (500_000, 4_000_000);
        self.load.clears = 8;
        self.load.think_us_max = 200_000;
    }

    /// One busy host restarts again and again, in less time than its messages may take: what was meant for an earlier
    /// boot arrives while a later one waits for something like it.
    fn restart_quickly(&mut self) {
        self.victim.get_or_insert(0);
        self.fault_gap_us = (20_000, 200_000);
        self.faults = vec![FaultKind::Crash];
        self.network.delay_us = (200, 20_000);
        self.network.tail = 150;
        self.network.tail_us_max = 3_000_000;
        self.load.think_us_max = 20_000;
    }

    /// Nothing goes wrong in this run, not even a message.
    #[must_use]
    pub(crate) fn is_calm(&self) -> bool {
        self.faults.is_empty() && self.network.loss == 0 && self.network.tail == 0
    }
}

fn draw_data_centres(seed: u64, nodes: usize) -> usize {
    let mut rng = Rng::new(seed, DATA_CENTRES_STREAM);
    if rng.percent(15) {
        rng.pick(&[2, 2, 3]).min(nodes)
    } else {
        1
    }
}

/// Draws the limits of causal contexts. Each crash of a node may leave another entry in a context; in some runs the
/// limits are so low that a few entries reach them.
fn draw_contexts(rng: &mut Rng, folds: bool) -> ContextLimits {
    let usual = ContextLimits::default();
    let is_pruned = rng.percent(30);
    ContextLimits {
        entries_max: if is_pruned {
            rng.pick(&[2, 3, 5])
        } else {
            usual.entries_max
        },
        spare: if is_pruned { 1 } else { usual.spare },
        timed_from: rng.pick(&[0, 2, usual.timed_from]),
        folded_from: if folds { rng.pick(&[0, 1, 3]) } else { usual.folded_from },
    }
}

fn draw_faults(rng: &mut Rng) -> Vec<FaultKind> {
    use FaultKind as F;
    let network = [F::Cut, F::Disconnect, F::Pause];
    let process = [F::Crash, F::CleanStop, F::PowerLoss];
    let damage = [F::Wipe, F::Restore, F::BitFlip];
    let disk = [F::LyingSync, F::FailingSync, F::SlowSync, F::DiskFull];
    let odd = [F::ClockJump, F::ForeignNode];
    let mut faults = Vec::new();
    if rng.percent(12) {
        return faults;
    }
    for (group, percent) in [
        (&network[..], 60),
        (&process[..], 70),
        (&damage[..], 30),
        (&disk[..], 30),
        (&odd[..], 20),
    ] {
        if rng.percent(percent) {
            faults.extend(group.iter().filter(|_fault| rng.percent(75)));
        }
    }
    faults
}

pub(crate) fn draw_network(rng: &mut Rng, is_calm: bool) -> NetworkPlan {
    let is_clean = is_calm || rng.percent(25);
    NetworkPlan {
        loss: if is_clean { 0 } else { rng.pick(&[0, 5, 30, 100]) },
        duplicates: if is_calm { 0 } else { rng.pick(&[0, 20, 200]) },
        delay_us: rng.pick(&[(10, 100), (50, 1_000), (200, 20_000), (5_000, 40_000)]),
        tail: if is_clean { 0 } else { rng.pick(&[0, 10, 50, 150]) },
        tail_us_max: rng.pick(&[200_000, 3_000_000, 15_000_000, 150_000_000]),
        is_encoded: rng.percent(30),
    }
}

fn draw_bucket(id: u32, name: &str, conflict: Conflict, rng: &mut Rng) -> Bucket {
    let n = rng.pick(&[1_u8, 2, 3, 3, 3, 3, 5]);
    let is_buffered = rng.percent(20);
    let is_memory = rng.percent(8);
    Bucket {
        n,
        r: draw_quorum(rng),
        w: draw_quorum(rng),
        durability: if is_buffered {
            Durability::Buffered
        } else {
            Durability::Synced
        },
        storage: if is_memory {
            StorageClass::Memory
        } else {
            StorageClass::Disk
        },
        ..Bucket::available(BucketId(id), name, conflict)
    }
}

fn draw_quorum(rng: &mut Rng) -> QuorumSize {
    rng.pick(&[
        QuorumSize::Quorum,
        QuorumSize::Quorum,
        QuorumSize::Quorum,
        QuorumSize::One,
        QuorumSize::All,
    ])
}
