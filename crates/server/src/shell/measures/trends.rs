//! Turns readings of the counters, one a second, into findings: problems that are shown to operators, such as failing
//! requests or shed load. `table` has the kinds of findings, each with its severity and its remedy.

use std::collections::{BTreeMap, VecDeque};

use torc_core::base::time::Time;
use torc_frontends::findings::{Kind, table};
use torc_frontends::http::api::Finding;

/// Rates are taken over so many readings.
const WINDOW: usize = 10;
const MINUTE_MS: u64 = 60_000;
const HOUR_MS: u64 = 60 * MINUTE_MS;
/// The least number of failed requests that is a finding. Fewer may be one person's attempts, or a change of leader.
const FAILED_REQUESTS_MIN: u64 = 5;
/// The least number of refused handshakes that is a finding. Fewer may be one person's browser.
const REFUSED_HANDSHAKES_MIN: u64 = 3;

/// One reading of the counters. All but the last two fields count from the node's start.
#[derive(Clone, Copy, Debug, Default)]
pub struct Reading {
    pub requests: u64,
    pub failed: u64,
    /// Requests of the kinds that should always be fast, such as the read or write of one key.
    pub timed: u64,
    /// Those of `timed` that took over 100 ms.
    pub slow: u64,
    /// Requests turned away for overload.
    pub shed: u64,
    pub connections_refused: u64,
    pub access_refused: u64,
    pub disk_errors: u64,
    /// Corrupt records and files found on this node's disk.
    pub damaged: u64,
    /// How often members of a Raft group were found to disagree on what is committed.
    pub diverged: u64,
    /// How often a bucket was rebuilt or moved here from too few complete replicas.
    pub sources_incomplete: u64,
    /// Entries dropped from keys' version vectors (contexts) that had grown too long.
    pub context_entries_pruned: u64,
    /// Records of change feeds and streams that were dropped for lack of disk space.
    pub changes_dropped: u64,
    pub log_lines_dropped: u64,
    /// Clients that have refused the certificate since the last successful TLS handshake.
    pub handshakes_refused: u64,
    /// Gossip has stretched its timeouts, since this node may be the slow one.
    pub doubts_itself: bool,
}

#[derive(Debug, Default)]
pub struct Trends {
    /// The last `WINDOW` readings, the newest first.
    readings: VecDeque<Reading>,
    /// The latest episode of each kind of finding, by the kind's name.
    episodes: BTreeMap<&'static str, Episode>,
    last_disk_error: Option<Time>,
}

/// A condition that held at consecutive readings.
#[derive(Debug)]
struct Episode {
    finding: Finding,
    shown_from: Time,
    /// `Time::NEVER` while the condition holds.
    shown_until: Time,
}

impl Trends {
    pub fn add(&mut self, now: Time, new: Reading) {
        let old = self.readings.get(WINDOW - 1).copied().unwrap_or_default();
        self.readings.push_front(new);
        self.readings.truncate(WINDOW);
        let rise = |counter: fn(&Reading) -> u64| counter(&new).saturating_sub(counter(&old));
        // A finding is shown once its condition has held for `after_ms`, and until `linger_ms` after that has ended.
        let mut judge = |kind: &Kind, after_ms: u64, linger_ms: u64, holds: bool, cause: String| {
            let open = self
                .episodes
                .get_mut(kind.name)
                .filter(|it| it.shown_until == Time::NEVER);
            match (open, holds) {
                (Some(open), true) => open.finding.cause = cause,
                (Some(open), false) => open.shown_until = now.plus_ms(linger_ms),
                (None, true) => {
                    let episode = Episode {
                        finding: kind.found(cause),
                        shown_from: now.plus_ms(after_ms),
                        shown_until: Time::NEVER,
                    };
                    self.episodes.insert(kind.name, episode);
                }
                (None, false) => {}
            }
        };

        let failed = rise(|it| it.failed);
        let requests = rise(|it| it.requests);
        let cause = format!("{failed} of {requests} requests have failed in the last {WINDOW} s");
        let are_many = failed >= FAILED_REQUESTS_MIN && failed * 100 > requests;
        judge(&table::REQUESTS_FAIL, 0, 0, are_many, cause);

        let slow = rise(|it| it.slow);
        let timed = rise(|it| it.timed);
        let cause = format!("{slow} of {timed} requests have taken over 100 ms in the last {WINDOW} s");
        judge(&table::REQUESTS_SLOW, MINUTE_MS, 0, slow * 100 > timed, cause);

        let shed = rise(|it| it.shed);
        let cause = format!("{shed} requests were turned away for overload in the last {WINDOW} s");
        judge(&table::LOAD_SHED, 0, 0, shed > 0, cause);

        let refused = rise(|it| it.access_refused);
        let cause = format!("{refused} requests or connections were denied access in the last {WINDOW} s");
        judge(&table::ACCESS_REFUSED, 0, 0, refused > WINDOW as u64, cause);

        let cause = "this node pauses at times, or reaches few of the others".into();
        judge(&table::NODE_PAUSES, MINUTE_MS, 0, new.doubts_itself, cause);

        let is_refused = new.handshakes_refused >= REFUSED_HANDSHAKES_MIN;
        let cause = format!(
            "the last {} clients have refused this node's certificate",
            new.handshakes_refused
        );
        let is_recent = rise(|it| it.handshakes_refused) > 0;
        judge(
            &table::CERTIFICATE_REFUSED,
            0,
            5 * MINUTE_MS,
            is_refused && is_recent,
            cause,
        );

        let mut judge_events = |kind: &Kind, linger_ms: u64, counter: fn(&Reading) -> u64, what: &str| {
            let cause = format!("since the start, {} {what}", counter(&new));
            judge(kind, 0, linger_ms, rise(counter) > 0, cause);
        };
        let what = "connections were turned away at the limit";
        judge_events(
            &table::CONNECTIONS_REFUSED,
            MINUTE_MS,
            |it| it.connections_refused,
            what,
        );
        let what = "corrupt records or files were found on this node's disk";
        judge_events(&table::DAMAGE_FOUND, HOUR_MS, |it| it.damaged, what);
        let what = "conflicts were found between what members of a Raft group have committed";
        judge_events(&table::GROUP_DIVERGED, HOUR_MS, |it| it.diverged, what);
        let what =
            "repairs, rebuilds or moves have found too few complete replicas: acknowledged writes may be missing";
        judge_events(&table::SOURCES_INCOMPLETE, HOUR_MS, |it| it.sources_incomplete, what);
        let what = "entries were pruned from contexts: overwritten values may come back";
        judge_events(&table::CONTEXT_PRUNED, HOUR_MS, |it| it.context_entries_pruned, what);
        let what = "records of change feeds and streams were dropped for lack of disk space";
        judge_events(&table::HISTORY_DROPPED, HOUR_MS, |it| it.changes_dropped, what);
        let what = "lines of the log were dropped";
        judge_events(&table::LOG_DROPS_LINES, 15 * MINUTE_MS, |it| it.log_lines_dropped, what);

        if !is_refused {
            self.episodes.remove(table::CERTIFICATE_REFUSED.name);
        }
        if rise(|it| it.disk_errors) > 0 {
            self.last_disk_error = Some(now);
        }
    }

    pub fn findings(&self, now: Time) -> Vec<Finding> {
        let shown = self
            .episodes
            .values()
            .filter(|it| (it.shown_from..it.shown_until).contains(&now));
        shown.map(|episode| episode.finding.clone()).collect()
    }

    /// True if the disk has had errors, but none for an hour.
    pub fn are_errors_past(&self, now: Time) -> bool {
        self.last_disk_error.is_some_and(|at| at.plus_ms(HOUR_MS) < now)
    }
}
