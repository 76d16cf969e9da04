//! Jobs and their replies. A job is a batch of operations that a node sends to the leader at once. Its body and its
//! replies are opaque to all but its language. A no-touch job has the second form in language 0 too.
//!
//! ```text
//! in language 0:  flags | body
//! in another:     0x80 | is no-touch, language (7 bits) | flags | body
//! flags:          limit on replies (6 bits) | is a transaction | may write
//! ```

use std::ops::Range;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};

use crate::model::codec::Reader;
use crate::model::limits::{ENVELOPE_BYTES, JobLimits};

const MAY_WRITE: u8 = 1;
const TRANSACTION: u8 = 2;
/// Where the limit on replies lies in the flags. 0 means no limit. A value n below `LIMIT_STEPS_FROM` means 2^n bytes,
/// and a higher one n - 31 times `LIMIT_STEP_BYTES`.
const LIMIT_SHIFT: u32 = 2;
/// Steps are used only above [`JobLimits::SMALL`].
const LIMIT_STEPS_FROM: u8 = 32;
const LIMIT_STEP_BYTES: usize = 4 << 20;
const LIMIT_POWER_MAX: usize = 32 << 20;
/// The first byte of a job that names its language. It can't be mistaken for flags: it would mean a limit of one step,
/// which is always written as a power of two.
const LANGUAGE_FOLLOWS: u8 = LIMIT_STEPS_FROM << LIMIT_SHIFT;
const NO_TOUCH: u8 = 0x80;

pub const FEED_LANGUAGE: LanguageId = LanguageId(0x7f);

pub const GROUP_LANGUAGE: LanguageId = LanguageId(0x7e);

pub const FOLLOW_LANGUAGE: LanguageId = LanguageId(0x7d);

/// A language, flags, a body, and the key that the body declares. A job with an empty body does nothing.
#[derive(Clone, Debug, Eq)]
pub struct Job {
    bytes: Bytes,
    /// Where in `bytes` the declared key lies; `0..0` if there is none.
    key: Range<u32>,
    /// This field and the next are not encoded, so only the node that has made the job knows them.
    requests: u32,
    tables: Option<Arc<[TableUse]>>,
}

/// A table that a job reads or writes, in a language that has tables.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TableUse {
    pub name: Arc<str>,
    pub adds_data: bool,
}

/// The encoded replies of a job. There are none if the first one exceeded [`Job::replies_bytes_max`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Replies(pub Bytes);

/// Encodes a job. The caller keeps it within its [`JobLimits`].
#[derive(Clone, Debug)]
pub struct JobWriter(Vec<u8>);

/// Identifies a language in its jobs. A job may be sent in a new language only once all members of the cluster know it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LanguageId(pub u8);

impl LanguageId {
    /// False for the languages that every database has: of the feed, of coordinator tasks and of followers.
    #[inline]
    pub fn is_of_clients(self) -> bool {
        self.0 < FOLLOW_LANGUAGE.0
    }
}

impl Job {
    /// A job that another node has sent. It must pass [`Languages::check`](crate::Languages::check) before it runs.
    pub fn from_bytes(bytes: Bytes) -> Option<Self> {
        // A coordinator's request may carry all that another job has written.
        let bytes_max = if bytes.starts_with(&[LANGUAGE_FOLLOWS, GROUP_LANGUAGE.0]) {
            JobLimits::LARGE.writes_bytes + ENVELOPE_BYTES
        } else {
            JobLimits::LARGE.job_bytes
        };
        let is_valid = (flags_at(&bytes) + 1..=bytes_max).contains(&bytes.len());
        is_valid.then(|| Self::of(bytes))
    }

    fn of(bytes: Bytes) -> Self {
        Self {
            bytes,
            key: 0..0,
            requests: 0,
            tables: None,
        }
    }

    /// Says how many requests of clients the job stands for, in accounts and quotas.
    #[must_use]
    pub fn counting(self, requests: u32) -> Self {
        Self { requests, ..self }
    }

    /// Says to which tables' accounts and quotas the job belongs.
    #[must_use]
    pub fn using(self, tables: Arc<[TableUse]>) -> Self {
        let tables = Some(tables);
        Self { tables, ..self }
    }

    /// See [`Self::counting`]. The node's own jobs have none.
    #[inline]
    pub fn requests(&self) -> u32 {
        self.requests
    }

    /// See [`Self::using`].
    #[inline]
    pub fn tables(&self) -> &[TableUse] {
        self.tables.as_deref().unwrap_or_default()
    }

    #[inline]
    pub fn as_bytes(&self) -> &Bytes {
        &self.bytes
    }

    #[inline]
    pub fn language(&self) -> LanguageId {
        match self.bytes[..] {
            [LANGUAGE_FOLLOWS, language, ..] => LanguageId(language & !NO_TOUCH),
            _ => LanguageId(0),
        }
    }

    /// Reads the body, which the job's language has encoded.
    #[inline]
    pub fn body(&self) -> Reader<'_> {
        Reader::after(&self.bytes, flags_at(&self.bytes) + 1)
    }

    /// False if running the job twice does no harm. It may still delete expired keys.
    #[inline]
    pub fn may_write(&self) -> bool {
        self.flags() & MAY_WRITE != 0
    }

    /// True if it takes effect as a whole or not at all.
    #[inline]
    pub fn is_transaction(&self) -> bool {
        self.flags() & TRANSACTION != 0
    }

    /// True if what the job reads and writes does not count as used, for eviction.
    #[inline]
    pub fn is_no_touch(&self) -> bool {
        matches!(self.bytes[..], [LANGUAGE_FOLLOWS, language, ..] if language & NO_TOUCH != 0)
    }

    /// Makes the job [no-touch](Self::is_no_touch), unless it would get too long. Leaders before release 0.6.0 can't
    /// read such a job.
    #[must_use]
    pub fn without_touch(self) -> Self {
        let front = [LANGUAGE_FOLLOWS, self.language().0 | NO_TOUCH];
        let bytes = Bytes::from([&front, &self.bytes[flags_at(&self.bytes)..]].concat());
        if bytes.len() > JobLimits::LARGE.job_bytes {
            return self;
        }
        let shift = if self.key.start > 0 {
            (bytes.len() - self.bytes.len()) as u32
        } else {
            0
        };
        let key = self.key.start + shift..self.key.end + shift;
        Self { bytes, key, ..self }
    }

    /// Declares the key that the job uses first, so that it can be prefetched. `find` must return a slice of the body.
    pub fn declaring(mut self, find: impl FnOnce(&Self) -> Option<&[u8]>) -> Self {
        if let Some(key) = find(&self) {
            let start = key.as_ptr().addr().wrapping_sub(self.bytes.as_ptr().addr());
            let is_inside = start <= self.bytes.len() && key.len() <= self.bytes.len() - start;
            assert!(is_inside, "a job declares a part of its body");
            self.key = start as u32..(start + key.len()) as u32;
        }
        self
    }

    pub fn first_key(&self) -> Option<Bytes> {
        (self.key.start > 0).then(|| self.bytes.slice(self.key.start as usize..self.key.end as usize))
    }

    /// Limits the replies to `bytes`, rounded down: to a power of two up to 32 MiB. An operation whose reply exceeds
    /// the limit is rolled back, and the job ends before it. So this job may end without any reply.
    pub fn limit_replies(&mut self, bytes: usize) {
        let bits = if bytes < LIMIT_POWER_MAX + LIMIT_STEP_BYTES {
            bytes.max(2).ilog2() as u8
        } else {
            LIMIT_STEPS_FROM - 1 + (bytes / LIMIT_STEP_BYTES).min(32) as u8
        };
        let mut job = BytesMut::from(std::mem::take(&mut self.bytes));
        let at = flags_at(&job);
        let other_flags = job[at] & (MAY_WRITE | TRANSACTION);
        job[at] = other_flags | (bits << LIMIT_SHIFT);
        self.bytes = job.freeze();
    }

    /// The most bytes of replies that the caller takes.
    pub fn replies_bytes_max(&self) -> usize {
        match self.flags() >> LIMIT_SHIFT {
            0 => usize::MAX,
            bits @ ..LIMIT_STEPS_FROM => 1 << bits,
            bits => usize::from(bits + 1 - LIMIT_STEPS_FROM) * LIMIT_STEP_BYTES,
        }
    }

    /// The job without its last `bytes` bytes, and without a declared key.
    pub fn without_last(&self, bytes: usize, may_write: bool) -> Self {
        let mut rest = self.bytes[..self.bytes.len() - bytes].to_vec();
        if !may_write {
            rest[flags_at(&self.bytes)] &= !MAY_WRITE;
        }
        JobWriter(rest).finish()
    }

    /// A job that does nothing. Sent as a retry of this job's call, it gets the stored answer, or else stores an empty
    /// one, so that this job can no longer run.
    pub fn emptied(&self) -> Self {
        let mut writer = JobWriter::new(self.language());
        if self.may_write() {
            writer.set_may_write();
        }
        writer.finish()
    }

    #[inline]
    fn flags(&self) -> u8 {
        self.bytes[flags_at(&self.bytes)]
    }
}

/// The declared key follows from the bytes, so a job stays equal to itself on its way to another node.
impl PartialEq for Job {
    fn eq(&self, other: &Self) -> bool {
        self.bytes == other.bytes
    }
}

#[inline]
fn flags_at(job: &[u8]) -> usize {
    if job.first() == Some(&LANGUAGE_FOLLOWS) { 2 } else { 0 }
}

impl JobWriter {
    /// A job that only reads, with an empty body.
    pub fn new(language: LanguageId) -> Self {
        let mut out = Vec::with_capacity(192);
        if language != LanguageId(0) {
            out.extend([LANGUAGE_FOLLOWS, language.0]);
        }
        out.push(0);
        Self(out)
    }

    /// Marks the job as one that must not run twice.
    pub fn set_may_write(&mut self) {
        self.set(MAY_WRITE);
    }

    /// Marks the job as one that takes effect as a whole or not at all.
    pub fn set_transaction(&mut self) {
        self.set(TRANSACTION);
    }

    /// The encoding so far, to append the body to.
    #[inline]
    pub fn out(&mut self) -> &mut Vec<u8> {
        &mut self.0
    }

    /// The size of the job so far.
    #[inline]
    pub fn bytes(&self) -> usize {
        self.0.len()
    }

    /// The job, without a declared key.
    pub fn finish(self) -> Job {
        Job::of(self.0.into())
    }

    #[inline]
    fn set(&mut self, flag: u8) {
        let at = flags_at(&self.0);
        self.0[at] |= flag;
    }
}
