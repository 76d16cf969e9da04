//! The state of a *job*, the commands that a connection has sent to a consistent bucket's leader at once, while it is
//! in flight: its deadline, the memory for its replies, and what the replies are for. A job may take several attempts.
//! A *split* bucket consists of several Raft groups, which may share a job.

use bytes::Bytes;
use torc_core::base::id::BucketId;
use torc_core::base::limits::TIMEOUT_MS_REDIS;
use torc_core::base::time::Wall;
use torc_core::model::bucket::Catalog;
use torc_core::model::command::{Call, Options};
use torc_redis::{Job, JobBuilder};

use crate::resp::consistent::early_replies::EarlyReplies;
use crate::resp::consistent::interleaved::Interleaved;
use crate::resp::table::{CommandSpec, SCRIPT};
use crate::resp::wire::args::{Args, OwnedArgs};

/// A job with less time left is not sent to the leader. Its client then learns that it was not applied, instead of that
/// it may have been.
const LEFT_MS_MIN: u64 = 200;

/// The most reply bytes for a pipeline that the groups of a split bucket run in parallel, including replies that wait
/// for earlier ones. With longer replies, a round trip for each group costs little in comparison.
pub(crate) const DIVIDED_BYTES_MAX: usize = 2 << 20;

/// A job that has not been answered yet.
#[derive(Debug)]
pub(crate) struct JobRun {
    pub bucket: BucketId,
    pub job: Job,
    /// How long the job's only command may block; 0 for all other jobs.
    pub wait_ms: u64,
    /// By how much the deadline is later than usual, because the job has a script that may run for long.
    pub extra_ms: u32,
    /// When the job's first command arrived.
    pub came_at: Option<Wall>,
    /// The arrival time for the statistics, by [`Host::time_us`](crate::resp::Host::time_us).
    pub since_us: u64,
    /// When the job was first submitted.
    pub since: Option<Wall>,
    /// The least memory that its replies need, as far as earlier attempts have shown.
    pub reply_bytes_min: usize,
    pub purpose: JobPurpose,
    /// True if a follower may run the job, on stale data.
    pub is_stale: bool,
    /// True if the connection had CLIENT NO-TOUCH on when it made the job.
    pub is_no_touch: bool,
    /// True if only the commands of the same hash slot must keep their order.
    pub by_key: bool,
    /// Replies that have come before those of earlier commands.
    pub early: EarlyReplies,
    pub interleaved: Interleaved,
}

/// What becomes of a job's replies.
#[derive(Debug)]
pub(crate) enum JobPurpose {
    /// The client gets this many replies. If fewer come, the rest of the job is submitted again.
    Pipeline(usize),
    /// EXEC with commands that the connection runs itself. `None` stands for a command of the job.
    Mixed(Vec<Option<OwnedArgs>>),
    /// WATCH, with its arguments: the reply is the bucket's revision (its write counter), which the session keeps for
    /// EXEC.
    Watch(OwnedArgs),
    /// XREAD with `$`, the newest entry of a stream: this job resolves each `$` to an id, and a second job then blocks
    /// with those ids.
    Pin(OwnedArgs),
}

/// The [`JobRun::extra_ms`] that a command needs.
#[inline]
pub(crate) fn extra_ms_of(spec: &CommandSpec, bucket: BucketId, catalog: &Catalog) -> u32 {
    if !spec.has(SCRIPT) {
        return 0;
    }
    catalog.bucket(bucket).map_or(0, |bucket| bucket.extra_job_ms())
}

impl JobRun {
    /// A job that does not block.
    pub(crate) fn new(bucket: BucketId, job: Job, purpose: JobPurpose) -> Self {
        Self {
            bucket,
            job,
            wait_ms: 0,
            extra_ms: 0,
            came_at: None,
            since_us: 0,
            since: None,
            reply_bytes_min: 0,
            purpose,
            is_stale: false,
            is_no_touch: false,
            by_key: false,
            early: EarlyReplies::default(),
            interleaved: Interleaved::default(),
        }
    }

    /// The job of a command that may block; `None` if these arguments don't make it wait.
    pub(crate) fn blocking(bucket: BucketId, args: Args<'_>) -> Option<Self> {
        let words = args.to_vec();
        match torc_redis::pin_job(&words) {
            Some(job) => Some(Self::new(bucket, job, JobPurpose::Pin(args.to_owned()))),
            None => Self::waiting(bucket, &words),
        }
    }

    /// The job of a blocking command, with its arguments as they are: a `$` is not resolved first.
    pub(crate) fn waiting(bucket: BucketId, words: &[Bytes]) -> Option<Self> {
        let wait_ms = torc_redis::wait_of(words)?;
        let mut builder = JobBuilder::pipeline();
        builder.push(words);
        Some(Self {
            wait_ms,
            ..Self::new(bucket, builder.finish(), JobPurpose::Pipeline(1))
        })
    }

    /// True if its next attempt may block. One that has reserved memory for a long reply does not: it would hold that
    /// memory for ever.
    pub(crate) fn may_wait(&self) -> bool {
        self.wait_ms > 0 && self.reply_bytes_min == 0
    }

    /// True if the groups of a split bucket may run the next attempt in parallel.
    pub(crate) fn may_divide(&self) -> bool {
        let is_short = self.reply_bytes_min.max(self.early.bytes()) <= DIVIDED_BYTES_MAX;
        self.by_key && self.replies_due() > 1 && is_short
    }

    /// The call for the next attempt. If the connection's previous job has timed out, this job's deadline counts from
    /// its arrival: a client gives a whole pipeline as much time as one command, and then sends all of it again.
    pub(crate) fn call(&mut self, now: Wall, follows_timeout: bool) -> Call {
        let came_at = if follows_timeout && self.wait_ms == 0 {
            self.came_at
        } else {
            None
        };
        let timeout_ms = u64::from(TIMEOUT_MS_REDIS + self.extra_ms);
        let left_ms = timeout_ms.saturating_sub(came_at.map_or(0, |at| now.0.saturating_sub(at.0)));
        let mut job = self.early.unanswered(&self.job);
        if self.since.is_some() {
            // The first attempt has counted all commands.
            job = job.counting(0);
        }
        if self.is_no_touch {
            job = job.without_touch();
        }
        let waited_ms = now.0.saturating_sub(self.since.get_or_insert(now).0);
        Call {
            bucket: self.bucket,
            job,
            wait_ms: if self.may_wait() {
                self.wait_ms.saturating_sub(waited_ms)
            } else {
                0
            },
            options: Options {
                timeout_ms: Some(if left_ms < LEFT_MS_MIN { 0 } else { left_ms as u32 }),
                stale: self.is_stale,
                by_key: self.may_divide(),
                ..Options::default()
            },
        }
    }

    /// How many replies the whole job has.
    pub(crate) fn replies_due(&self) -> usize {
        if let JobPurpose::Pipeline(count) = self.purpose {
            count
        } else {
            1
        }
    }

    /// The memory of the job, its early replies and the arguments that it keeps.
    pub(crate) fn held_bytes(&self) -> usize {
        let beside = match &self.purpose {
            JobPurpose::Pipeline(_) => self.interleaved.bytes,
            JobPurpose::Mixed(own) => {
                size_of_val(&own[..]) + own.iter().flatten().map(OwnedArgs::weight).sum::<usize>()
            }
            JobPurpose::Watch(words) | JobPurpose::Pin(words) => words.weight(),
        };
        self.job.as_bytes().len() + self.early.bytes() + beside
    }
}
