//! What a task of a backup, a verification or a restore works with: the archive of backups, a channel to its node, a
//! rate limit and its progress. A *job* here is one request to a consistent bucket's leader. A *bulk* request yields to
//! those of clients.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep, sleep_until};
use torc_core::base::id::BucketId;
use torc_core::cluster::backups::TaskProgress;
use torc_core::model::command::{Call, Command, Options};
use torc_core::model::outcome::{Cause, Outcome};
use torc_txn::feed::Refusal;
use torc_txn::{Job, Replies};

use crate::archive::access::Archive;
use crate::error::{Error, Result};
use crate::task::clock::Clock;

/// Each record counts this much towards the rate limit beside its own bytes, for the work of finding it.
const RECORD_BYTES: u64 = 100;
/// A task that has been idle may catch up on the rate limit by at most this much time.
const BURST: Duration = Duration::from_millis(20);
const RETRY_PAUSE: Duration = Duration::from_millis(200);
const TIMEOUT_MS: u32 = 10_000;
/// A writing job of at least this size is taken to load records, and runs as a bulk request. The job that marks the end
/// of a backup in a bucket's change feed (its log of writes) writes too, but is short, and must not be throttled.
const LOAD_BYTES_MIN: usize = 1 << 10;

/// A command for the node, and where its outcome goes.
pub type Ask = (Command, oneshot::Sender<Outcome>);

pub struct Worker {
    pub archive: Archive,
    /// The machine's clock, unless the node replaces it with its own.
    pub clock: Clock,
    progress: Arc<Mutex<TaskProgress>>,
    /// The channel is unbounded because each task limits its own commands in flight.
    node: mpsc::UnboundedSender<Ask>,
    /// The rate limit; 0 for no limit.
    bytes_per_second: u64,
    /// The instant until which the work done so far has used up the rate limit.
    paid_until: Mutex<Instant>,
}

impl Worker {
    /// Creates a worker that sends its commands to `node`.
    #[must_use]
    pub fn new(
        archive: Archive,
        bytes_per_second: u64,
        progress: Arc<Mutex<TaskProgress>>,
        node: mpsc::UnboundedSender<Ask>,
    ) -> Self {
        Self {
            archive,
            clock: Clock::default(),
            progress,
            node,
            bytes_per_second,
            paid_until: Mutex::new(Instant::now()),
        }
    }

    pub(crate) fn progress(&self) -> MutexGuard<'_, TaskProgress> {
        self.progress.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn count_stored(&self, bytes: u64) {
        self.progress().bytes += bytes;
    }

    /// Waits until the rate limit allows these records. They are added to the progress second by second, so that the
    /// estimate of the remaining time stays accurate.
    pub(crate) async fn count(&self, records: usize, bytes: usize) {
        let records = records as u64;
        let us = ((bytes as u64 + records * RECORD_BYTES) * 1_000_000).checked_div(self.bytes_per_second);
        let steps = us.unwrap_or(0) / 1_000_000 + 1;
        for step in 0..steps {
            if let Some(us) = us {
                sleep_until(self.pay(Duration::from_micros(us / steps))).await;
            }
            self.progress().records += records * (step + 1) / steps - records * step / steps;
        }
    }

    /// Charges `time` to the rate limit, and returns the instant until which the caller must wait.
    fn pay(&self, time: Duration) -> Instant {
        let mut paid_until = self.paid_until.lock().unwrap_or_else(PoisonError::into_inner);
        *paid_until = (*paid_until).max(Instant::now() - BURST) + time;
        *paid_until
    }

    /// Runs a command, which must be safe to repeat. While its bucket is unavailable, it is retried until the timeout.
    pub(crate) async fn run(&self, command: &Command) -> Result<Outcome> {
        let give_up_at = Instant::now() + self.archive.timeout;
        loop {
            let (sender, outcome) = oneshot::channel();
            drop(self.node.send((command.clone(), sender)));
            let cause = match outcome.await {
                Ok(Outcome::Failed(failure)) => failure.cause,
                Ok(outcome) => return Ok(outcome),
                Err(_) => return Err(Error::Refused("the task was called off".into())),
            };
            let why = match cause {
                Cause::NoSuchBucket => return Err(Error::Dropped),
                Cause::DiskFull => return Err(refused(Refusal::DiskFull)),
                Cause::BadRequest(text) => return Err(Error::Refused(text)),
                Cause::Unavailable(text) => text,
                Cause::NotEnoughReplicas { needed, n, .. } | Cause::Deadline { needed, n, .. } => {
                    format!("it needs {needed} of its {n} replicas")
                }
                Cause::Busy { .. } | Cause::NoMemory | Cause::TooManyRequests { .. } => "the nodes are busy".into(),
                other => return Err(Error::Refused(format!("a record was refused: {other:?}"))),
            };
            if Instant::now() >= give_up_at {
                let waited = self.archive.timeout.as_secs();
                return Err(Error::Unavailable(format!("no answer for {waited} s: {why}")));
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    /// True if the command succeeds at its first try.
    pub(crate) async fn succeeds(&self, command: Command) -> bool {
        let (sender, outcome) = oneshot::channel();
        drop(self.node.send((command, sender)));
        outcome
            .await
            .is_ok_and(|outcome| !matches!(outcome, Outcome::Failed(_)))
    }

    pub(crate) async fn call(&self, bucket: BucketId, job: Job) -> Result<Replies> {
        let is_bulk = job.may_write() && job.as_bytes().len() >= LOAD_BYTES_MIN;
        match self.run(&call(bucket, job, is_bulk)).await? {
            Outcome::Replies(replies, _) => Ok(replies),
            other => unreachable!("a call is answered with {other:?}"),
        }
    }

    /// Like `call`, for a job of the change feed. It also retries while the leader can't read a record.
    pub(crate) async fn call_feed(&self, bucket: BucketId, job: Job) -> Result<Replies> {
        let give_up_at = Instant::now() + self.archive.timeout;
        loop {
            let replies = self.call(bucket, job.clone()).await?;
            match Refusal::check(&replies) {
                Err(Refusal::Unreadable) if Instant::now() < give_up_at => sleep(RETRY_PAUSE).await,
                checked => return checked.map(|()| replies).map_err(refused),
            }
        }
    }
}

pub(crate) fn options() -> Options {
    Options {
        timeout_ms: Some(TIMEOUT_MS),
        ..Options::default()
    }
}

/// Only jobs that load records are bulk requests. A reader of the feed is not throttled, since it must keep up with the
/// bucket's writers, however busy they are.
fn call(bucket: BucketId, job: Job, is_bulk: bool) -> Command {
    Command::Call(Call {
        bucket,
        job,
        wait_ms: 0,
        options: Options { is_bulk, ..options() },
    })
}

pub(crate) fn refused(refusal: Refusal) -> Error {
    match refusal {
        Refusal::TooOld { .. } | Refusal::TooNew { .. } => Error::FeedExpired,
        Refusal::DiskFull => Error::Refused("a node's disk is full or lacks files; see `torc doctor`".into()),
        Refusal::Unreadable => Error::Unreadable,
        Refusal::Malformed => Error::Unavailable("a record is damaged, or of a later release".into()),
    }
}
