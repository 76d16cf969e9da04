//! Scenarios about the scrub, the background pass that verifies a node's disk. Its period is shortened to a minute
//! here. A pass must end within it, whatever the disk holds and under any load.

use std::collections::BTreeMap;

use torc_core::model::quorum::QuorumSize;

use crate::scenarios::fixture::Fixture;
use crate::world::lifecycle::Death;

const HOST: usize = 1;
const PERIOD_MS: u64 = 60_000;
const STEP_MS: u64 = 100;
const DOWN_MS: u64 = 1_000;

/// Clients keep the node busy throughout. At the rate that spares them, a pass would need eight periods, so the scrub
/// must speed up.
pub(crate) fn clients_leave_no_time(seed: u64) {
    assert_passes_end_in_time(seed, u64::MAX);
}

/// The node never stays up for as long as a pass takes, so each pass must resume after a restart.
pub(crate) fn a_node_restarts_in_every_pass(seed: u64) {
    assert_passes_end_in_time(seed, 25_000 + seed % 20 * 1_000);
}

fn assert_passes_end_in_time(seed: u64, restart_every_ms: u64) {
    let mut fixture = Fixture::founded(seed, 3, 3);
    fixture.world.hosts[HOST].disk.file_bytes = Some(2 << 30);
    let mut passes = BTreeMap::new();
    for ms in (STEP_MS..2 * PERIOD_MS + 5_000).step_by(STEP_MS as usize) {
        if ms % restart_every_ms == 0 {
            fixture.world.kill(HOST, Death::Process, DOWN_MS * 1_000);
        }
        if let Some(node) = fixture.world.hosts[HOST].node.as_mut() {
            node.set_scrub_period_ms(PERIOD_MS);
            node.note_delay(STEP_MS * 1_000);
            let scrub = node.scrub();
            if !scrub.is_running {
                passes.extend(scrub.begun.zip(scrub.ended));
            }
        }
        fixture.world.request(0, fixture.to_read(QuorumSize::Quorum));
        fixture.pass_ms(STEP_MS);
    }
    let times_ms = Vec::from_iter(passes.iter().map(|(begun, ended)| ended.0 - begun.0));
    // A pass that ends early has taken more from the clients than it needed.
    let is_paced = |ms: &u64| (PERIOD_MS * 2 / 3..PERIOD_MS).contains(ms);
    assert!(
        times_ms.len() == 2 && times_ms.iter().all(is_paced),
        "the passes of two periods took {times_ms:?} ms"
    );
}
