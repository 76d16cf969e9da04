//! All wall clocks step, as when a time service corrects them. Random runs keep a majority of the clocks right.
//!
//! Writes must go on within seconds, and a later write must get a greater timestamp than an earlier one. The scenarios
//! write a new key each time: there no stored record lifts the timestamp, as none does when a `DEL` of a hash must hide
//! fields that it has not read.

use torc_core::base::id::BucketId;
use torc_core::base::time::Hlc;
use torc_core::model::bucket::{Bucket, Conflict};
use torc_core::model::causality::ClientContext;
use torc_core::model::command::Command;
use torc_core::model::outcome::Outcome;
use torc_core::model::quorum::QuorumSize;

use crate::scenarios::fixture::{BUCKET, Fixture};
use crate::world::lifecycle::Death;

const HOUR_MS: i64 = 3_600_000;
/// Every node takes writes this many milliseconds after the last clock has stepped.
const SETTLED_MS: u64 = 4_000;

/// A cluster, and the timestamp of its last write.
struct Writes {
    fixture: Fixture,
    nodes: usize,
    count: u32,
    last: Hlc,
}

/// The clocks step back and forth, by little and by much, at once and a few seconds apart, in clusters of one to five
/// nodes.
pub(crate) fn all_clocks_step(seed: u64) {
    for nodes in [3, 1, 2, 5] {
        for apart_ms in [0, 3_000] {
            let mut writes = Writes::begin(seed, nodes);
            for by_ms in [-30_000, -HOUR_MS, 2 * HOUR_MS, -24 * HOUR_MS] {
                writes.step(by_ms, apart_ms);
                writes.fixture.pass_ms(SETTLED_MS);
                writes.write_everywhere();
            }
        }
    }
}

/// The restarted node must follow the clocks of the majority, and not the highest timestamp that its own disk has kept.
pub(crate) fn a_node_crashes_after_a_step_back(seed: u64) {
    let mut writes = Writes::begin(seed, 3);
    writes.step(-HOUR_MS, 0);
    for host in 0..3 {
        writes.fixture.kill(host);
        writes.fixture.start(host);
        writes.write_everywhere();
    }
}

/// A busy node's timestamps must not run ahead of those of a node that writes later, on the other side of a cut.
pub(crate) fn the_network_parts_after_a_step_back(seed: u64) {
    for by_ms in [-50_000, -HOUR_MS] {
        let mut writes = Writes::begin(seed, 3);
        writes.step(by_ms, 0);
        writes.fixture.pass_ms(SETTLED_MS);
        for (one, other) in [(0, 1), (1, 0), (0, 2), (2, 0)] {
            writes.fixture.world.network.cut(one, other);
        }
        (0..10).for_each(|_| writes.write(0, QuorumSize::Count(1)));
        writes.write(1, QuorumSize::Count(1));
    }
}

/// The clocks are set back while the nodes are stopped. Timestamps after the restart must still be above those before
/// it.
pub(crate) fn all_nodes_restart_with_earlier_clocks(seed: u64) {
    for nodes in [3, 1] {
        let mut writes = Writes::begin(seed, nodes);
        writes.fixture.pass_ms(1_000);
        (0..nodes).for_each(|host| writes.fixture.world.stop(host));
        writes.step(-24 * HOUR_MS, 0);
        writes.fixture.pass_ms(10_000);
        writes.write_everywhere();
    }
}

/// The power fails everywhere just after a write, and the machines come back with earlier clocks. Later writes must get
/// greater timestamps than that write.
pub(crate) fn all_nodes_crash_and_start_with_earlier_clocks(seed: u64) {
    for nodes in [3, 1, 2, 5] {
        for by_ms in [-HOUR_MS, -30_000, -68_000] {
            let mut writes = Writes::begin(seed, nodes);
            // The pause is too short for a node to store its clock's high-water mark again without a commit.
            writes.fixture.pass_ms(8_000);
            writes.write(0, QuorumSize::Quorum);
            writes.crash_and_step(Death::Machine, by_ms);
            writes.write_everywhere();
        }
    }
}

/// One node of five has stored the last write. The others have only heard of its timestamp. After all crash and their
/// clocks step back, each must still give its writes greater timestamps.
pub(crate) fn all_nodes_crash_after_a_write_to_one(seed: u64) {
    let mut writes = Writes::with_replicas(seed, 5, 1);
    writes.fixture.pass_ms(120_000);
    writes.write(0, QuorumSize::Quorum);
    writes.fixture.pass_ms(SETTLED_MS);
    writes.crash_and_step(Death::Process, -HOUR_MS);
    writes.write_everywhere();
}

impl Writes {
    fn begin(seed: u64, nodes: usize) -> Self {
        Self::with_replicas(seed, nodes, nodes.min(3) as u8)
    }

    fn with_replicas(seed: u64, nodes: usize, n: u8) -> Self {
        let bucket = Bucket {
            n,
            ..Bucket::available(BucketId(1), BUCKET, Conflict::Lww)
        };
        let mut writes = Self {
            fixture: Fixture::with_bucket(seed, nodes, bucket),
            nodes,
            count: 0,
            last: Hlc::ZERO,
        };
        writes.write_everywhere();
        writes
    }

    fn step(&mut self, by_ms: i64, apart_ms: u64) {
        for host in 0..self.nodes {
            self.fixture.pass_ms(apart_ms);
            self.fixture.world.hosts[host].clock.offset_ms += by_ms;
        }
    }

    fn crash_and_step(&mut self, death: Death, by_ms: i64) {
        (0..self.nodes).for_each(|host| self.fixture.world.kill(host, death, 100_000));
        self.step(by_ms, 0);
        self.fixture.pass_ms(SETTLED_MS);
    }

    fn write_everywhere(&mut self) {
        for host in (0..self.nodes).rev().chain(0..self.nodes) {
            let node = self.fixture.world.hosts[host].node.as_ref().expect("it runs");
            assert_eq!(node.readiness(), Ok(()), "host {host} of {}", self.nodes);
            self.write(host, QuorumSize::Quorum);
        }
    }

    fn write(&mut self, host: usize, w: QuorumSize) {
        let Command::Put(mut put) = self.fixture.to_write(Some("v"), w) else {
            unreachable!("it makes a put")
        };
        self.count += 1;
        put.target.key = self.count.to_string().into();
        let outcome = self.fixture.ask(host, Command::Put(put), &[]);
        let Some(Outcome::Written(written)) = outcome else {
            panic!("write {} at host {host} of {} gave {outcome:?}", self.count, self.nodes)
        };
        let ClientContext::Clock(stamped) = written.context else {
            unreachable!("the last writer wins")
        };
        assert!(
            stamped > self.last,
            "write {} at host {host} of {} is stamped before the last one",
            self.count,
            self.nodes
        );
        self.last = stamped;
    }
}
