//! Follows a backup, verification or restore (a *job*) to its end. Its progress goes to stderr: a spinner on a
//! terminal, else a line every few seconds.

use std::io::IsTerminal;
use std::time::{Duration, Instant};

use indicatif::{HumanBytes, HumanCount, HumanDuration, ProgressBar};
use serde_json::{Value, json};
use torc_frontends::http::api::{BackupJob, BackupJobKind, BackupJobState, BackupStatus, BackupsView};
use torc_host::escaping::one_line;

use super::STATUS;
use crate::failure::{self, Failure, UNKNOWN};
use crate::session::Session;
use crate::terminal::note;

const CHECK_EVERY: Duration = Duration::from_millis(200);
const LINE_EVERY: Duration = Duration::from_secs(5);
/// How long the node may fail to answer about the job. It is long enough for a restart.
const SILENCE_MAX: Duration = Duration::from_secs(60);

/// Shows a job's progress, and returns the job once it is done.
pub(super) fn wait_for(session: &mut Session, number: u64) -> Result<BackupJob, Failure> {
    let bar = (std::io::stderr().is_terminal() && !session.json).then(ProgressBar::new_spinner);
    let mut line_at = Instant::now() + LINE_EVERY;
    let ended = loop {
        let job = read_job(session, number);
        let Some(job) = job
            .as_ref()
            .ok()
            .filter(|job| ![BackupJobState::Done, BackupJobState::Failed].contains(&job.state))
        else {
            break job;
        };
        match &bar {
            Some(bar) => bar.set_message(words(job)),
            None if Instant::now() >= line_at && !session.json => {
                line_at = Instant::now() + LINE_EVERY;
                note(&words(job));
            }
            None => {}
        }
        std::thread::sleep(CHECK_EVERY);
    };
    bar.inspect(ProgressBar::finish_and_clear);
    let job = ended.map_err(|why| Failure {
        code: UNKNOWN,
        error: json!({
            "error": why.error["error"],
            "message": format!("{}; the job may go on: see `torc backup status`", why.message()),
            "outcome": "unknown",
        }),
    })?;
    if job.state == BackupJobState::Failed {
        let mut failure = Failure::local("job_failed", words(&job));
        failure.error["job"] = json!(job);
        return Err(failure);
    }
    Ok(job)
}

/// [`wait_for`], and then prints the job with these notes.
pub(super) fn to_end(session: &mut Session, number: u64, notes: &[String]) -> Result<(), Failure> {
    let job = wait_for(session, number)?;
    let partial = note_on_partial(&job, session);
    let notes = [notes, partial.as_slice()].concat();
    session.tell(&with_notes(json!(job), &notes), &words(&job));
    if let Some(partial) = partial
        && !session.json
    {
        note(&one_line(partial));
    }
    Ok(())
}

/// Says so if the job has made or verified a partial backup. A backup that is done can be partial only in several data
/// centres.
fn note_on_partial(job: &BackupJob, session: &mut Session) -> Option<String> {
    let nodes = session.cluster().ok()?.nodes;
    let is_in_one_place = nodes.iter().all(|node| node.dc == nodes[0].dc);
    if job.kind == BackupJobKind::Restore || (job.kind == BackupJobKind::Backup && is_in_one_place) {
        return None;
    }
    let all: BackupsView = session.read("/v1/backup/list").ok()?;
    let named = all.backups.into_iter().filter(|backup| backup.id == job.backup);
    let content = named.max_by_key(|backup| backup.own)?.content?;
    let missing = content.missing.iter().map(|(name, why)| format!("{name}: {why}"));
    let local = (content.partial.iter()).map(|name| format!("it has {name} as one data centre held them"));
    let gaps = Vec::from_iter(missing.chain(local)).join("; ");
    (!gaps.is_empty()).then(|| format!("The backup is partial: {gaps}."))
}

/// A job's JSON, with the notes of its plan if there are any.
pub(super) fn with_notes(mut job: Value, notes: &[String]) -> Value {
    if !notes.is_empty() {
        job["notes"] = json!(notes);
    }
    job
}

fn read_job(session: &mut Session, number: u64) -> Result<BackupJob, Failure> {
    let began = Instant::now();
    let read = || {
        let status = session.read::<BackupStatus>(STATUS);
        let jobs = status.inspect_err(|why| session.announce_wait(why))?.jobs;
        let is_behind = jobs.iter().all(|job| job.number < number);
        jobs.into_iter()
            .find(|job| job.number == number)
            .ok_or_else(|| match is_behind {
                true => Failure::local("unavailable", "the node has not heard of the job"),
                false => Failure::local("not_found", "the job has ended, and so has a later one of its kind"),
            })
    };
    failure::retry(read, |why| why.is_inconclusive() && began.elapsed() < SILENCE_MAX)
}

/// The job's state and progress, on one line.
pub(super) fn words(job: &BackupJob) -> String {
    let what = format!("{} {}", job.kind, job.backup);
    let amount = format!("{} records, {}", HumanCount(job.records), HumanBytes(job.bytes));
    one_line(match (&job.state, &job.error) {
        (_, Some(why)) => format!("The {what} has failed: {why}"),
        (BackupJobState::Done, _) => format!("The {what} is done: {amount} in {:.1} s.", job.seconds),
        (state, _) => {
            let share = job.share_done.map(|share| format!(" {:.0} %", share * 100.0));
            let rate = job
                .records_per_second
                .map(|rate| format!("; {} records a second", HumanCount(rate)));
            let left = (job.seconds_left).map(|left| format!(", {} left", HumanDuration(Duration::from_secs(left))));
            let [share, rate, left] = [share, rate, left].map(Option::unwrap_or_default);
            format!("{what}: {state}{share}; {amount}{rate}{left}")
        }
    })
}
