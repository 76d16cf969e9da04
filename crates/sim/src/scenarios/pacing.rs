//! Pacing scenarios: partitions move to a node that serves a client. The move is to take what that client leaves, no
//! more and no less, and to go on when it leaves nothing.

use bytes::Bytes;
use torc_core::base::id::{BucketId, RequestId};
use torc_core::cluster::ring::placement_hash;
use torc_core::cluster::{self, Copies, PartId};
use torc_core::model::bucket::{Bucket, Conflict};
use torc_core::model::causality::Value;
use torc_core::model::command::{Command, Options, Put, PutAction, PutContext, Target, Ttl};
use torc_core::model::outcome::Outcome;
use torc_core::protocol::work::Work;
use torc_core::site::background::{BUDGET_MAX, TRANSFERS_FLOOR};

use crate::scenarios::fixture::{BUCKET, PLACE, Set, id};
use crate::world::bandwidth::Bandwidth;

const GIVES: usize = 0;
const TAKES: usize = 1;
/// The client's key. Its partition is at the target all along.
const KEY: &str = "client";
const RECORDS: usize = 1_000;
const VALUE: &[u8] = &[7; 20_000];
/// The client pauses so long between two puts, in milliseconds.
const THINK_MS: u64 = 10;

/// The target's disk writes 10 MB a second, and the client's commits queue behind the pages.
pub(crate) fn a_move_shares_a_narrow_disk(seed: u64) {
    let mut set = ready_to_move(seed);
    set.world.hosts[TAKES].disk.bytes_per_second = Some(10_000_000);
    assert_median_rises_at_most(6, 1_800, set);
}

/// The links carry 10 MB a second, and the client's puts queue behind pages of full size.
pub(crate) fn a_move_shares_a_narrow_link(seed: u64) {
    let mut set = ready_to_move(seed);
    set.world.network.bandwidth = Some(Bandwidth::new(10_000));
    set.world
        .hosts
        .iter_mut()
        .for_each(|host| host.disk.page_records_max = u32::MAX);
    assert_median_rises_at_most(30, 900, set);
}

/// Compares the client's puts before the move with those in its first `watched_ms`.
fn assert_median_rises_at_most(ms: u64, watched_ms: u64, mut set: Set) {
    let mut alone_ms = set.serve_client(1_000, None);
    set.resume(None);
    let mut beside_ms = set.serve_client(watched_ms, None);
    let [alone_ms, beside_ms] = [&mut alone_ms, &mut beside_ms].map(|times| {
        times.sort_unstable();
        times[times.len() / 2]
    });
    assert!(set.copied() > TRANSFERS_FLOOR, "{} bytes were copied", set.copied());
    assert!(
        beside_ms <= alone_ms + ms,
        "the median put took {beside_ms} ms beside the move, and {alone_ms} ms before"
    );
    set.come_to_rest();
}

/// Clients wait for the target's thread, then for the source's, and then for neither.
pub(crate) fn a_move_meets_busy_threads(seed: u64) {
    let mut set = ready_to_move(seed);
    let mut copied_in_ms = |ms: u64, jammed: Option<usize>| {
        set.serve_client(4_000, jammed);
        let before = set.copied();
        set.resume(jammed);
        set.serve_client(ms, jammed);
        set.world.pause_work(TAKES, Work::Transfers, true);
        set.copied() - before
    };
    for jammed in [TAKES, GIVES] {
        let bytes = copied_in_ms(1_000, Some(jammed));
        assert!(
            (TRANSFERS_FLOOR / 2..TRANSFERS_FLOOR * 3 / 2).contains(&bytes),
            "{bytes} bytes were copied in a second while host {jammed} was jammed"
        );
    }
    let bytes = copied_in_ms(250, None);
    assert!(bytes > TRANSFERS_FLOOR, "{bytes} bytes were copied in 250 calm ms");
}

/// The source names no rate, and so gets the floor while it has clients.
pub(crate) fn a_move_comes_from_the_previous_release(seed: u64) {
    let mut set = ready_to_move(seed);
    set.world.hosts[GIVES].names_no_rates = true;
    set.serve_client(4_000, None);
    let before = set.copied();
    set.resume(None);
    set.serve_client(1_000, None);
    let bytes = set.copied() - before;
    assert!(
        (TRANSFERS_FLOOR / 2..TRANSFERS_FLOOR * 3 / 2).contains(&bytes),
        "{bytes} bytes were copied in a second"
    );
    set.come_to_rest();
}

/// A stall that the work has not caused costs it about a second.
pub(crate) fn a_node_stalls_once(seed: u64) {
    let mut set = ready_to_move(seed);
    let mut budget_after = |ms, jammed| {
        set.serve_client(ms, jammed);
        let node = set.world.hosts[TAKES].node.as_ref();
        node.expect("it runs").background().controller.budget()
    };
    assert_eq!(budget_after(5_000, None), BUDGET_MAX);
    assert!(budget_after(700, Some(TAKES)) <= TRANSFERS_FLOOR);
    let budget = budget_after(1_200, None);
    assert!(budget >= BUDGET_MAX / 8, "the budget is still {budget}");
}

/// Clients wait for the target's thread throughout. The move ends, and the time left that it gives is about right.
pub(crate) fn a_move_ends_although_clients_always_wait(seed: u64) {
    let mut set = ready_to_move(seed);
    set.serve_client(1_000, Some(TAKES));
    set.resume(Some(TAKES));
    let bytes = (RECORDS * VALUE.len()) as u64;
    let give_up_us = set.world.now_us + 4 * bytes * 1_000_000 / TRANSFERS_FLOOR;
    let serve_until = |set: &mut Set, holds: &dyn Fn(&Set) -> bool| {
        while !holds(set) {
            assert!(set.world.now_us < give_up_us, "{} bytes were copied", set.copied());
            set.serve_client(1, Some(TAKES));
        }
    };
    let before = set.copied();
    serve_until(&mut set, &|set| set.copied() > before + bytes * 2 / 3);
    let (asked_us, now) = (
        set.world.now_us,
        set.world.hosts[TAKES].clock.now(set.world.now_us).time,
    );
    let node = set.world.hosts[TAKES].node.as_ref().expect("it runs");
    let said = node.background().backlog(Work::Transfers, now).seconds_left;
    serve_until(&mut set, &|set| set.cluster().is_at_rest());
    let took = (set.world.now_us - asked_us) / 1_000_000;
    assert!(
        said.is_some_and(|said| said.abs_diff(took) <= 3),
        "{said:?} seconds were said to be left, and it took {took}"
    );
}

/// All partitions but the client's are planned to move, and the target is paused. A page holds one record.
fn ready_to_move(seed: u64) -> Set {
    let bucket = Bucket {
        n: 1,
        ..Bucket::available(BucketId(1), BUCKET, Conflict::Lww)
    };
    let mut set = Set::with_partitions(seed, 3, bucket, 32);
    set.gather_at(GIVES);
    set.come_to_rest();
    for key in 0..RECORDS {
        set.begin_put(&key.to_string(), VALUE);
        set.pass_ms(1);
    }
    set.world
        .hosts
        .iter_mut()
        .for_each(|host| host.disk.page_records_max = 1);
    set.world.pause_work(TAKES, Work::Transfers, true);
    set.gather_at(TAKES);
    set
}

impl Set {
    /// Plans the client's partition for the target, and all others for `host`.
    fn gather_at(&mut self, host: usize) {
        let partitions = self.world.ring.partitions();
        let of_client = partitions.of_hash(placement_hash(BUCKET, KEY.as_bytes()));
        let mut goals = Vec::new();
        for partition in partitions.all() {
            let (part, node) = (
                PartId { partition, ..PLACE },
                id(if partition == of_client { TAKES } else { host }),
            );
            if self.cluster().part(part).is_some_and(|part| part.replicas[0] != node) {
                let copies = Copies {
                    replicas: [node].into_iter().collect(),
                    ..Copies::default()
                };
                goals.push((part, copies));
            }
        }
        self.decide(|expected| cluster::Command::Plan { expected, goals });
    }

    fn begin_put(&mut self, key: &str, value: &'static [u8]) -> RequestId {
        let (bucket, key, sort) = (self.bucket, key.to_owned().into(), Bytes::new());
        let put = Put {
            target: Target { bucket, key, sort },
            action: PutAction::Value(Value::plain(value.into()), Ttl::Never),
            context: PutContext::Blind,
            request: None,
            options: Options::default(),
        };
        self.world.request(GIVES, Command::Put(put)).expect("the host runs")
    }

    /// The client writes through the source for so long. Returns the milliseconds that each put took. At the `jammed`
    /// host, the driver reports that inputs wait long.
    fn serve_client(&mut self, ms: u64, jammed: Option<usize>) -> Vec<u64> {
        let (until_us, mut times_ms) = (self.world.now_us + ms * 1_000, Vec::new());
        while self.world.now_us < until_us {
            if let Some(node) = jammed.and_then(|host| self.world.hosts[host].node.as_mut()) {
                node.note_delay(THINK_MS * 1_000);
            }
            let (began_us, request) = (self.world.now_us, self.begin_put(KEY, b"v"));
            self.until(|set| set.outcomes.contains_key(&request));
            assert!(matches!(self.outcomes[&request], Outcome::Written(_)));
            times_ms.push((self.world.now_us - began_us) / 1_000);
            self.pass_ms(THINK_MS);
        }
        times_ms
    }

    /// Serves the client until the target copies again.
    fn resume(&mut self, jammed: Option<usize>) {
        let (before, give_up_us) = (self.copied(), self.world.now_us + 2_000_000);
        self.world.pause_work(TAKES, Work::Transfers, false);
        while self.copied() == before {
            assert!(self.world.now_us < give_up_us, "the move does not go on");
            self.serve_client(1, jammed);
        }
    }

    fn copied(&self) -> u64 {
        let node = self.world.hosts[TAKES].node.as_ref();
        node.expect("it runs").stats().copied_bytes
    }
}
