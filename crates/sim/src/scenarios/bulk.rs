//! Bulk scenarios: an import keeps many requests in flight. It should take the capacity that the cluster's clients
//! leave, all of it if there are none, and its minimum rate (the floor) wherever that builds no queue.

use torc_core::base::id::RequestId;
use torc_core::model::causality::Record;
use torc_core::model::command::{Command, Import, Options, Target};
use torc_core::model::outcome::Outcome;
use torc_core::model::quorum::QuorumSize::{All, Quorum};

use crate::scenarios::fixture::{A, B, Fixture};
use crate::world::bandwidth::Bandwidth;
use crate::world::disk::SyncMode;

/// A host that is no replica of the bucket's partition.
const OUTSIDER: usize = 0;
const VALUE_BYTES: usize = 4_000;
/// The records in one request of the import.
const RECORDS: usize = 5;
/// The requests that the import keeps in flight.
const UNDER_WAY: usize = 16;
/// The requests a second that the floor of 2 MiB a second comes to.
const FLOOR_REQUESTS: usize = 100;
/// The client pauses so long between two puts, in milliseconds.
const THINK_MS: u64 = 10;

/// An import, and a client that writes one key after the other.
struct ImportLoad {
    fixture: Fixture,
    importer: usize,
    record: Record,
    timeout_ms: Option<u32>,
    begun: usize,
    under_way: Vec<RequestId>,
    /// The driver reports that inputs wait long for the thread of `B`.
    is_jammed: bool,
}

/// What happened within a second.
#[derive(Debug, Default)]
struct Second {
    imports: usize,
    /// How long each of the client's puts took, in ascending order.
    puts_ms: Vec<u64>,
}

/// A replica's thread is busy. The importing node sees neither that nor the client. The import must slow to about its
/// floor beside the client, with no request timing out, and speed up without it.
pub(crate) fn an_import_meets_a_busy_replica(seed: u64) {
    let mut load = ImportLoad::new(seed, OUTSIDER);
    load.is_jammed = true;
    load.pass_seconds(2, Some(A));
    let beside = load.pass_seconds(1, Some(A)).imports;
    assert!(
        (FLOOR_REQUESTS / 2..FLOOR_REQUESTS * 3 / 2).contains(&beside),
        "{beside} requests a second beside a client that waits"
    );
    // The last of the requests in flight would wait for longer than this timeout, and must not fail for that.
    load.timeout_ms = Some(100);
    load.pass_seconds(1, Some(A));
    load.timeout_ms = None;
    let alone = load.pass_seconds(2, None).imports;
    assert!(alone > 3 * FLOOR_REQUESTS, "{alone} requests a second without clients");
}

/// The links carry 10 MB a second, so the client's put waits 2 ms for each request before it. The median put must take
/// at most 10 ms, while the import runs well above its floor.
pub(crate) fn an_import_shares_a_narrow_link(seed: u64) {
    let mut load = ImportLoad::new(seed, A);
    load.fixture.world.network.bandwidth = Some(Bandwidth::new(10_000));
    let Second { imports, puts_ms } = load.pass_seconds(1, Some(A));
    let median_ms = puts_ms[puts_ms.len() / 2];
    assert!(median_ms <= 10, "the median put took {median_ms} ms");
    assert!(imports > 3 * FLOOR_REQUESTS / 2, "{imports} requests a second");
}

/// The links carry 1 MB a second, so the put would wait a third of a second behind all requests under way. The import
/// must keep that queue short (a median put of at most 160 ms), and still get a quarter of its floor.
pub(crate) fn an_import_shares_a_link_below_its_floor(seed: u64) {
    let mut load = ImportLoad::new(seed, A);
    load.fixture.world.network.bandwidth = Some(Bandwidth::new(1_000));
    let Second { imports, puts_ms } = load.pass_seconds(2, Some(A));
    let median_ms = puts_ms[puts_ms.len() / 2];
    assert!(median_ms <= 160, "the median put took {median_ms} ms");
    assert!(imports > FLOOR_REQUESTS / 4, "{imports} requests a second");
}

/// Syncs are so slow that one window of requests for each round trip would be far less than the floor. The import must
/// still reach more than half of its floor.
pub(crate) fn an_import_waits_for_slow_syncs(seed: u64) {
    let mut load = ImportLoad::new(seed, OUTSIDER);
    load.fixture.world.hosts[B].disk.mode = SyncMode::Slow(60_000);
    let imports = load.pass_seconds(2, Some(A)).imports;
    assert!(imports > FLOOR_REQUESTS / 2, "{imports} requests a second");
}

impl ImportLoad {
    fn new(seed: u64, importer: usize) -> Self {
        let fixture = Fixture::new(seed, &[A, B]);
        let value = "v".repeat(VALUE_BYTES).leak();
        let Command::Import(mut import) = fixture.to_import(value, All) else {
            unreachable!("an import was asked for")
        };
        Self {
            fixture,
            importer,
            record: import.records.remove(0).1,
            timeout_ms: None,
            begun: 0,
            under_way: Vec::new(),
            is_jammed: false,
        }
    }

    /// Runs the import, and a client at the host `client` if there is one. Returns what happened in the last second. No
    /// request may fail.
    fn pass_seconds(&mut self, seconds: u64, client: Option<usize>) -> Second {
        let mut second = Second::default();
        let mut put = None;
        let mut put_at_ms = 0;
        for ms in 0..seconds * 1_000 {
            if ms % 1_000 == 0 {
                second = Second::default();
            }
            if let Some(host) = client
                && put.is_none()
                && ms >= put_at_ms
            {
                let command = self.fixture.to_put(self.fixture.world.now_us as usize, 1, Quorum);
                put = self.fixture.world.request(host, command);
                put_at_ms = ms;
            }
            while self.under_way.len() < UNDER_WAY {
                self.begin_import();
            }
            if let Some(node) = self.fixture.world.hosts[B].node.as_mut()
                && self.is_jammed
            {
                node.note_delay(20_000);
            }
            self.fixture.pass_ms(1);
            let mut is_written = |request: &mut RequestId| match self.fixture.outcomes.remove(request) {
                None => false,
                Some(Outcome::Written(_)) => true,
                Some(other) => panic!("a request gave {other:?}"),
            };
            second.imports += self.under_way.extract_if(.., &mut is_written).count();
            if put.take_if(&mut is_written).is_some() {
                second.puts_ms.push(ms + 1 - put_at_ms);
                put_at_ms = ms + THINK_MS;
            }
        }
        second.puts_ms.sort_unstable();
        second
    }

    fn begin_import(&mut self) {
        self.begun += 1;
        let record = |number| {
            let target = Target {
                bucket: self.fixture.bucket,
                key: format!("{}.{number}", self.begun).into(),
                sort: Default::default(),
            };
            (target, self.record.clone())
        };
        let import = Import {
            records: (0..RECORDS).map(record).collect(),
            options: Options {
                write: Some(All),
                is_bulk: true,
                timeout_ms: self.timeout_ms,
                ..Options::default()
            },
        };
        let request = self.fixture.world.request(self.importer, Command::Import(import));
        self.under_way.push(request.expect("the host runs"));
    }
}
