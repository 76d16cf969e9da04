//! Detects a node that ends again and again. Its supervisor brings it back sooner than any alert on a missing node
//! fires, and its counters begin anew each time. So the file `DIR/restarts` lists its latest restarts, as JSON.

use std::path::Path;

use torc_core::base::time::Wall;
use torc_core::model::storage::BootState;
use torc_frontends::findings::table;
use torc_frontends::http::api::Finding;
use torc_host::config::read_file;
use torc_host::files::durable::replace_file;

use crate::shell::state::health::Restart;

const FILE: &str = "restarts";
/// The most restarts that the file lists.
const KEPT_MAX: usize = 100;
const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;
/// So many crashes within a day are a finding, for an hour after the last. Fewer may be one bad night of a machine.
const CRASHES_MIN: usize = 3;
/// So many restarts within an hour are a finding even after clean stops, such as a failing probe causes. The rotation
/// of a secret takes three.
const RESTARTS_MIN: usize = 10;

/// Adds this start to the file, and returns the list. A file that can't be read or written keeps no node from starting.
pub fn record(dir: &Path, boot: &BootState, now: Wall) -> Vec<Restart> {
    let mut restarts: Vec<Restart> = Vec::new();
    // The first start finds no file, and no marker of a clean stop either.
    if let Ok(text) = read_file(&dir.join(FILE)) {
        restarts = serde_json::from_str(&text).unwrap_or_default();
        restarts.push(Restart {
            at_ms: now.0,
            follows_crash: boot.marker.is_none(),
        });
        restarts.drain(..restarts.len().saturating_sub(KEPT_MAX));
    }
    let text = serde_json::to_string(&restarts).expect("it has only numbers and flags");
    if let Err(error) = replace_file(dir, FILE, &text) {
        tracing::warn!(%error, "cannot note this start in the data directory, so repeated crashes may go unreported");
    }
    restarts
}

pub(super) fn finding(restarts: &[Restart], uptime_ms: u64) -> Option<Finding> {
    let started_ms = restarts.last()?.at_ms;
    // A clock that was set back leaves restarts in the future. They must not count until it has caught up with them.
    let age_ms = |restart: &Restart| restart.at_ms.abs_diff(started_ms).saturating_add(uptime_ms);
    let within = |span_ms: u64| restarts.iter().filter(move |restart| age_ms(restart) < span_ms);
    let crashes = within(DAY_MS).filter(|restart| restart.follows_crash).count();
    let recent = within(HOUR_MS).count();
    let cause = if crashes >= CRASHES_MIN && within(HOUR_MS).any(|restart| restart.follows_crash) {
        format!("the node has started {crashes} times within a day after a crash or an unclean stop")
    } else if recent >= RESTARTS_MIN {
        format!("the node was restarted {recent} times within an hour")
    } else {
        return None;
    };
    Some(table::CRASH_LOOP.found(cause))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn every(interval_ms: u64, count: u64, follows_crash: bool) -> Vec<Restart> {
        let times = (0..count).map(|number| number * interval_ms);
        times.map(|at_ms| Restart { at_ms, follows_crash }).collect()
    }

    #[test]
    fn three_crashes_in_a_day_or_ten_restarts_in_an_hour_are_found_for_an_hour() {
        assert!(finding(&every(1, 2, true), 0).is_none());
        assert!(finding(&every(11 * HOUR_MS, 3, true), HOUR_MS - 1).is_some());
        assert!(finding(&every(11 * HOUR_MS, 3, true), HOUR_MS).is_none());
        assert!(finding(&every(12 * HOUR_MS, 9, true), 0).is_none());
        assert!(finding(&every(1, 9, false), 0).is_none());
        assert!(finding(&every(1, 10, false), 0).is_some());
        assert!(finding(&every(HOUR_MS / 9, 50, false), 0).is_none());
    }

    #[test]
    fn the_file_is_bounded_and_begins_anew_if_it_is_damaged() {
        let dir = tempfile::tempdir().expect("a folder");
        let start = || record(dir.path(), &BootState::default(), Wall(7_000));
        assert_eq!([start().len(), start().len(), start().len()], [0, 1, 2]);

        let long = serde_json::to_string(&every(1, 500, false)).expect("JSON");
        std::fs::write(dir.path().join(FILE), long).expect("written");
        let kept = start();
        assert_eq!((kept.len(), kept[KEPT_MAX - 1].at_ms), (KEPT_MAX, 7_000));

        std::fs::write(dir.path().join(FILE), "[{").expect("written");
        assert_eq!([start().len(), start().len()], [1, 2]);
    }
}
