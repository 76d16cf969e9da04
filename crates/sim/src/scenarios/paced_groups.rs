//! Pacing scenarios of Raft groups: a snapshot transfer, the split of a group into two and the removal of a replica
//! slow down to their minimum rate (the *floor*) while clients wait, and still end.

use torc_core::base::id::{BucketId, GroupId};
use torc_core::cluster;
use torc_core::cluster::group_view::GroupView;
use torc_core::cluster::ring::Wanted;
use torc_core::model::bucket::{Bucket, Conflict};
use torc_core::model::command::{Call, Command, Options};
use torc_core::model::outcome::Outcome;
use torc_core::model::quorum::QuorumSize::One;
use torc_core::site::background::TRANSFERS_FLOOR;
use torc_redis::RedisJob;
use torc_txn::Job;
use torc_txn::slots::SLOTS;

use crate::scenarios::fixture::{BUCKET, Fixture};

const STRONG: BucketId = BucketId(1);
const HOSTS: [usize; 3] = [0, 1, 2];
const KEYS: usize = 4_000;
const VALUE: &[u8] = &[7; 1_000];
/// The client pauses so long between two writes, in milliseconds.
const THINK_MS: u64 = 10;

/// Clients wait at the members that have the records, and not at the one that gets them. The transfer must still slow
/// to about the floor, and the member must catch up.
pub(crate) fn a_snapshot_comes_from_busy_members(seed: u64) {
    let mut fixture = founded(seed);
    let leader = leader(&fixture, 0);
    let other = (leader + 1) % HOSTS.len();
    let behind = (leader + 2) % HOSTS.len();
    for node in fixture.world.hosts.iter_mut().filter_map(|host| host.node.as_mut()) {
        node.set_log_bytes_max(0);
    }
    fixture.kill(behind);
    fill(&mut fixture, leader);
    (0..200).for_each(|_| serve_client(&mut fixture, leader, &[leader, other]));
    fixture.world.add(behind);
    let ms = ms_to_copy(&mut fixture, STRONG, KEYS, behind, |fixture| {
        serve_client(fixture, leader, &[leader, other]);
    });
    assert_near_floor(KEYS, ms);
    fixture.until(|fixture| view(fixture, behind).copy.is_some_and(|copy| copy.is_caught_up));
}

/// Clients wait at all nodes. The leader of the group that splits is not the one that leader balancing prefers. The
/// split must copy at about the floor and end, with no change of leader, which would restart the copy.
pub(crate) fn a_split_meets_busy_threads(seed: u64) {
    let mut fixture = founded(seed);
    let first = leader(&fixture, 0);
    fixture.kill(first);
    fixture.pass_ms(3_000);
    fixture.start(first);
    // Balancing chooses only a node that has been healthy for a while.
    fixture.pass_ms(10_000);
    fill(&mut fixture, 0);
    (0..100).for_each(|_| serve_client(&mut fixture, 0, &HOSTS));
    let term = |fixture: &Fixture| view(fixture, 0).copy.map(|copy| copy.term);
    let group = GroupId::of(STRONG);
    let first = SLOTS / 8;
    let before = term(&fixture);
    fixture.decide(|_| cluster::Command::Split { group, first });
    let (_, child, _) = fixture
        .cluster()
        .splits()
        .next()
        .expect("a split takes longer than that");
    // Seven eighths of the keys move, more or less.
    let records = child.bucket().expect("it has records");
    let keys = KEYS * 5 / 6;
    let ms = ms_to_copy(&mut fixture, records, keys, 0, |fixture| {
        serve_client(fixture, 0, &HOSTS);
        assert_eq!(term(fixture), before, "the split starts over at another leader");
    });
    assert_near_floor(keys, ms);
    fixture.until(|fixture| fixture.cluster().splits().count() == 0);
}

/// A bucket is dropped while the clients of another bucket wait at a node. That node must delete all the dropped
/// records, at about the floor.
pub(crate) fn a_bucket_is_dropped_beside_busy_threads(seed: u64) {
    let mut fixture = founded(seed);
    fill(&mut fixture, 0);
    let other = Bucket::available(STRONG, BUCKET, Conflict::Lww);
    let create = fixture.cluster().to_create(other, Wanted::Copies(3));
    fixture.decide(|_| create);
    fixture.bucket = fixture.cluster().buckets().last().expect("it was made").0.id;
    let serve = |fixture: &mut Fixture| {
        let node = fixture.world.hosts[0].node.as_mut().expect("the host runs");
        node.note_delay(THINK_MS * 1_000);
        fixture.world.request(0, fixture.to_read(One));
        fixture.pass_ms(THINK_MS);
    };
    (0..100).for_each(|_| serve(&mut fixture));
    let began_us = fixture.world.now_us;
    fixture.decide(|_| cluster::Command::Drop(STRONG));
    while held(&fixture, STRONG, 0) > 0 {
        assert!(fixture.world.now_us < began_us + 5_000_000, "the removal stops");
        serve(&mut fixture);
    }
    // For pacing, deleting a record counts half as much as copying it.
    assert_near_floor(KEYS * 2 / 3, (fixture.world.now_us - began_us) / 1_000);
}

fn founded(seed: u64) -> Fixture {
    let bucket = Bucket {
        groups: 1,
        ..Bucket::consistent(STRONG, "strong")
    };
    let mut fixture = Fixture::with_partitions(seed, HOSTS.len(), bucket, 16);
    for host in &mut fixture.world.hosts {
        host.disk.page_records_max = u32::MAX;
    }
    call(&mut fixture, 0, &[b"INCR", b"n"]);
    fixture.pass_ms(1_000);
    fixture
}

fn fill(fixture: &mut Fixture, host: usize) {
    let keys = Vec::from_iter((0..KEYS).map(|key| key.to_string()));
    for keys in keys.chunks(100) {
        let pairs = keys.iter().flat_map(|key| [key.as_bytes(), VALUE]);
        call(fixture, host, &Vec::from_iter([&b"MSET"[..]].into_iter().chain(pairs)));
    }
}

/// How long a host takes from the first fifth of so many records to the last, while `pass` lets time pass.
fn ms_to_copy(
    fixture: &mut Fixture,
    records: BucketId,
    keys: usize,
    host: usize,
    mut pass: impl FnMut(&mut Fixture),
) -> u64 {
    let give_up_us = fixture.world.now_us + 30_000_000;
    let [began_us, ended_us] = [keys / 5, keys].map(|goal| {
        let held = |fixture: &Fixture| held(fixture, records, host);
        while held(fixture) < goal {
            assert!(fixture.world.now_us < give_up_us, "the copy stops at {}", held(fixture));
            pass(fixture);
        }
        fixture.world.now_us
    });
    (ended_us - began_us) / 1_000
}

fn held(fixture: &Fixture, records: BucketId, host: usize) -> usize {
    let names = fixture.world.hosts[host].disk.all_names();
    names.iter().filter(|name| name.bucket() == records).count()
}

fn assert_near_floor(keys: usize, ms: u64) {
    let floor_ms = (keys * 4 / 5 * VALUE.len()) as u64 * 1_000 / TRANSFERS_FLOOR;
    assert!(
        (floor_ms * 2 / 3..floor_ms * 2).contains(&ms),
        "the copy took {ms} ms, and takes {floor_ms} ms at the floor"
    );
}

/// Sends one write of the client. At the `jammed` hosts, the driver reports that inputs wait long.
fn serve_client(fixture: &mut Fixture, host: usize, jammed: &[usize]) {
    for host in jammed {
        let node = fixture.world.hosts[*host].node.as_mut().expect("the host runs");
        node.note_delay(THINK_MS * 1_000);
    }
    call(fixture, host, &[b"INCR", b"n"]);
    fixture.pass_ms(THINK_MS);
}

fn view(fixture: &Fixture, host: usize) -> GroupView {
    let node = fixture.world.hosts[host].node.as_ref().expect("the host runs");
    let mut views = node.groups().into_iter();
    views
        .find(|view| view.id == GroupId::of(STRONG))
        .expect("it has the group")
}

fn leader(fixture: &Fixture, host: usize) -> usize {
    fixture
        .world
        .index_of(view(fixture, host).leader.expect("the group has a leader"))
}

#[track_caller]
fn call(fixture: &mut Fixture, host: usize, words: &[&[u8]]) {
    let call = Call {
        bucket: STRONG,
        job: Job::of(words),
        wait_ms: 0,
        options: Options::default(),
    };
    let request = fixture.world.request(host, Command::Call(call)).expect("the host runs");
    fixture.until(|fixture| fixture.outcomes.contains_key(&request));
    assert!(matches!(fixture.outcomes[&request], Outcome::Replies(..)));
}
