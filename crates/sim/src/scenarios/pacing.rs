//! Pacing scenarios: partitions move to a node that serves a client. The move should take the capacity that the client
//! leaves, no more and no less, and go on at its minimum rate (the floor) when the client leaves none.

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

use crate::scenarios::fixture::{BUCKET, Fixture, PLACE, id};
use crate::world::bandwidth::Bandwidth;

/// The source of the move, and in the next constant its target.
const GIVES: usize = 0;
const TAKES: usize = 1;
/// The client's key. Its partition is at the target all along.
const KEY: &str = "client";
const RECORDS: usize = 1_000;
const VALUE: &[u8] = &[7; 20_000];
/// The client pauses so long between two puts, in milliseconds.
const THINK_MS: u64 = 10;

/// The target's disk writes 10 MB a second, and the client's commits queue behind the pages. The move must go on, and
/// add at most 6 ms to the median put.
pub(crate) fn a_move_shares_a_narrow_disk(seed: u64) {
    let mut fixture = ready_to_move(seed);
    fixture.world.hosts[TAKES].disk.bytes_per_second = Some(10_000_000);
    assert_median_rises_at_most(6, 1_800, fixture);
}

/// The links carry 10 MB a second, and the client's puts queue behind pages of full size. The move must go on, and add
/// at most 30 ms to the median put.
pub(crate) fn a_move_shares_a_narrow_link(seed: u64) {
    let mut fixture = ready_to_move(seed);
    fixture.world.network.bandwidth = Some(Bandwidth::new(10_000));
    fixture
        .world
        .hosts
        .iter_mut()
        .for_each(|host| host.disk.page_records_max = u32::MAX);
    assert_median_rises_at_most(30, 900, fixture);
}

/// Compares the client's puts before the move with those in its first `watched_ms`.
fn assert_median_rises_at_most(ms: u64, watched_ms: u64, mut fixture: Fixture) {
    let mut alone_ms = fixture.serve_client(1_000, None);
    fixture.resume(None);
    let mut beside_ms = fixture.serve_client(watched_ms, None);
    let [alone_ms, beside_ms] = [&mut alone_ms, &mut beside_ms].map(|times| {
        times.sort_unstable();
        times[times.len() / 2]
    });
    assert!(
        fixture.copied() > TRANSFERS_FLOOR,
        "{} bytes were copied",
        fixture.copied()
    );
    assert!(
        beside_ms <= alone_ms + ms,
        "the median put took {beside_ms} ms beside the move, and {alone_ms} ms before"
    );
    fixture.come_to_rest();
}

/// Clients wait for the target's thread, then for the source's, and then for neither. The move must keep to about the
/// floor in the first two cases, and run over four times as fast in the last.
pub(crate) fn a_move_meets_busy_threads(seed: u64) {
    let mut fixture = ready_to_move(seed);
    let mut copied_in_ms = |ms: u64, jammed: Option<usize>| {
        fixture.serve_client(4_000, jammed);
        let before = fixture.copied();
        fixture.resume(jammed);
        fixture.serve_client(ms, jammed);
        fixture.world.pause_work(TAKES, Work::Transfers, true);
        fixture.copied() - before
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

/// A stall that the move has not caused delays the move by only about a second.
pub(crate) fn a_node_stalls_once(seed: u64) {
    let mut fixture = ready_to_move(seed);
    let mut budget_after = |ms, jammed| {
        fixture.serve_client(ms, jammed);
        let node = fixture.world.hosts[TAKES].node.as_ref();
        node.expect("it runs").background().controller.budget()
    };
    assert_eq!(budget_after(5_000, None), BUDGET_MAX);
    assert!(budget_after(700, Some(TAKES)) <= TRANSFERS_FLOOR);
    let budget = budget_after(1_200, None);
    assert!(budget >= BUDGET_MAX / 8, "the budget is still {budget}");
}

/// Clients wait for the target's thread throughout. The move ends, and the time left that it gives is about right.
pub(crate) fn a_move_ends_although_clients_always_wait(seed: u64) {
    let mut fixture = ready_to_move(seed);
    fixture.serve_client(1_000, Some(TAKES));
    fixture.resume(Some(TAKES));
    let bytes = (RECORDS * VALUE.len()) as u64;
    let give_up_us = fixture.world.now_us + 4 * bytes * 1_000_000 / TRANSFERS_FLOOR;
    let serve_until = |fixture: &mut Fixture, holds: &dyn Fn(&Fixture) -> bool| {
        while !holds(fixture) {
            assert!(
                fixture.world.now_us < give_up_us,
                "{} bytes were copied",
                fixture.copied()
            );
            fixture.serve_client(1, Some(TAKES));
        }
    };
    let before = fixture.copied();
    serve_until(&mut fixture, &|fixture| fixture.copied() > before + bytes * 2 / 3);
    let asked_us = fixture.world.now_us;
    let now = fixture.world.hosts[TAKES].clock.now(fixture.world.now_us).time;
    let node = fixture.world.hosts[TAKES].node.as_ref().expect("it runs");
    let said = node.background().backlog(Work::Transfers, now).seconds_left;
    serve_until(&mut fixture, &|fixture| fixture.cluster().is_at_rest());
    let took = (fixture.world.now_us - asked_us) / 1_000_000;
    assert!(
        said.is_some_and(|said| said.abs_diff(took) <= 3),
        "{said:?} seconds were said to be left, and it took {took}"
    );
}

/// All partitions but the client's are planned to move, and the target is paused. A page holds one record.
fn ready_to_move(seed: u64) -> Fixture {
    let bucket = Bucket {
        n: 1,
        ..Bucket::available(BucketId(1), BUCKET, Conflict::Lww)
    };
    let mut fixture = Fixture::with_partitions(seed, 3, bucket, 32);
    fixture.gather_at(GIVES);
    fixture.come_to_rest();
    for key in 0..RECORDS {
        fixture.begin_put(&key.to_string(), VALUE);
        fixture.pass_ms(1);
    }
    fixture
        .world
        .hosts
        .iter_mut()
        .for_each(|host| host.disk.page_records_max = 1);
    fixture.world.pause_work(TAKES, Work::Transfers, true);
    fixture.gather_at(TAKES);
    fixture
}

impl Fixture {
    /// Plans the client's partition for the target, and all others for `host`.
    fn gather_at(&mut self, host: usize) {
        let partitions = self.world.ring.partitions();
        let of_client = partitions.of_hash(placement_hash(BUCKET, KEY.as_bytes()));
        let mut goals = Vec::new();
        for partition in partitions.all() {
            let part = PartId { partition, ..PLACE };
            let node = id(if partition == of_client { TAKES } else { host });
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
        let bucket = self.bucket;
        let key = key.to_owned().into();
        let sort = Bytes::new();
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
        let until_us = self.world.now_us + ms * 1_000;
        let mut times_ms = Vec::new();
        while self.world.now_us < until_us {
            if let Some(node) = jammed.and_then(|host| self.world.hosts[host].node.as_mut()) {
                node.note_delay(THINK_MS * 1_000);
            }
            let began_us = self.world.now_us;
            let request = self.begin_put(KEY, b"v");
            self.until(|fixture| fixture.outcomes.contains_key(&request));
            assert!(matches!(self.outcomes[&request], Outcome::Written(_)));
            times_ms.push((self.world.now_us - began_us) / 1_000);
            self.pass_ms(THINK_MS);
        }
        times_ms
    }

    /// Serves the client until the target copies again.
    fn resume(&mut self, jammed: Option<usize>) {
        let before = self.copied();
        let give_up_us = self.world.now_us + 2_000_000;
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
