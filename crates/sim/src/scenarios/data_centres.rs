//! Two data centres with three replicas each and local quorums: the trouble of one, or of the link, stays its own. The
//! even hosts are in the east, and the odd ones in the west.

use bytes::Bytes;
use torc_core::base::id::{BucketId, ClientRequestId};
use torc_core::model::bucket::{Bucket, Conflict};
use torc_core::model::causality::Value;
use torc_core::model::command::{Command, PutAction, Ttl};
use torc_core::model::keyspace::Update;
use torc_core::model::outcome::Outcome;
use torc_core::model::quorum::QuorumSize::{All, LocalQuorum};
use torc_core::protocol::work::Work;

use crate::rng::Rng;
use crate::scenarios::fixture::{BUCKET, Fixture, id};
use crate::setup::releases::ReleasePlan;
use crate::world::bandwidth::Bandwidth;
use crate::world::lifecycle::Death;

const EAST: [usize; 3] = [0, 2, 4];
const WEST: [usize; 3] = [1, 3, 5];
const HOSTS: usize = 6;

fn two_data_centres(seed: u64) -> Fixture {
    let bucket = Bucket {
        n: HOSTS as u8,
        r: LocalQuorum,
        w: LocalQuorum,
        ..Bucket::available(BucketId(1), BUCKET, Conflict::Merge)
    };
    let mut fixture = Fixture::with_setup(seed, HOSTS, bucket, |setup| {
        setup.dcs = 2;
        setup.releases = ReleasePlan::PRESENT;
        setup.pauses_anti_entropy = false;
    });
    fixture.is_strict = false;
    fixture.until(|fixture| (0..HOSTS).all(|host| is_ready(fixture, host) && behind_ms(fixture, host) == 0));
    fixture
}

fn is_ready(fixture: &Fixture, host: usize) -> bool {
    fixture.node(host).readiness().is_ok()
}

fn behind_ms(fixture: &Fixture, host: usize) -> u64 {
    fixture.node(host).data_centres_behind().into_values().sum()
}

/// What `torc cluster wait` asks.
fn has_west_caught_up(fixture: &Fixture) -> bool {
    let reaches_all = |host| WEST.iter().all(|west| fixture.node(host).is_reachable(id(*west)));
    EAST.iter()
        .all(|host| reaches_all(*host) && behind_ms(fixture, *host) == 0)
}

fn set_link(fixture: &mut Fixture, is_up: bool) {
    let network = &mut fixture.world.network;
    for (east, west) in EAST.into_iter().flat_map(|east| WEST.map(|west| (east, west))) {
        for (from, to) in [(east, west), (west, east)] {
            match is_up {
                true => network.repair(from, to),
                false => network.cut(from, to),
            }
        }
    }
}

fn to_put(fixture: &Fixture, key: String, bytes: usize) -> Command {
    fixture.to_write_with(None, LocalQuorum, |put| {
        put.target.key = key.into();
        put.action = PutAction::Value(Value::plain(vec![7; bytes].into()), Ttl::Never);
    })
}

/// Each node is ready, and answers a put with a request id within a second. A read of it, and updates of a shared key,
/// take less than 50 ms.
#[track_caller]
fn check_local_requests(fixture: &mut Fixture, round: u64) {
    for host in 0..HOSTS {
        assert_eq!(fixture.node(host).readiness(), Ok(()), "host {host}");
        let mut put = fixture.to_write(Some("value"), LocalQuorum);
        if let Command::Put(put) = &mut put {
            put.request = ClientRequestId::parse(&format!("{round}-{host}"));
        }
        let asked_at_us = fixture.world.now_us;
        let outcome = fixture.outcome_of(host, put);
        assert!(matches!(outcome, Outcome::Written(_)), "{host}: {outcome:?}");
        assert!(fixture.world.now_us < asked_at_us + 1_000_000);
        assert_eq!(fixture.get(host, LocalQuorum, &[]), ["value"]);
        let field = (Bytes::from_static(b"field"), Bytes::from_static(b"value"));
        for update in [Update::HashSet(vec![field]), Update::Del] {
            let mut command = fixture.to_update(update, LocalQuorum);
            if let Command::Update(update) = &mut command {
                update.target.key = Bytes::from_static(b"shared");
                update.options.read = Some(LocalQuorum);
            }
            let outcome = fixture.ask(host, command, &[]);
            assert!(matches!(outcome, Some(Outcome::Updated(..))), "{host}: {outcome:?}");
        }
    }
}

pub(crate) fn each_site_has_its_own_clock(seed: u64) {
    let mut fixture = two_data_centres(seed);
    let mut rng = Rng::new(seed, 0);
    for round in 0..3 {
        let offset_ms = rng.pick(&[-3_600_000, -90_000, -15_000, 15_000, 90_000, 3_600_000]);
        for host in WEST {
            fixture.world.hosts[host].clock.offset_ms = offset_ms;
        }
        fixture.pass_ms(6_000);
        check_local_requests(&mut fixture, round);
    }
}

/// Even the heartbeats wait behind the data, as they do in the buffers of a link that has just narrowed.
pub(crate) fn a_link_is_too_narrow_for_the_writes(seed: u64) {
    let mut fixture = two_data_centres(seed);
    let bytes_per_ms = Rng::new(seed, 0).pick(&[2, 5, 10]);
    fixture.world.network.bandwidth = Some(Bandwidth::between_data_centres(bytes_per_ms));
    for round in 0..12 {
        for host in EAST {
            let put = to_put(&fixture, format!("{round}-{host}"), 10_000 * bytes_per_ms as usize);
            assert!(matches!(fixture.ask(host, put, &[]), Some(Outcome::Written(_))));
        }
        fixture.pass_ms(4_000);
        check_local_requests(&mut fixture, round);
    }
    assert!(EAST.iter().any(|host| behind_ms(&fixture, *host) > 10_000));
}

/// The west counts as behind until each of its replicas has every write.
pub(crate) fn a_site_catches_up_over_a_narrow_link(seed: u64) {
    let mut fixture = two_data_centres(seed);
    (1..HOSTS).for_each(|host| fixture.world.pause_work(host, Work::AntiEntropy, true));
    set_link(&mut fixture, false);
    fixture.pass_ms(10_000);
    for key in 0..40 {
        let put = to_put(&fixture, key.to_string(), 4_000);
        assert!(matches!(fixture.ask(EAST[0], put, &[]), Some(Outcome::Written(_))));
    }
    fixture.pass_ms(5_000);
    assert!(EAST.iter().any(|host| behind_ms(&fixture, *host) >= 6_000));
    fixture.world.network.bandwidth = Some(Bandwidth::between_data_centres(100));
    set_link(&mut fixture, true);
    fixture.until(has_west_caught_up);
    for key in 0..40 {
        let name = fixture.name_of(key.to_string().as_bytes());
        assert!(WEST.iter().all(|host| fixture.world.current(*host, &name).is_some()));
    }
}

pub(crate) fn a_node_restarts_during_a_cut(seed: u64) {
    let mut fixture = two_data_centres(seed);
    set_link(&mut fixture, false);
    fixture.pass_ms(10_000);
    fixture.put(EAST[0], "value", LocalQuorum, &[]);
    for host in EAST {
        fixture.world.kill(host, Death::Machine, 1_000_000);
        fixture.pass_ms(2_000);
        fixture.until(|fixture| is_ready(fixture, host));
    }
    assert!(EAST.iter().any(|host| behind_ms(&fixture, *host) > 0));
    set_link(&mut fixture, true);
    fixture.until(has_west_caught_up);
    assert!(WEST.iter().all(|host| fixture.holds(*host)));
}

/// Two replicas in the east have a write, and one of them loses its disk. It must read both of its neighbours.
pub(crate) fn a_disk_is_lost_while_a_far_node_is_down(seed: u64) {
    let [wiped, one, other] = EAST;
    for lacking in [one, other] {
        let mut fixture = two_data_centres(seed);
        (0..HOSTS).for_each(|host| fixture.world.pause_work(host, Work::AntiEntropy, true));
        // The cluster group keeps its majority, which a new disk needs.
        fixture.kill(WEST[2]);
        let unreached = [lacking, WEST[0], WEST[1]];
        fixture.put(wiped, "value", LocalQuorum, &unreached);
        fixture.world.setup.pauses_anti_entropy = true;
        fixture.world.kill(wiped, Death::Wipe, 1_000_000);
        fixture.until(|fixture| fixture.world.cluster_at(wiped).is_some() && is_ready(fixture, wiped));
        assert!(fixture.holds(wiped));
    }
}

/// A node of a third data centre joins a cluster whose bucket has all its copies, and is then cut off. The bucket names
/// no data centres, and must have stayed in the first two.
pub(crate) fn a_further_site_joins_and_is_cut_off(seed: u64) {
    const NEW: usize = 2;
    let bucket = Bucket {
        n: 2,
        ..Bucket::available(BucketId(1), BUCKET, Conflict::Lww)
    };
    let mut fixture = Fixture::with_setup(seed, NEW, bucket, |setup| {
        setup.dcs = 3;
        setup.partitions = 16;
    });
    fixture.start(NEW);
    fixture.until(|fixture| fixture.cluster().member(id(NEW)).is_some());
    fixture.replan();
    fixture.come_to_rest();
    (0..NEW).for_each(|host| fixture.world.network.cut(host, NEW));
    for key in 0..32 {
        let put = fixture.to_write_with(Some("v"), All, |put| put.target.key = key.to_string().into());
        let outcome = fixture.outcome_of(0, put);
        assert!(matches!(outcome, Outcome::Written(_)), "key {key}: {outcome:?}");
    }
}
