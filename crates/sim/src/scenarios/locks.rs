//! What a transaction's locks do to other clients of a split bucket. Of its two Raft groups, the first has the keys `b`
//! and `c`, the second `a` and `d`. The *coordinator* is the node that runs the transaction.

use torc_core::base::id::GroupId;
use torc_core::cluster::{self, Copies, Replicas};
use torc_core::model::command::{Call, Command, Options};
use torc_redis::{JobBuilder, Reply};
use torc_txn::slots::SLOTS;

use crate::scenarios::fixture::{Fixture, id};
use crate::scenarios::split_bucket::{NODES, STRONG};
use crate::world::lifecycle::Death;

/// The delay on the coordinator's links, which leaves time to stop it while it has its locks.
const DELAY_MS: u64 = 20;

/// Builds a bucket of two groups. Also returns a host that leads neither group, and the other hosts.
fn two_groups(seed: u64) -> (Fixture, usize, Vec<usize>) {
    let mut fixture = Fixture::with_split_bucket(seed, 3);
    fixture.run_line(0, "DEL b");
    let group = GroupId::of(STRONG);
    let first = SLOTS / 2;
    fixture.decide(|_| cluster::Command::Split { group, first });
    fixture.until(|fixture| fixture.cluster().splits().count() == 0);
    // The leaders are balanced meanwhile.
    for _ in 0..20 {
        (0..NODES).for_each(|host| drop(fixture.run_line(host, "DEL b d")));
        fixture.pass_ms(1_000);
    }
    let leaders = fixture.leaders();
    let coordinator = (0..NODES).rfind(|host| leaders.iter().all(|(leader, _)| leader != host));
    let coordinator = coordinator.expect("two nodes lead at most");
    fixture.world.network.slow_down(coordinator, DELAY_MS * 1_000);
    (
        fixture,
        coordinator,
        (0..NODES).filter(|host| *host != coordinator).collect(),
    )
}

fn lock_b_and_d(fixture: &mut Fixture, coordinator: usize) {
    fixture.send_line(coordinator, "DEL b d");
    fixture.pass_ms(DELAY_MS * 3 / 2);
    let locks = Vec::from_iter(fixture.leaders().iter().map(|(_, view)| view.locks));
    assert_eq!(locks, [1, 1], "it has both locks");
}

/// Three clients block on the list `a`, and must get its elements in their order. The first of them also names a key
/// that is locked, in the other group or in that of `a`. The later ones don't.
pub(crate) fn a_lock_holds_up_the_first_waiter(seed: u64) {
    let (mut fixture, coordinator, hosts) = two_groups(seed);
    let element_in = |reply| match reply {
        Some(Reply::Array(mut key_and_element)) => key_and_element.pop(),
        other => other,
    };
    for first in ["BLPOP b a 0", "BLPOP d a 0", "BLPOP c d a 0", "BLMOVE a b LEFT LEFT 0"] {
        for later in [["BLPOP c a 0", "BLPOP a 0"], ["BLPOP a 0", "BLPOP c a 0"]] {
            let mut waiters = Vec::new();
            for (line, host) in [first, later[0], later[1]].into_iter().zip(&hosts) {
                waiters.push(fixture.send_line(*host, line));
                fixture.pass_ms(100);
            }
            lock_b_and_d(&mut fixture, coordinator);
            fixture.world.pause(coordinator, 1_200_000);
            let pushed = fixture.reply_within(2_000, hosts[3], "RPUSH a 0 1");
            assert_eq!(pushed, Some(Reply::Integer(2)));
            fixture.reply_within(500, hosts[3], "RPUSH a 2");
            let elements = Vec::from_iter(waiters.iter().map(|waiter| element_in(fixture.reply_to(*waiter))));
            let expected = ["0", "1", "2"].map(|element| Some(Reply::bulk(element)));
            assert_eq!(elements, expected, "{first}, {later:?}");
            fixture.run_line(hosts[3], "DEL b");
        }
    }
}

/// The coordinator's keys are free as soon as their leaders see its connections break.
pub(crate) fn a_coordinator_dies_with_its_locks(seed: u64) {
    let (mut fixture, coordinator, hosts) = two_groups(seed);
    lock_b_and_d(&mut fixture, coordinator);
    fixture.world.kill(coordinator, Death::Process, 60_000_000);
    fixture.until(|fixture| {
        let mut nodes = fixture.world.hosts.iter().filter_map(|host| host.node.as_ref());
        nodes.all(|node| !node.is_reachable(id(coordinator)))
    });
    assert_eq!(fixture.reply_within(100, hosts[0], "DEL b d"), Some(Reply::Integer(0)));
}

/// Locks end with their leader's term. So a leader must step down between two transactions over all slots, or those
/// would be aborted again and again while one group after another moves.
pub(crate) fn a_leader_moves_away_among_wide_locks(seed: u64) {
    let (mut fixture, coordinator, hosts) = two_groups(seed);
    let (leader, group) = fixture.leaders().remove(0);
    let replicas = hosts.into_iter().filter(|host| *host != leader).map(id).collect();
    let place = fixture.cluster().place_of_group(group.id).expect("it is placed");
    let goals = vec![(
        place,
        Copies {
            replicas,
            fallbacks: Replicas::new(),
        },
    )];
    let view = |fixture: &Fixture| fixture.node(leader).groups().remove(0);
    let leads = |fixture: &Fixture| view(fixture).copy.is_some_and(|copy| copy.is_leading);
    let flush = fixture.send_line(coordinator, "FLUSHDB");
    fixture.until(|fixture| view(fixture).locks > 0);
    fixture.world.pause(coordinator, 1_300_000);
    fixture.decide(|expected| cluster::Command::Plan { expected, goals });
    fixture.pass_ms(1_200);
    assert!(leads(&fixture), "it has stepped down under the lock");
    fixture.until(|fixture| !leads(fixture) && fixture.reply_to(flush).is_some());
}

/// A transaction flushes the bucket and writes its keys again. A scan must show those keys, even if it locks one group
/// before the flush and the other after it.
pub(crate) fn a_scan_meets_a_flush(seed: u64) {
    let (mut fixture, coordinator, _) = two_groups(seed);
    fixture.run_line(coordinator, "MSET b 0 d 0");
    for (scanner, _) in fixture.leaders() {
        // The flush reaches the scanner's own group last, and a scan reaches that group first.
        fixture.world.network.slow_down(scanner, 5_000);
        let mut flush = JobBuilder::transaction(&[]);
        flush.push(["FLUSHDB"]);
        flush.push(["MSET", "b", "1", "d", "1"]);
        let call = Call {
            bucket: STRONG,
            job: flush.finish(),
            wait_ms: 0,
            options: Options::default(),
        };
        let flush = fixture
            .world
            .request(coordinator, Command::Call(call))
            .expect("the host runs");
        let mut scans = Vec::new();
        while !fixture.outcomes.contains_key(&flush) {
            scans.push(fixture.send_line(scanner, "SCAN 0"));
            fixture.pass_ms(4);
        }
        assert!(fixture.reply_to(flush).is_some(), "the flush has failed");
        fixture.until(|fixture| scans.iter().all(|scan| fixture.outcomes.contains_key(scan)));
        for scan in scans {
            let first_page = fixture.reply_to(scan).expect("the groups serve");
            assert_eq!(
                finish_scan(&mut fixture, scanner, first_page),
                ["b", "d"].map(Reply::bulk)
            );
        }
        fixture.world.network.slow_down(scanner, 0);
    }
}

/// Follows the cursor of a page to the end of the scan, and returns the keys of all pages.
fn finish_scan(fixture: &mut Fixture, host: usize, mut page: Reply) -> Vec<Reply> {
    let mut found = Vec::new();
    loop {
        let Reply::Array(parts) = page else {
            panic!("a scan gave {page:?}")
        };
        let [Reply::Bulk(cursor), Reply::Array(keys)] = &parts[..] else {
            panic!("a scan gave {parts:?}")
        };
        found.extend_from_slice(keys);
        if cursor[..] == *b"0" {
            return found;
        }
        page = fixture.run_line(host, &format!("SCAN {}", cursor.escape_ascii()));
    }
}
