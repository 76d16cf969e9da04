//! Findings (problems shown to operators, with remedies) about this node's disk, its records and the background work on
//! them, such as the scrub, which reads and verifies everything on disk.

use torc_core::access::{Need, Rights, allows};
use torc_core::base::limits::CONTEXT_ENTRIES_MAX;
use torc_core::base::time::Time;
use torc_core::node::SWEEP;
use torc_core::protocol::work::Work;
use torc_frontends::findings::table;
use torc_frontends::http::{percent_encode_into, rfc3339};
use torc_store::{FilesState, MissingFiles, StoreStats};

use super::{Report, age_ms, now, uptime_ms};
use crate::shell::engine::notices::name;
use crate::shell::health::full_disk::check_space;
use crate::shell::state::Shell;

const DAY_MS: u64 = 86_400_000;
/// Files that were missing and are saved stay a finding for so long, since whatever took them may come again.
const SAVED_MS: u64 = 3_600_000;
/// A backlog may grow for so long before that is a finding.
const GROWTH_MS_MAX: u64 = 3_600_000;
/// The remedy for a backlog of the expiry sweep, which unlike other background work can be neither paused nor paced.
const SWEEP_REMEDY: &str = "Look for slow disks, stuck locks and corrupt records in the consistent buckets that this \
                            node leads. Otherwise split the busiest of them, and add nodes.";
const NO_RESTART_REMEDY: &str = "Don't stop the node yet. If this lasts, make a backup, and then restart the node with \
                                 `--rebuild=always`. Wait until it is ready before you do that to the next.";
const SCRUB_AGE_MS_MAX: u64 = 7 * DAY_MS;
/// How long after its start a node may lack a finished scrub before that is a finding.
const SCRUB_TIME_MS: u64 = 3 * DAY_MS;

pub(super) fn check(shell: &Shell, rights: &Rights, report: &mut Report) {
    let store = shell.engine.borrow().store().stats();
    let missing = shell.engine.borrow().store().missing_files();
    // A store that lacks files refuses writes as a full one does, whatever space it has.
    let lacks_files = missing
        .as_ref()
        .is_some_and(|missing| missing.state != FilesState::Saved);
    if !lacks_files || store.free_bytes < store.free_bytes_min {
        check_space(shell, &store, report);
    }
    let is_recent = |missing: &MissingFiles| missing.seen_at.elapsed().as_millis() as u64 + age_ms(shell) < SAVED_MS;
    if let Some(missing) = missing.filter(|missing| lacks_files || is_recent(missing)) {
        report.add(table::STORE_FILES_MISSING.found(missing.to_string()));
    }
    let why_no_restart = shell.engine.borrow().store().why_no_restart();
    if !lacks_files && let Some(why) = why_no_restart {
        report.add(table::DAMAGE_UNREPAIRED.found(why).with_remedy(NO_RESTART_REMEDY));
    }
    check_errors(shell, &store, report);
    check_contexts(shell, rights, report);
    check_work(shell, report);
    check_backlogs(shell, report);
}

fn check_errors(shell: &Shell, store: &StoreStats, report: &mut Report) {
    if store.out_of_service {
        report.add(table::STORE_OUT_OF_SERVICE.found("the store has failed, and takes no writes"));
    }
    if store.read_errors > 0 || store.damaged_segments > 0 {
        let is_past = store.unreadable_files == 0 && shell.health.borrow().counters.are_errors_past(now(shell).time);
        let kind = if is_past {
            &table::DISK_HAD_ERRORS
        } else {
            &table::DISK_ERRORS
        };
        let cause = format!(
            "since the start, {} reads of this node's disk have failed with an I/O error and {} segments of the log \
             were damaged; {} files can't be read now",
            store.read_errors, store.damaged_segments, store.unreadable_files
        );
        report.add_worded(format!("{cause}: check the disk"), kind.found(cause));
    }
    if let damaged @ 1.. = shell.engine.borrow().node().damaged_records() {
        let state = "damaged on this node's disk and not repaired yet";
        let subject = if damaged == 1 { "record is" } else { "records are" };
        let cause = format!("{damaged} {subject} {state}");
        // Scripts match the wording of warnings, so it is the same for every number.
        let warning = format!("{damaged} records are {state}: they are read from the other replicas");
        report.add_worded(warning, table::DAMAGE_UNREPAIRED.found(cause));
    } else if let files @ 1.. = store.unrepaired_files {
        let subject = if files == 1 { "file is" } else { "files are" };
        let cause = format!("{files} {subject} corrupt on this node's disk and not replaced yet");
        let remedy = "If this lasts, the log says why. Free disk space, and resume the scrub if it is paused.";
        report.add(table::DAMAGE_UNREPAIRED.found(cause).with_remedy(remedy));
    }
    report.extend(super::losses::finding(shell, store.unrepaired_files > 0));
}

/// Reports a key whose context, the version vector of its writes, has outgrown its bound.
fn check_contexts(shell: &Shell, rights: &Rights, report: &mut Report) {
    let engine = shell.engine.borrow();
    let ring = shell.shared.ring();
    let Some(long) = engine.node().long_context() else {
        return;
    };
    let bucket = ring
        .catalog()
        .bucket(long.key.bucket())
        .map_or("", |bucket| &bucket.name);
    let mut key = String::new();
    percent_encode_into(&long.key.partition_key(), &mut key);
    let key = match allows(rights, Need::Read(bucket)) {
        Ok(_) => format!("key '{key}'"),
        Err(_) => "a key".into(),
    };
    report.add(table::CONTEXT_TOO_LONG.found(format!(
        "the context of {key} of bucket '{bucket}' had {} entries, more than {CONTEXT_ENTRIES_MAX}: the oldest are \
         dropped, and what they had replaced may come back",
        long.entries
    )));
}

fn check_work(shell: &Shell, report: &mut Report) {
    let engine = shell.engine.borrow();
    let now = now(shell);
    let node = engine.node();
    for work in Work::ALL
        .into_iter()
        .filter(|work| node.background().pace(*work).paused)
    {
        let work = work.name();
        let paused = table::WORK_PAUSED
            .found(format!("{work} is paused"))
            .about("work", work);
        let remedy = paused.remedy.replace("WORK", work);
        report.add_worded(
            format!("{work} is paused: torc admin {work} --resume"),
            paused.with_remedy(remedy),
        );
    }
    let ended = node.scrub().ended;
    if uptime_ms(shell) > SCRUB_TIME_MS && ended.is_none_or(|at| at.0 + SCRUB_AGE_MS_MAX < now.wall.0) {
        let since = ended.map_or("yet".into(), |at| format!("since {}", rfc3339(at)));
        report.add(table::SCRUB_OVERDUE.found(format!("no scrub has finished {since}")));
    }
    for (peer, _, since) in node.tombstone_gc().blocks {
        if let days @ 1.. = since.ms_until(now.time) / DAY_MS {
            let peer = name(&shell.shared.ring(), peer);
            let cause = format!("node '{peer}' has blocked tombstone GC for {} hours or more", days * 24);
            report.add(table::GC_BLOCKED.found(cause).about("peer", peer));
        }
    }
}

fn check_backlogs(shell: &Shell, report: &mut Report) {
    let engine = shell.engine.borrow();
    let now = now(shell).time;
    for (work, backlog) in engine.node().backlogs() {
        let records = backlog.records;
        let has_grown = |since: Time| since.ms_until(now) >= GROWTH_MS_MAX;
        let cause = if backlog.lag_ms > 0 && backlog.lag_ms + age_ms(shell) >= GROWTH_MS_MAX {
            format!("the {work} is an hour or more behind, with about {records} records")
        } else if backlog.growing_since.is_some_and(has_grown) {
            format!("the backlog of {work} has grown for an hour or more, to {records} records")
        } else {
            continue;
        };
        let grows = table::BACKLOG_GROWS.found(cause).about("work", work);
        let remedy = match work {
            SWEEP => SWEEP_REMEDY.into(),
            _ => grows.remedy.replace("WORK", work),
        };
        report.add(grows.with_remedy(remedy));
    }
}
