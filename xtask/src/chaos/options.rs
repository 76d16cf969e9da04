//! The command line of `cargo xtask chaos`.

use std::num::NonZero;
use std::path::PathBuf;

use super::faults::change::Change;
use super::faults::fault::Fault;

#[derive(clap::Args)]
pub struct Options {
    /// For how long new faults are injected, in minutes.
    #[arg(long, default_value_t = 60)]
    pub minutes: u64,
    /// Draws faults and keys; the time by default. With an odd one the nodes are in two data centres.
    #[arg(long, default_value_t = now_ms(), hide_default_value = true)]
    pub seed: u64,
    /// Clients, each with keys of its own.
    #[arg(long, default_value = "8")]
    pub clients: NonZero<usize>,
    /// Requests a second of all clients together, at most.
    #[arg(long, default_value = "1000")]
    pub rate: NonZero<u32>,
    /// Keys of all clients together. A value has 1 KB on average.
    #[arg(long, default_value = "50000")]
    pub keys: NonZero<usize>,
    /// Partitions of the ring. With fewer, a change takes less processor time.
    #[arg(long, default_value_t = 256)]
    pub partitions: u32,
    /// A fault lasts up to this many seconds.
    #[arg(long, default_value_t = 25)]
    pub fault_seconds: u64,
    /// Only these faults.
    #[arg(long, value_delimiter = ',')]
    pub faults: Vec<Fault>,
    /// Only these changes of the ring.
    #[arg(long, value_delimiter = ',')]
    pub changes: Vec<Change>,
    /// No faults: measure what it costs to go from 3 nodes to 6 and back.
    #[arg(long, conflicts_with_all = ["minutes", "fault_seconds", "faults", "changes"])]
    pub calm: bool,
    /// No faults: the autoscaler goes from 3 nodes to 9 under a wave of `torc bench`, and then to 4.
    #[arg(long, conflicts_with_all = ["minutes", "fault_seconds", "faults", "changes", "calm"])]
    pub wave: bool,
    #[command(flatten)]
    pub shape: WaveShape,
    /// Kills, pauses, cuts, a full disk and an abort, each in every stage of a move.
    #[arg(long, conflicts_with_all = ["minutes", "faults", "changes", "calm", "wave"])]
    pub stages: bool,
    /// Two data centres with local quorums: the link narrows or breaks, and a site has a wrong clock or dies.
    #[arg(long, conflicts_with_all = ["faults", "changes", "calm", "wave", "stages", "secured", "machines"])]
    pub sites: bool,
    /// The `torc` to run; by default a release build of this tree.
    #[arg(long, value_parser = program)]
    pub torc: Option<PathBuf>,
    /// Replace --torc by this one, node by node: under a hold, then back, then again and for good.
    #[arg(long, value_name = "TORC", value_parser = program, requires = "torc",
        conflicts_with_all = ["minutes", "faults", "changes", "calm", "wave", "stages"])]
    pub upgrade_to: Option<PathBuf>,
    /// Upgrade only once, without a hold.
    #[arg(long, requires = "upgrade_to")]
    pub no_hold: bool,
    /// Secure the cluster, and rotate its token during the faults. With --upgrade-to: secure it after the upgrade.
    #[arg(long, conflicts_with_all = ["calm", "wave", "stages"])]
    pub secured: bool,
    /// The nodes share four machines, so that the fault kill-machine strikes several.
    #[arg(long, conflicts_with_all = ["calm", "wave", "upgrade_to"])]
    pub machines: bool,
    /// Where chaos.json and the histories strong.jsonl and tables.jsonl go.
    #[arg(long, default_value = "target/chaos")]
    pub out: PathBuf,
}

#[derive(clap::Args)]
pub struct WaveShape {
    /// Requests a second of the wave. Without it the wave takes all processors, so more nodes are slower even at rest.
    #[arg(long, requires = "wave")]
    pub wave_rate: Option<u32>,
    /// The autoscaler's `busy_percent_max`. It is low, because all nodes share the processors of one machine.
    #[arg(long, requires = "wave", default_value_t = 25)]
    pub wave_busy_percent: u8,
}

fn now_ms() -> u64 {
    let since = std::time::UNIX_EPOCH.elapsed().unwrap_or_default();
    since.as_millis() as u64
}

/// The path is made absolute, since nodes run in folders of their own.
fn program(path: &str) -> std::io::Result<PathBuf> {
    std::fs::canonicalize(path)
}
