//! Backpressure scenarios: clients write more than a disk takes, with values that grow. The memory checker runs after
//! every event. Bounds and values are a hundredth of real ones.

use bytes::Bytes;
use torc_core::base::id::{BucketId, RequestId};
use torc_core::base::limits::RAFT_APPEND_BYTES_MAX;
use torc_core::cluster::ring::placement_hash;
use torc_core::consistent::Budget;
use torc_core::model::bucket::{Bucket, Conflict};
use torc_core::model::causality::Value;
use torc_core::model::command::{Call, Command, Options, Put, PutAction, PutContext, Target, Ttl};
use torc_core::model::key::RecordKey;
use torc_core::model::outcome::{Cause, Certainty, Outcome};
use torc_core::model::quorum::QuorumSize::{self, All, One, Quorum};
use torc_core::protocol::work::Work;
use torc_redis::{Job, RedisJob, RedisReplies, Reply};

use crate::checkers::memory::{self, Bounds};
use crate::scenarios::fixture::{BUCKET, Fixture};
use crate::world::disk::SyncMode;

const BACKLOG_BYTES: usize = 128 << 10;
/// The last value of a flood has so many bytes.
const VALUE_BYTES_MAX: usize = 10_000;
/// The size of the largest record in these scenarios.
const RECORD_BYTES_MAX: usize = 64 << 10;
/// The disk may hold a backlog of other replicas' writes, half as much of the node's own, and one record more of each.
/// The node's own count has those twice, beside what is being loaded or forwarded, and beside its hints.
const BOUNDS: Bounds = Bounds {
    of_disk: BACKLOG_BYTES * 3 / 2 + 2 * RECORD_BYTES_MAX,
    of_core: 5 * BACKLOG_BYTES + 6 * RECORD_BYTES_MAX,
};
/// A follower's values are so much longer, so that they fill many messages.
const FOLLOWER_SCALE: usize = 10;
/// A follower takes entries up to its budget, and one message more. Its disk gets each entry twice: for the log, and
/// for the records. This world's disk answers for records before the sync that they share with the log, so one round
/// more may wait for that sync.
const FOLLOWER_BYTES_MAX: usize = BACKLOG_BYTES + RAFT_APPEND_BYTES_MAX as usize;
const FOLLOWER_BOUNDS: Bounds = Bounds {
    of_disk: 3 * FOLLOWER_BYTES_MAX,
    of_core: 2 * FOLLOWER_BYTES_MAX,
};
const PUTS: usize = 400;
const SLOW_SYNC_US: u64 = 3_000_000;

/// The slow replica falls behind, no client notices, and anti-entropy makes it complete.
pub(crate) fn one_replica_of_three_is_slow(seed: u64) {
    let mut fixture = small_set(seed, 3, 3, Conflict::Lww);
    // As with syncs just under the limit, the store does not say that it is slow. The node has to find that out.
    fixture.world.hosts[2].disk.mode = SyncMode::Slow(SLOW_SYNC_US);
    let outcomes = fixture.flood(5, |fixture, at| (at % 3, fixture.to_put(at, growing(at), Quorum)));
    assert_all_written(&outcomes);
    assert!(
        (0..PUTS).any(|key| !fixture.has(2, key)),
        "the slow replica has missed nothing"
    );
    fixture.world.heal(2);
    (0..3).for_each(|host| fixture.world.pause_work(host, Work::AntiEntropy, false));
    fixture.until(|fixture| (0..PUTS).all(|key| fixture.has(2, key)));
}

/// The only replica's disk is slow. Each put must either be written, or be refused as `busy` and leave nothing behind.
pub(crate) fn the_only_replica_is_slow(seed: u64) {
    let mut fixture = small_set(seed, 1, 1, Conflict::Lww);
    fixture.world.hosts[0].disk.mode = SyncMode::Slow(1_000_000);
    let outcomes = fixture.flood(5, |fixture, at| (0, fixture.to_put(at, growing(at), One)));
    let mut refused = 0;
    for (key, outcome) in outcomes.iter().enumerate() {
        if let Outcome::Failed(failure) = outcome {
            let is_busy = matches!(failure.cause, Cause::Busy { .. }) && failure.certainty == Certainty::NotApplied;
            assert!(is_busy, "{failure:?}");
            refused += 1;
        }
        assert_eq!(
            fixture.has(0, key),
            matches!(outcome, Outcome::Written(_)),
            "{outcome:?}"
        );
    }
    assert!(refused > 0 && refused < PUTS, "{refused} were refused");
}

/// Each put adds a short sibling to a long record, which is written whole. All puts are admitted before the first
/// record is loaded. All must succeed, with memory within its bounds.
pub(crate) fn short_puts_make_long_records(seed: u64) {
    const KEYS: usize = 50;
    let mut fixture = small_set(seed, 1, 1, Conflict::Siblings);
    for key in 0..KEYS {
        let outcome = fixture.ask(0, fixture.to_put(key, 50_000, One), &[]);
        assert!(matches!(outcome, Some(Outcome::Written(_))), "{outcome:?}");
    }
    fixture.world.hosts[0].disk.mode = SyncMode::Slow(5_000);
    assert_all_written(&fixture.flood(0, |fixture, at| (0, fixture.to_put(at % KEYS, 1, One))));
}

/// A replica is away, and the fallback that keeps its writes as hints has a slow disk. A few keys are overwritten, so
/// the hints stay few while their versions pile up. All puts must succeed, with memory within its bounds.
pub(crate) fn the_fallback_is_slow(seed: u64) {
    let mut fixture = small_set(seed, 4, 3, Conflict::Lww);
    fixture.is_strict = false;
    let replicas: Vec<usize> = fixture
        .part()
        .replicas
        .iter()
        .map(|replica| fixture.world.index_of(*replica))
        .collect();
    let fallback = (0..4).find(|host| !replicas.contains(host)).expect("one is no replica");
    fixture.kill(replicas[2]);
    fixture.world.hosts[fallback].disk.mode = SyncMode::Slow(SLOW_SYNC_US);
    assert_all_written(&fixture.flood(5, |fixture, at| {
        (replicas[0], fixture.to_put(at % 4, growing(at), Quorum))
    }));
    assert!(fixture.world.hosts[fallback].disk.hints() > 0);
}

/// All nodes coordinate writes at once, and the backlog of each is full for a moment. Every write needs all replicas,
/// and must succeed although some replica refuses it at first.
pub(crate) fn a_burst_meets_healthy_disks(seed: u64) {
    let mut fixture = small_set(seed, 5, 5, Conflict::Lww);
    fixture.world.hosts[0].disk.mode = SyncMode::Slow(10_000);
    assert_all_written(&fixture.flood(0, |fixture, at| (at % 5, fixture.to_put(at, growing(at), All))));
    let node = fixture.world.hosts[0].node.as_ref().expect("it runs");
    assert!(node.stats().merges_refused > 0, "no replica was ever full");
}

/// A follower of a consistent bucket falls behind and catches up. Its leader keeps the whole log, so the follower needs
/// no snapshot transfer. All writes must succeed, and the follower's memory must stay within its bounds.
pub(crate) fn a_follower_is_slow(seed: u64) {
    flood_beside_a_slow_follower(seed, Budget::default(), 1);
}

/// The leader keeps a short log, so the follower's log restarts many times during one sync. The follower's memory must
/// stay within its bounds all the same, and it must catch up.
pub(crate) fn a_slow_follower_loses_the_log_again_and_again(seed: u64) {
    let log = BACKLOG_BYTES as u64;
    flood_beside_a_slow_follower(
        seed,
        Budget {
            log,
            ..Budget::default()
        },
        5,
    );
}

/// Syncs and writes are `slowness` times slower than usual.
fn flood_beside_a_slow_follower(seed: u64, of_leader: Budget, slowness: u64) {
    let mut fixture = Fixture::with_bucket(seed, 3, Bucket::consistent(BucketId(1), BUCKET));
    let first = fixture.world.request(0, fixture.to_set(0, 1)).expect("the host runs");
    fixture.until(|fixture| fixture.outcomes.contains_key(&first));
    fixture.pass_ms(3_000);
    let copy = |fixture: &Fixture, host: usize| fixture.world.hosts[host].node.as_ref()?.groups().pop()?.copy;
    let leads = |host: &usize| copy(&fixture, *host).is_some_and(|copy| copy.is_leading);
    let leader = (0..3).find(leads).expect("the group has a leader");
    let slow = (leader + 1) % 3;
    // The leader has a wide window: the follower has to protect itself.
    for (host, budget) in [(leader, of_leader), (slow, Budget::of(4 * BACKLOG_BYTES as u64))] {
        let node = fixture.world.hosts[host].node.as_mut().expect("it runs");
        node.set_group_budget(budget);
    }
    fixture.world.hosts[slow].disk.mode = SyncMode::Slow(slowness * SLOW_SYNC_US);
    fixture.watched = Some(slow);
    for outcome in fixture.flood(slowness * 5, |fixture, at| {
        (leader, fixture.to_set(at % 20, FOLLOWER_SCALE * growing(at)))
    }) {
        let Outcome::Replies(replies, _) = &outcome else {
            panic!("a write failed although a majority was healthy: {outcome:?}")
        };
        let replies = replies.decode().expect("replies can be decoded");
        assert!(!matches!(replies[0], Reply::Error(_)), "{replies:?}");
    }
    fixture.world.heal(slow);
    let committed = copy(&fixture, leader).expect("it is a member").committed;
    fixture.until(|fixture| copy(fixture, slow).is_some_and(|copy| copy.is_caught_up && copy.stored >= committed));
}

fn small_set(seed: u64, nodes: usize, n: u8, conflict: Conflict) -> Fixture {
    let bucket = Bucket {
        n,
        ..Bucket::available(BucketId(1), BUCKET, conflict)
    };
    let mut fixture = Fixture::with_bucket(seed, nodes, bucket);
    for node in fixture.world.hosts.iter_mut().filter_map(|host| host.node.as_mut()) {
        node.set_backlog_bytes_max(BACKLOG_BYTES);
    }
    fixture
}

fn growing(at: usize) -> usize {
    (at + 1) * VALUE_BYTES_MAX / PUTS
}

#[track_caller]
fn assert_all_written(outcomes: &[Outcome]) {
    let failed = outcomes.iter().find(|outcome| !matches!(outcome, Outcome::Written(_)));
    assert_eq!(failed, None, "a write failed although its quorum was healthy");
}

impl Fixture {
    pub(super) fn to_put(&self, key: usize, bytes: usize, w: QuorumSize) -> Command {
        let bucket = self.bucket;
        let key = key.to_string().into();
        let sort = Bytes::new();
        Command::Put(Put {
            target: Target { bucket, key, sort },
            action: PutAction::Value(Value::plain(vec![7; bytes].into()), Ttl::Never),
            context: PutContext::Blind,
            request: None,
            options: Options {
                write: Some(w),
                strict: self.is_strict,
                ..Options::default()
            },
        })
    }

    fn to_set(&self, key: usize, bytes: usize) -> Command {
        Command::Call(Call {
            bucket: self.bucket,
            job: Job::of(&[b"SET", key.to_string().as_bytes(), &vec![7; bytes]]),
            wait_ms: 0,
            options: Options::default(),
        })
    }

    pub(super) fn has(&self, host: usize, key: usize) -> bool {
        let key = key.to_string();
        let name = RecordKey::new(self.bucket, placement_hash(BUCKET, key.as_bytes()), key.as_bytes(), b"");
        self.world.current(host, &name).is_some()
    }

    /// Sends commands to hosts so many milliseconds apart, whether the earlier ones are answered or not. Gives their
    /// outcomes.
    fn flood(&mut self, gap_ms: u64, next: impl Fn(&Self, usize) -> (usize, Command)) -> Vec<Outcome> {
        let mut requests: Vec<RequestId> = Vec::new();
        for at in 0..PUTS {
            let (host, command) = next(self, at);
            requests.push(self.world.request(host, command).expect("the host runs"));
            if gap_ms > 0 {
                self.watch_ms(gap_ms);
            }
        }
        self.watch_ms(6_000);
        let outcome = |request| self.outcomes.remove(request).expect("it is answered by its deadline");
        requests.iter().map(outcome).collect()
    }

    fn watch_ms(&mut self, ms: u64) {
        let until_us = self.world.now_us + ms * 1_000;
        while self.world.advance(until_us).is_some() {
            let (mut hosts, bounds) = match self.watched {
                Some(follower) => (follower..follower + 1, FOLLOWER_BOUNDS),
                None => (0..self.world.hosts.len(), BOUNDS),
            };
            if let Err(violation) = hosts.try_for_each(|host| memory::check(host, bounds, &self.world)) {
                panic!("{violation}");
            }
        }
        self.pass_ms(0);
    }
}
