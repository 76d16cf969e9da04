//! `GET /v1/stats`: takes a sample of the request counters every second, and serves the latest samples.

use std::rc::Rc;
use std::time::Duration;

use torc_frontends::http::api::StatsView;

use crate::shell::measures::requests::LATENCY_BOUNDS_US;
use crate::shell::state::Shell;

/// Takes a sample at each full second of the calendar, so that those of all nodes cover the same time.
pub async fn record(shell: Rc<Shell>) {
    let wall_ms = || shell.shared.clock.now().wall.0;
    loop {
        // The timer and the calendar may disagree by a millisecond.
        let second = (wall_ms() + 10) / 1_000 + 1;
        tokio::time::sleep(Duration::from_millis((second * 1_000).saturating_sub(wall_ms()))).await;
        let total = shell.engine.borrow().measures.total(shell.shared.requests());
        shell.history.borrow_mut().add((wall_ms() + 10) / 1_000, total);
    }
}

/// The newest samples, at most `count`.
pub fn view(shell: &Shell, count: usize) -> StatsView {
    let now = shell.shared.agreed_wall(shell.shared.clock.now());
    let revision_clock = shell.engine.borrow().decisions.revision_clock;
    StatsView {
        name: shell.shared.config.name.clone(),
        version: env!("CARGO_PKG_VERSION").into(),
        uptime_seconds: shell.shared.started.elapsed().as_secs(),
        latency_bounds_us: LATENCY_BOUNDS_US.into(),
        samples: shell.history.borrow().newest(count),
        revision_clock: Some(revision_clock.reading(shell.shared.ring().cluster(), now)),
    }
}
