//! Real processes for tests: `torc` nodes on ports of their own, small blocking clients, and an end to all of it even
//! when a test panics or hangs.
//!
//! A node reads its standard input and stops when the test's process is gone.

pub mod browser;
mod checks;
mod cluster;
mod command;
mod dev;
mod load;
mod node;
mod port_block;
mod resp;
mod secured;
mod small_disk;
mod system;
pub mod wire;

use std::time::{Duration, Instant};

pub use browser::Browser;
pub use checks::Check;
pub use cluster::{Cluster, Settings};
pub use command::{done, err, on_a_terminal, run, torc, torc_with};
pub use dev::Dev;
pub use load::{Ending, Load, shares_of_writes};
pub use node::{Node, TORC};
pub use port_block::PortBlock;
pub use resp::{Reply, Resp, command};
pub use secured::{TOKEN, write_secret};
pub use small_disk::{SmallDisk, quick_disk, usual_disk};
pub use system::{make_fifo, resident_kib};
pub use torc_testkit::http::{Answer, Http, percent};

/// Reports that the calling test lacks root or a tool. The test then returns, and `cargo test` counts it as passed.
/// `cargo xtask ci` looks for this line, and names the test as not run.
pub fn not_run(reason: &str) {
    println!("not run: {reason}");
}

/// Tries until it holds, or fails with what was waited for. Says how long it took (`--nocapture`).
pub fn eventually(what: &str, at_most: Duration, mut holds: impl FnMut() -> bool) {
    let began = Instant::now();
    while !holds() {
        assert!(began.elapsed() < at_most, "{what}: not within {at_most:?}");
        std::thread::sleep(Duration::from_millis(30));
    }
    println!("{what}: after {:.1} s", began.elapsed().as_secs_f64());
}
