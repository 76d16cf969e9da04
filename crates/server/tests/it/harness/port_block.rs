//! What a test that runs processes holds while it runs: a block of ports below the ephemeral range. Most of these tests
//! wait for most of their time, so several run at once.

use std::net::{TcpListener, TcpStream};

use super::system::raise_files_limit;

/// Blocks of a hundred ports are tried between these.
const PORTS: std::ops::Range<u16> = 21_000..31_000;
const BLOCK: u16 = 100;

/// Held by a test for as long as it may run processes.
pub struct PortBlock {
    base_port: u16,
    /// The last port of the block. Whoever listens there has the block, in this test run and in any other.
    _claim: TcpListener,
}

impl PortBlock {
    pub fn take() -> Self {
        raise_files_limit();
        let (base_port, claim) = claim_block();
        Self {
            base_port,
            _claim: claim,
        }
    }

    /// The first port of the block.
    pub fn base_port(&self) -> u16 {
        self.base_port
    }
}

/// A block whose ports are all free, and the listener that claims it.
fn claim_block() -> (u16, TcpListener) {
    let blocks = (PORTS.end - PORTS.start) / BLOCK;
    // Test runs that begin at different blocks rarely try the same one.
    let first = (std::process::id() % u32::from(blocks)) as u16;
    let bind = |port: u16| TcpListener::bind(("127.0.0.1", port)).ok();
    (0..blocks)
        .map(|at| PORTS.start + (first + at) % blocks * BLOCK)
        .find_map(|base| {
            let claim = bind(base + BLOCK - 1)?;
            // A listener would be no good here: another test may fork just now, and its child would keep the port for a
            // while.
            let is_free = (base..base + BLOCK - 1).all(|port| TcpStream::connect(("127.0.0.1", port)).is_err());
            is_free.then_some((base, claim))
        })
        .expect("no free block of ports")
}
