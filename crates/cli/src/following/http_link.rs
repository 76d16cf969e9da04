//! A follower's [`Link`] over HTTP, and the words for what it reports.

use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::Method;
use serde_json::json;
use torc_txn::feed::Refusal;
use torc_txn::follow::{Denial, Event, Found, Link, Side, Step, Stop};

use crate::client::percent;
use crate::failure::{self, Failure, Intent, UNKNOWN};
use crate::session::Session;
use crate::session::signals::catch_signals;
use crate::terminal::progress::ProgressMeter;
use crate::terminal::{note, print_line};

/// For how long a step is repeated, unless the link is patient.
const RETRY_TIME_MAX: Duration = Duration::from_secs(30);
const SAY_EVERY: Duration = Duration::from_secs(60);

/// A cluster, and a bucket's name in it.
pub(super) struct End {
    pub session: Session,
    pub bucket: String,
}

pub(super) struct HttpLink {
    pub source: End,
    pub target: End,
    /// Once the standby is current, the link waits for a cluster for as long as it takes.
    pub is_patient: bool,
    began: Instant,
    must_stop: Arc<AtomicBool>,
    progress: Option<ProgressMeter>,
    said_at: Option<Instant>,
}

impl HttpLink {
    pub(super) fn new(source: End, target: End) -> Self {
        Self {
            source,
            target,
            is_patient: false,
            began: Instant::now(),
            must_stop: catch_signals(),
            progress: None,
            said_at: None,
        }
    }

    /// A link whose two sides are one bucket.
    pub(super) fn within(session: &Session, bucket: &str) -> Result<Self, Failure> {
        let end = || {
            let bucket = bucket.to_owned();
            session.another().map(|session| End { session, bucket })
        };
        Ok(Self::new(end()?, end()?))
    }

    pub(super) fn found(&mut self, step: &Step) -> Result<Found, Failure> {
        Found::decode(&self.ask(Side::Target, step)?).ok_or_else(failure::malformed)
    }

    fn say(&self, words: &str) {
        if !self.target.session.json {
            note(words);
        }
    }

    pub(super) fn end_progress(&mut self) {
        if let Some(progress) = self.progress.take() {
            progress.finish(self.target.session.json);
        }
    }

    /// The failure for a follower that has not reached its goal.
    pub(super) fn failure(&self, stop: Stop<Failure>) -> Failure {
        let source = &self.source.bucket;
        let target = &self.target.bucket;
        let refused = |why: String| Failure::local("change_refused", why);
        let unavailable = |why: &str| Failure::local("unavailable", why);
        match stop {
            Stop::Link(failure) => failure,
            Stop::Missing(Side::Source) => {
                Failure::local("no_such_bucket", format!("the source has no bucket '{source}'"))
            }
            Stop::Missing(Side::Target) => Failure::local("no_such_bucket", format!("there is no bucket '{target}'")),
            Stop::SameBucket => refused(format!(
                "bucket '{target}' can't follow itself; name another cluster or bucket"
            )),
            Stop::Reversed => refused(format!(
                "the source '{source}' is a standby; run the command against its cluster, and let --from name the \
                 bucket that it follows"
            )),
            Stop::SourceHasLoss => unavailable("the source has lost records; see `torc doctor` there"),
            Stop::SourceRetired => refused(format!(
                "the source '{source}' is retired, by a switch to another copy or by a conversion that has broken off"
            )),
            Stop::Cancelled => Failure::local("interrupted", "ended by a signal; the same command goes on from here"),
            Stop::Undecided(stop) => {
                let mut failure = self.failure(*stop).with_advice(
                    "the source may serve no requests now: run the command again, or take it back with --abort",
                );
                failure.code = UNKNOWN;
                failure.error["outcome"] = "unknown".into();
                failure
            }
            Stop::Denied(Denial::Fenced) => {
                Failure::local("taken_over", format!("another command has taken over '{target}'"))
            }
            Stop::Denied(Denial::InUse) => refused(format!(
                "bucket '{target}' or its copy has keys of its own, or is a standby that this would replace; name \
                 another bucket, or drop '{target}' or '{target}.copy' first"
            )),
            Stop::Denied(Denial::NotOpen) => refused(format!(
                "'{source}' is a standby itself, or another switch or conversion has retired it; end or abort \
                 that first"
            )),
            Stop::Denied(Denial::Incomplete) => refused(format!("the first copy of '{target}' is not complete")),
            Stop::Denied(Denial::Decided) => refused("another command has ended this switch, or has aborted it".into()),
            Stop::Denied(Denial::Rescued | Denial::Split) => refused(format!(
                "the copy of '{target}' was rescued or split meanwhile; run the command again"
            )),
            Stop::Denied(Denial::DiskFull) | Stop::Refused(Refusal::DiskFull) => Failure::local(
                "disk_full",
                "the disks of a bucket's replicas are full; free space, and run it again",
            ),
            Stop::Denied(Denial::Again) | Stop::Refused(Refusal::Unreadable) => {
                unavailable("a leader can't read a record in time; see `torc doctor`, and run the command again")
            }
            Stop::Refused(Refusal::TooOld { .. } | Refusal::TooNew { .. }) => {
                unavailable("the source does not keep its changes for long enough to copy it: its disks may be full")
            }
            Stop::Denied(Denial::Malformed) | Stop::Refused(Refusal::Malformed) => {
                let text = "a record is damaged, or of a later release; use the torc of the nodes' release";
                Failure::local("bad_answer", text)
            }
        }
    }
}

impl Link for HttpLink {
    type Error = Failure;

    fn ask(&mut self, side: Side, step: &Step) -> Result<Bytes, Failure> {
        let waits = self.is_patient && self.said_at.is_some();
        let End { session, bucket } = match side {
            Side::Source => &mut self.source,
            Side::Target => &mut self.target,
        };
        let path = format!("/v1/follow/{}", percent::encode(bucket.as_bytes()));
        let body = step.encode();
        let began = Instant::now();
        let has_said = Cell::new(session.json);
        let has_answered = session.nodes.has_answered();
        let answer = failure::retry(
            // Every step may be repeated, as a read may.
            || session.call(Intent::Read, Method::POST, &path, &[], body.clone(), &[200]),
            |why| {
                let is_late = began.elapsed() > RETRY_TIME_MAX;
                if waits && is_late && !has_said.replace(true) {
                    note(&format!("waiting: {}", why.message()));
                }
                let may_pass = why.is_inconclusive() && (has_answered || why.is_temporary());
                may_pass && if waits { !self.must_stop.load(Relaxed) } else { !is_late }
            },
        );
        answer.map(|answer| answer.body).map_err(|why| match side {
            _ if why.error["error"] == "not_found" => why.reworded(|_| "this needs release 0.6.0 on all nodes".into()),
            Side::Source if self.source.session.nodes.all() != self.target.session.nodes.all() => {
                why.reworded(|why| format!("at the source: {why}"))
            }
            Side::Source | Side::Target => why,
        })
    }

    fn now_ms(&self) -> u64 {
        self.began.elapsed().as_millis() as u64
    }

    fn sleep(&mut self, ms: u64) {
        std::thread::sleep(Duration::from_millis(ms));
    }

    fn random(&mut self) -> u64 {
        getrandom::u64().expect("the system gives random numbers")
    }

    fn report(&mut self, event: Event) {
        match event {
            Event::Copied { added, keys } => {
                let progress = self
                    .progress
                    .get_or_insert_with(|| ProgressMeter::new("copied", Some(keys)));
                progress.add(added, added);
            }
            Event::Current { behind_ms } if self.said_at.is_none_or(|at| at.elapsed() >= SAY_EVERY) => {
                self.end_progress();
                self.said_at = Some(Instant::now());
                if self.target.session.json {
                    print_line(&json!({ "standby": self.target.bucket, "behind_ms": behind_ms }).to_string());
                }
                self.say(&format!(
                    "'{}' is a standby, {behind_ms} ms behind its source",
                    self.target.bucket
                ));
            }
            Event::Current { .. } => {}
            Event::CopiesAgain => {
                self.end_progress();
                self.say("the source no longer has the changes that the copy needs; making a new copy");
            }
            Event::Aborted => self.say("an unfinished switch is taken back, and the source serves again"),
        }
    }

    fn is_cancelled(&self) -> bool {
        self.must_stop.load(Relaxed)
    }
}
