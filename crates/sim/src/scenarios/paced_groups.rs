//! Pacing scenarios of Raft groups: a snapshot transfer, a split and the removal of a replica slow down while clients
//! wait, and still end.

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

use crate::scenarios::fixture::{BUCKET, Set};

const STRONG: BucketId = BucketId(1);
const HOSTS: [usize; 3] = [0, 1, 2];
const KEYS: usize = 4_000;
const VALUE: &[u8] = &[7; 1_000];
/// The client pauses so long between two writes, in milliseconds.
const THINK_MS: u64 = 10;

/// Clients wait at the members that have the records, and not at the one that gets them.
pub(crate) fn a_snapshot_comes_from_busy_members(seed: u64) {
    let mut set = founded(seed);
    let leader = leader(&set, 0);
    let (other, behind) = ((leader + 1) % HOSTS.len(), (leader + 2) % HOSTS.len());
    for node in set.world.hosts.iter_mut().filter_map(|host| host.node.as_mut()) {
        node.set_log_bytes_max(0);
    }
    set.kill(behind);
    fill(&mut set, leader);
    (0..200).for_each(|_| serve_client(&mut set, leader, &[leader, other]));
    set.world.add(behind);
    let ms = ms_to_copy(&mut set, STRONG, KEYS, behind, |set| {
        serve_client(set, leader, &[leader, other]);
    });
    assert_near_floor(KEYS, ms);
    set.until(|set| view(set, behind).copy.is_some_and(|copy| copy.is_caught_up));
}

/// Clients wait at all nodes. The parent's leader is not the one that balancing prefers.
pub(crate) fn a_split_meets_busy_threads(seed: u64) {
    let mut set = founded(seed);
    let first = leader(&set, 0);
    set.kill(first);
    set.pass_ms(3_000);
    set.start(first);
    // Balancing chooses only a node that has been healthy for a while.
    set.pass_ms(10_000);
    fill(&mut set, 0);
    (0..100).for_each(|_| serve_client(&mut set, 0, &HOSTS));
    let term = |set: &Set| view(set, 0).copy.map(|copy| copy.term);
    let (group, first, before) = (GroupId::of(STRONG), SLOTS / 8, term(&set));
    set.decide(|_| cluster::Command::Split { group, first });
    let (_, child, _) = set.cluster().splits().next().expect("a split takes longer than that");
    // Seven eighths of the keys move, more or less.
    let (records, keys) = (child.bucket().expect("it has records"), KEYS * 5 / 6);
    let ms = ms_to_copy(&mut set, records, keys, 0, |set| {
        serve_client(set, 0, &HOSTS);
        assert_eq!(term(set), before, "the split starts over at another leader");
    });
    assert_near_floor(keys, ms);
    set.until(|set| set.cluster().splits().count() == 0);
}

/// The clients of another bucket wait at all nodes.
pub(crate) fn a_bucket_is_dropped_beside_busy_threads(seed: u64) {
    let mut set = founded(seed);
    fill(&mut set, 0);
    let other = Bucket::available(STRONG, BUCKET, Conflict::Lww);
    let create = set.cluster().to_create(other, Wanted::Copies(3));
    set.decide(|_| create);
    set.bucket = set.cluster().buckets().last().expect("it was made").0.id;
    let serve = |set: &mut Set| {
        let node = set.world.hosts[0].node.as_mut().expect("the host runs");
        node.note_delay(THINK_MS * 1_000);
        set.world.request(0, set.to_read(One));
        set.pass_ms(THINK_MS);
    };
    (0..100).for_each(|_| serve(&mut set));
    let began_us = set.world.now_us;
    set.decide(|_| cluster::Command::Drop(STRONG));
    while held(&set, STRONG, 0) > 0 {
        assert!(set.world.now_us < began_us + 5_000_000, "the removal stops");
        serve(&mut set);
    }
    // A removal costs half of a copy.
    assert_near_floor(KEYS * 2 / 3, (set.world.now_us - began_us) / 1_000);
}

fn founded(seed: u64) -> Set {
    let bucket = Bucket {
        groups: 1,
        ..Bucket::consistent(STRONG, "strong")
    };
    let mut set = Set::with_partitions(seed, HOSTS.len(), bucket, 16);
    for host in &mut set.world.hosts {
        host.disk.page_records_max = u32::MAX;
    }
    call(&mut set, 0, &[b"INCR", b"n"]);
    set.pass_ms(1_000);
    set
}

fn fill(set: &mut Set, host: usize) {
    let keys = Vec::from_iter((0..KEYS).map(|key| key.to_string()));
    for keys in keys.chunks(100) {
        let pairs = keys.iter().flat_map(|key| [key.as_bytes(), VALUE]);
        call(set, host, &Vec::from_iter([&b"MSET"[..]].into_iter().chain(pairs)));
    }
}

/// How long a host takes from the first fifth of so many records to the last, while `pass` lets time pass.
fn ms_to_copy(set: &mut Set, records: BucketId, keys: usize, host: usize, mut pass: impl FnMut(&mut Set)) -> u64 {
    let give_up_us = set.world.now_us + 30_000_000;
    let [began_us, ended_us] = [keys / 5, keys].map(|goal| {
        let held = |set: &Set| held(set, records, host);
        while held(set) < goal {
            assert!(set.world.now_us < give_up_us, "the copy stops at {}", held(set));
            pass(set);
        }
        set.world.now_us
    });
    (ended_us - began_us) / 1_000
}

fn held(set: &Set, records: BucketId, host: usize) -> usize {
    let names = set.world.hosts[host].disk.all_names();
    names.iter().filter(|name| name.bucket() == records).count()
}

fn assert_near_floor(keys: usize, ms: u64) {
    let floor_ms = (keys * 4 / 5 * VALUE.len()) as u64 * 1_000 / TRANSFERS_FLOOR;
    assert!(
        (floor_ms * 2 / 3..floor_ms * 2).contains(&ms),
        "the copy took {ms} ms, and takes {floor_ms} ms at the floor"
    );
}

/// One write. At the `jammed` hosts, the driver reports that inputs wait long.
fn serve_client(set: &mut Set, host: usize, jammed: &[usize]) {
    for host in jammed {
        let node = set.world.hosts[*host].node.as_mut().expect("the host runs");
        node.note_delay(THINK_MS * 1_000);
    }
    call(set, host, &[b"INCR", b"n"]);
    set.pass_ms(THINK_MS);
}

fn view(set: &Set, host: usize) -> GroupView {
    let node = set.world.hosts[host].node.as_ref().expect("the host runs");
    let mut views = node.groups().into_iter();
    views
        .find(|view| view.id == GroupId::of(STRONG))
        .expect("it has the group")
}

fn leader(set: &Set, host: usize) -> usize {
    set.world
        .index_of(view(set, host).leader.expect("the group has a leader"))
}

#[track_caller]
fn call(set: &mut Set, host: usize, words: &[&[u8]]) {
    let call = Call {
        bucket: STRONG,
        job: Job::of(words),
        wait_ms: 0,
        options: Options::default(),
    };
    let request = set.world.request(host, Command::Call(call)).expect("the host runs");
    set.until(|set| set.outcomes.contains_key(&request));
    assert!(matches!(set.outcomes[&request], Outcome::Replies(..)));
}
