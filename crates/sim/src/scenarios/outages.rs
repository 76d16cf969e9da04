//! Scenarios about ttls on three nodes. What has expired is gone at the first answer after an outage, and one wrong
//! clock ends no ttl early.

use torc_core::base::id::{BucketId, GroupId};
use torc_core::cluster;
use torc_core::model::bucket::{Bucket, Conflict};
use torc_core::model::causality::Value;
use torc_core::model::command::{Call, Command, Options, PutAction, Ttl};
use torc_core::model::outcome::Outcome;
use torc_core::model::quorum::QuorumSize;
use torc_core::site::clocks::TimeService;
use torc_redis::Reply;
use torc_txn::feed::{self, BackupPoint, Position, Refusal};
use torc_txn::slots::SLOTS;

use crate::scenarios::fixture::{BUCKET, EVER_US, Fixture};
use crate::scenarios::split_bucket::STRONG;
use crate::setup::releases::ReleasePlan;
use crate::world::lifecycle::Death;

const ALL: [usize; 3] = [0, 1, 2];
const HOUR_MS: i64 = 3_600_000;
/// The ttl of the key `long`, which outlasts every scenario but not an hour.
const LONG_MS: u64 = 1_800_000;
/// How late that key may expire, in milliseconds.
const LATE_MS_MAX: u64 = 200;

struct Outages {
    fixture: Fixture,
    /// The true time at which `long` expires at the earliest, in milliseconds.
    expires_ms: u64,
}

impl Outages {
    /// A consistent bucket with `n` replicas and the key `long`. With an odd seed it is one that can be split.
    fn new(seed: u64, n: u8) -> Self {
        let bucket = Bucket {
            groups: (seed % 2) as _,
            n,
            ..Bucket::consistent(STRONG, "strong")
        };
        let mut fixture = present(seed, bucket);
        fixture.run_line(0, "DEL long");
        let mut outages = Self { fixture, expires_ms: 0 };
        outages.set_long(0);
        outages
    }

    fn set_long(&mut self, host: usize) {
        self.expires_ms = self.fixture.world.now_us / 1_000 + LONG_MS;
        self.fixture.run_line(host, &format!("SET long 1 PX {LONG_MS}"));
        self.fixture.pass_ms(500);
    }

    /// All nodes that run lose power, and stay down for so long.
    fn down_for_ms(&mut self, ms: u64) {
        for host in ALL {
            if self.fixture.world.hosts[host].node.is_some() {
                self.fixture.world.kill(host, Death::Machine, EVER_US);
            }
        }
        self.fixture.pass_ms(ms);
    }

    fn start(&mut self, hosts: &[usize]) {
        hosts.iter().for_each(|host| self.fixture.world.add(*host));
    }

    fn step_clocks(&mut self, hosts: &[usize], by_ms: i64) {
        for host in hosts {
            self.fixture.world.hosts[*host].clock.offset_ms += by_ms;
        }
    }

    fn set_time_services(&mut self, state: TimeService) {
        let nodes = self
            .fixture
            .world
            .hosts
            .iter_mut()
            .filter_map(|host| host.node.as_mut());
        nodes.for_each(|node| node.set_time_service(state));
    }

    /// Repeats a command until it is answered.
    fn first_answer(&mut self, host: usize, line: &str) -> Reply {
        for _ in 0..1_000 {
            let request = self.fixture.send_line(host, line);
            self.fixture.until(|fixture| fixture.outcomes.contains_key(&request));
            if let Some(reply) = self.fixture.reply_to(request) {
                return reply;
            }
            self.fixture.pass_ms(20);
        }
        panic!("{line} gets no answer");
    }

    /// By how many milliseconds `long` will expire late. Panics if it expires early.
    #[track_caller]
    fn late_ms(&mut self, host: usize) -> u64 {
        let reply = self.first_answer(host, "PTTL long");
        let Reply::Integer(left_ms @ 0..) = reply else {
            panic!("the key has expired early: {reply:?}")
        };
        let expires_ms = self.fixture.world.now_us / 1_000 + left_ms as u64;
        expires_ms
            .checked_sub(self.expires_ms)
            .expect("it does not expire early")
    }

    #[track_caller]
    fn assert_on_time(&mut self, host: usize) {
        // The first answer may have waited, which would look late.
        self.late_ms(host);
        let late_ms = self.late_ms(host);
        assert!(late_ms <= LATE_MS_MAX, "the key expires {late_ms} ms late");
        self.fixture.pass_ms(500);
    }

    fn call_feed(&mut self, call: &feed::Call) -> torc_txn::Replies {
        let call = Call {
            bucket: STRONG,
            job: call.job(),
            wait_ms: 0,
            options: Options::default(),
        };
        match self.fixture.outcome_of(0, Command::Call(call)) {
            Outcome::Replies(replies, _) => replies,
            outcome => panic!("{outcome:?}"),
        }
    }
}

/// Three nodes of this release, with exact clocks.
fn present(seed: u64, bucket: Bucket) -> Fixture {
    Fixture::with_setup(seed, ALL.len(), bucket, |setup| {
        setup.releases = ReleasePlan::PRESENT;
        setup.partitions = 4;
        setup.skew_ms_max = 0;
        setup.drift_ppm_max = 0;
    })
}

fn beside(host: usize) -> [usize; 2] {
    [(host + 1) % 3, (host + 2) % 3]
}

/// Each outage counts once, also for stale reads, fields and the count of keys.
pub(crate) fn all_nodes_are_down(seed: u64) {
    let mut outages = Outages::new(seed, 3);
    for first in ["DBSIZE", "GET 0", "HLEN hash"] {
        outages.fixture.run_line(0, "HSETEX hash PX 20000 FIELDS 1 field 1");
        for key in 0..600 {
            outages.fixture.send_line(0, &format!("SET {key} 1 PX 20000"));
        }
        outages.fixture.pass_ms(1_000);
        assert_eq!(outages.fixture.run_line(0, "DBSIZE"), Reply::Integer(602));
        outages.down_for_ms(30_000);
        outages.start(&ALL);
        let expected = match first {
            "DBSIZE" => Reply::Integer(1),
            "GET 0" => Reply::Nil,
            _ => Reply::Integer(0),
        };
        assert_eq!(outages.first_answer(1, first), expected, "{first}");
        outages.assert_on_time(1);
    }
}

/// A node that runs without a majority keeps the length of the outage for its next start. One that stays up counts the
/// time for which the others are down.
pub(crate) fn nodes_start_and_stop_without_a_majority(seed: u64) {
    let mut outages = Outages::new(seed, 3);
    for host in ALL {
        outages.down_for_ms(10_000);
        outages.start(&[host]);
        outages.fixture.pass_ms(3_000);
    }
    outages.start(&[0]);
    outages.assert_on_time(0);
    outages.start(&[1]);
    for host in ALL {
        outages.fixture.pass_ms(2_000);
        for other in beside(host) {
            outages.fixture.world.kill(other, Death::Machine, EVER_US);
        }
        outages.fixture.pass_ms(20_000);
        outages.start(&beside(host));
        outages.assert_on_time(host);
    }
}

/// A clock that is ahead ends no ttl, even in a bare majority. One that is behind is outvoted by the node that starts
/// last.
pub(crate) fn one_clock_is_wrong_after_the_outage(seed: u64) {
    let mut outages = Outages::new(seed, 3);
    for (wrong, by_ms) in ALL.into_iter().flat_map(|host| [(host, HOUR_MS), (host, -HOUR_MS)]) {
        let [early, late] = beside(wrong);
        outages.down_for_ms(10_000);
        outages.step_clocks(&[wrong], by_ms);
        outages.start(&[wrong, early]);
        outages.fixture.pass_ms(if by_ms > 0 { 10_000 } else { 3_000 });
        outages.start(&[late]);
        outages.assert_on_time(early);
        outages.fixture.pass_ms(1_000);
        outages.step_clocks(&[wrong], -by_ms);
        outages.fixture.pass_ms(3_000);
        outages.set_long(early);
    }
}

/// Two nodes can't count an outage, since one's clock is behind. The third has missed that, and after the next outage
/// its estimate is too late. It must not confirm the same clock, which is then ahead.
pub(crate) fn a_voter_misses_an_uncounted_outage(seed: u64) {
    let mut outages = Outages::new(seed, 3);
    outages.down_for_ms(60_000);
    outages.step_clocks(&[0], -HOUR_MS);
    outages.start(&[0, 1]);
    assert!(outages.late_ms(1) > 60_000, "the outage can't be counted");
    outages.set_long(1);
    outages.down_for_ms(1_000);
    outages.step_clocks(&[0], 2 * HOUR_MS);
    outages.start(&[0, 2]);
    outages.late_ms(2);
}

/// A step of the clocks of running nodes is no outage, even in an idle group.
pub(crate) fn all_clocks_step_just_before_the_outage(seed: u64) {
    let mut outages = Outages::new(seed, 3);
    for by_ms in [HOUR_MS, -HOUR_MS] {
        outages.set_long(0);
        outages.fixture.pass_ms(3_000);
        outages.step_clocks(&ALL, by_ms);
        outages.fixture.pass_ms(1_000);
        outages.down_for_ms(10_000);
        outages.start(&ALL);
        outages.assert_on_time(0);
    }
}

/// A bucket with one replica counts an outage by that node's clock, unless the other nodes outvote it.
pub(crate) fn the_clock_of_a_sole_voter_is_wrong(seed: u64) {
    let mut outages = Outages::new(seed, 1);
    let (voter, _) = outages.fixture.leaders().pop().expect("the group has a leader");
    outages.down_for_ms(10_000);
    outages.start(&ALL);
    outages.assert_on_time(voter);
    outages.down_for_ms(10_000);
    outages.step_clocks(&[voter], HOUR_MS);
    outages.start(&ALL);
    outages.late_ms(voter);
}

/// All machines start with clocks that are ahead, and their time services take some seconds to set them.
pub(crate) fn the_time_services_are_late(seed: u64) {
    let mut outages = Outages::new(seed, 3);
    outages.set_time_services(TimeService::Synchronized);
    outages.fixture.pass_ms(1_000);
    outages.down_for_ms(10_000);
    outages.step_clocks(&ALL, HOUR_MS);
    outages.start(&ALL);
    outages.set_time_services(TimeService::Unsynchronized);
    outages.fixture.pass_ms(10_000);
    for host in ALL {
        outages.step_clocks(&[host], -HOUR_MS);
        let node = outages.fixture.world.hosts[host].node.as_mut().expect("it runs");
        node.set_time_service(TimeService::Synchronized);
        outages.fixture.pass_ms(1_000);
    }
    outages.assert_on_time(0);
}

/// The nodes go down as soon as a group has handed over the slot of `long`, which the new group must not set back.
pub(crate) fn the_outage_interrupts_a_split(seed: u64) {
    for delay_ms in (0..40).step_by(4) {
        let mut outages = Outages::new(seed | 1, 3);
        let group = GroupId::of(STRONG);
        let first = torc_txn::slots::slot_of(b"long").clamp(1, SLOTS - 1);
        let epoch = outages.fixture.cluster().epoch();
        let leads = |host: &usize| outages.fixture.node(*host).group().is_leading();
        let leader = ALL.into_iter().find(leads).expect("the cluster group has a leader");
        let split = Box::new(cluster::Command::Split { group, first });
        (outages.fixture.world).step(leader, torc_core::protocol::effect::Input::Propose(split));
        (outages.fixture).until(|fixture| fixture.cluster().epoch() > epoch && fixture.leaders().len() == 2);
        outages.fixture.pass_ms(delay_ms);
        outages.down_for_ms(20_000);
        outages.start(&ALL);
        outages.fixture.until(|fixture| fixture.cluster().splits().count() == 0);
        outages.late_ms(0);
        let late_ms = outages.late_ms(0);
        assert!(late_ms < 10_000, "the key expires {late_ms} ms late");
    }
}

/// A reader of the feed resumes after an outage that is longer than the feed's retention. Then the feed ages on.
pub(crate) fn the_outage_is_longer_than_the_feed(seed: u64) {
    let mut outages = Outages::new(seed, 3);
    let mark = outages.call_feed(&feed::Call::Mark { kept_ms: 20_000 });
    let read = feed::Call::Read(Position::after(BackupPoint::of(&mark).expect("a mark").revision));
    outages.set_long(0);
    outages.down_for_ms(60_000);
    outages.start(&ALL);
    outages.assert_on_time(0);
    outages.fixture.pass_ms(5_000);
    assert_eq!(Refusal::check(&outages.call_feed(&read)), Ok(()));
    outages.fixture.pass_ms(20_000);
    assert!(matches!(
        Refusal::check(&outages.call_feed(&read)),
        Err(Refusal::TooOld { .. })
    ));
}

/// A follower that is cut off goes on with stale reads, but not of a key whose ttl has ended.
pub(crate) fn a_follower_misses_an_expiry(seed: u64) {
    let Outages { mut fixture, .. } = Outages::new(seed, 3);
    fixture.run_line(0, "SET short 1 PX 1500");
    fixture.pass_ms(1_000);
    let (leader, _) = fixture.leaders().pop().expect("the group has a leader");
    let [follower, _] = beside(leader);
    for other in beside(follower) {
        fixture.world.network.cut(other, follower);
    }
    assert_eq!(fixture.reply_within(10, follower, "GET short"), Some(Reply::bulk("1")));
    fixture.pass_ms(600);
    assert_eq!(fixture.reply_within(10, follower, "GET short"), None);
    assert_eq!(fixture.reply_within(10, follower, "GET long"), Some(Reply::bulk("1")));
}

/// In an available bucket, a value lives for its ttl at every node, whichever has written it.
pub(crate) fn a_clock_is_some_seconds_off(seed: u64) {
    for offset_ms in [8_000, -8_000, HOUR_MS, -HOUR_MS] {
        let mut fixture = present(seed, Bucket::available(BucketId(1), BUCKET, Conflict::Lww));
        fixture.world.hosts[2].clock.offset_ms = offset_ms;
        fixture.pass_ms(8_000);
        for writer in ALL {
            let put = fixture.to_write_with(Some("v"), QuorumSize::All, |put| {
                put.action = PutAction::Value(Value::plain("v".into()), Ttl::AfterMs(5_000));
            });
            assert!(matches!(fixture.outcome_of(writer, put), Outcome::Written(_)));
            for (pause_ms, is_found) in [(0, true), (4_500, true), (600, false)] {
                fixture.pass_ms(pause_ms);
                for reader in ALL {
                    let outcome = fixture.outcome_of(reader, fixture.to_read(QuorumSize::All));
                    let has_value = matches!(&outcome, Outcome::Found(found) if !found.siblings.is_empty());
                    assert_eq!(
                        has_value, is_found,
                        "{offset_ms} ms off, {writer} to {reader}: {outcome:?}"
                    );
                }
            }
        }
    }
}
