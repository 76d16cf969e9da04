//! The *pace* of this node's background work (whether it is paused, and its rate limit): `/v1/admin/hints`,
//! `/v1/admin/anti_entropy`, `/v1/admin/scrub` and `/v1/admin/reaping` (tombstone GC). A request changes only what it
//! names. The settings last as long as the process.

use torc_core::protocol::work::PaceChange;
use torc_core::site::background::{Pace, WorkBacklog};

use crate::http::api::{BacklogView, PaceBody, PaceView};
use crate::http::reply::problem::Problem;
use crate::http::request::object;

/// Reads and checks a body.
///
/// # Errors
/// 400 naming what is unknown or out of bounds.
pub(crate) fn parse_pace(body: &[u8]) -> Result<PaceChange, Problem> {
    let body: PaceBody = object::parse(body)
        .map_err(|error| Problem::bad_request(format!("the body says nothing of a pace: {error}")))?;
    if body.bytes_per_second == Some(0) {
        return Err(Problem::bad_request(
            "'bytes_per_second' can be 1 or more; to stop the work, set \"paused\":true",
        ));
    }
    Ok(PaceChange {
        paused: body.paused,
        bytes_per_second: body.bytes_per_second,
        run_now: body.run_now,
    })
}

impl PaceView {
    #[must_use]
    pub fn of(pace: &Pace, run_going: bool, backlog: WorkBacklog) -> Self {
        Self {
            paused: pace.paused,
            bytes_per_second: pace.bytes_per_second,
            run_going,
            backlog: BacklogView::of(backlog),
        }
    }
}

impl BacklogView {
    #[must_use]
    pub fn of(backlog: WorkBacklog) -> Self {
        Self {
            records: backlog.records,
            trend_per_second: backlog.records_per_second,
            eta_seconds: backlog.seconds_left,
            lag_seconds: backlog.lag_ms / 1_000,
        }
    }
}
