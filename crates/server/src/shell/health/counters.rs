//! Findings that follow from how counters rise: failing requests, shed load, damage, dropped log lines. A task reads
//! the counters every second.

use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use std::time::Duration;

use torc_core::base::time::Time;
use torc_frontends::findings::{Kind, table};
use torc_frontends::http::api::Finding;
use torc_frontends::requests::{Operation, Verdict};

use super::now;
use crate::shell::Shell;
use crate::shell::metrics::counters::{DIVERGED, LATENCY_BOUNDS_US};

const READ_EVERY: Duration = Duration::from_secs(1);
/// Rates are taken over so many readings.
const WINDOW: usize = 10;
const MINUTE_MS: u64 = 60_000;
const HOUR_MS: u64 = 60 * MINUTE_MS;
const SLOW_US: u64 = 100_000;
/// The others take as long as their data are large.
const TIMED: [Operation; 6] = [
    Operation::Get,
    Operation::View,
    Operation::Put,
    Operation::Delete,
    Operation::Update,
    Operation::Call,
];
/// Fewer may be one person's tries, or the moment in which a leader changes.
const FAILED_REQUESTS_MIN: u64 = 5;
/// Fewer may be one person's browser.
const REFUSED_HANDSHAKES_MIN: u64 = 3;

/// Counters since the node's start, but for the last two.
#[derive(Clone, Copy, Debug, Default)]
struct Reading {
    requests: u64,
    failed: u64,
    timed: u64,
    slow: u64,
    shed: u64,
    connections_refused: u64,
    access_refused: u64,
    disk_errors: u64,
    damaged: u64,
    diverged: u64,
    context_entries_pruned: u64,
    changes_dropped: u64,
    log_lines_dropped: u64,
    /// Since the last one that succeeded.
    handshakes_refused: u64,
    /// Gossip has stretched its timeouts, since this node may be the slow one.
    doubts_itself: bool,
}

#[derive(Debug, Default)]
pub(super) struct Watch {
    /// The newest first.
    readings: VecDeque<Reading>,
    /// The last one of each kind, by its name.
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

/// Runs as long as the node.
pub(super) async fn watch(shell: Rc<Shell>) {
    loop {
        let (reading, now) = (read(&shell), now(&shell).time);
        shell.health.borrow_mut().counters.add(now, reading);
        tokio::time::sleep(READ_EVERY).await;
    }
}

fn read(shell: &Shell) -> Reading {
    let (engine, common) = (shell.engine.borrow(), &shell.common);
    let (node, store) = (engine.node(), engine.store().stats());
    let (stats, verdicts) = (node.stats(), engine.measures.total(common.requests()).verdicts);
    let fast_buckets = LATENCY_BOUNDS_US.partition_point(|bound| *bound <= SLOW_US);
    let timed_from = |bucket: usize| {
        TIMED
            .iter()
            .flat_map(|it| &engine.measures.latency(*it).counts[bucket..])
            .sum()
    };
    let over_budget = common.clients.memory_budget.refused() + stats.over_budget;
    let diverged = engine.measures.notices().find(|(name, _)| *name == DIVERGED);
    Reading {
        requests: verdicts.iter().sum(),
        failed: verdicts[Verdict::Failed as usize] + verdicts[Verdict::Unknown as usize],
        timed: timed_from(0),
        slow: timed_from(fast_buckets),
        shed: node.admission().stats.shed.iter().sum::<u64>() + over_budget,
        connections_refused: common.clients.counts().1,
        access_refused: common.security.audit.refusals().map(|(_, count)| count).sum(),
        disk_errors: store.read_errors + store.damaged_segments,
        damaged: stats.damaged_records + stats.discarded_files,
        diverged: diverged.map_or(0, |(_, count)| count),
        context_entries_pruned: stats.context_entries_pruned,
        changes_dropped: stats.dropped_changes,
        log_lines_dropped: crate::logging::dropped_lines(),
        handshakes_refused: common.security.refusals_in_a_row(),
        doubts_itself: node.patience() > 1.0,
    }
}

impl Watch {
    fn add(&mut self, now: Time, new: Reading) {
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

        let (failed, requests) = (rise(|it| it.failed), rise(|it| it.requests));
        let cause = format!("{failed} of {requests} requests have failed in the last {WINDOW} s");
        let are_many = failed >= FAILED_REQUESTS_MIN && failed * 100 > requests;
        judge(&table::REQUESTS_FAIL, 0, 0, are_many, cause);

        let (slow, timed) = (rise(|it| it.slow), rise(|it| it.timed));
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

    pub(super) fn findings(&self, now: Time) -> Vec<Finding> {
        let shown = self
            .episodes
            .values()
            .filter(|it| (it.shown_from..it.shown_until).contains(&now));
        shown.map(|episode| episode.finding.clone()).collect()
    }

    /// True if the disk has had errors, but none for an hour.
    pub(super) fn are_errors_past(&self, now: Time) -> bool {
        self.last_disk_error.is_some_and(|at| at.plus_ms(HOUR_MS) < now)
    }
}
