//! The commands that a connection hands to the leader at once.
//!
//! ```text
//! job:      flags | only in a transaction: count, (key, revision)... | command...
//! command:  count of words | word...
//! ```

use bytes::{Bytes, BytesMut};

use crate::codec::{Reader, put_bytes, put_number};
use crate::limits::{JobLimits, WORDS_MAX};
use crate::table::{Spec, find};

const MAY_WRITE: u8 = 1;
const TRANSACTION: u8 = 2;
/// The other bits of the flags limit the replies, unless they are 0: to 2^n bytes, or from `LIMIT_STEPS_FROM` on to n - 31 steps.
const LIMIT_SHIFT: u32 = 2;
/// Release 0.2 knows no steps. They are used only above [`JobLimits::SMALL`].
const LIMIT_STEPS_FROM: u8 = 32;
const LIMIT_STEP_BYTES: usize = 4 << 20;
const LIMIT_POWER_MAX: usize = 32 << 20;

/// A pipeline or a transaction, encoded.
///
/// Each command of a pipeline is all or nothing. A pipeline may end early: it then has fewer replies, at least one,
/// and the caller submits the rest. A transaction has one reply: an array, `NilArray` if a watched key has changed, or
/// an error if it has met a limit and written nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Job(Bytes);

impl Job {
    /// One command.
    pub fn of(words: &[&[u8]]) -> Self {
        let mut builder = JobBuilder::pipeline();
        builder.push(words);
        builder.finish()
    }

    /// Checks a job that another node has sent.
    pub fn from_bytes(bytes: Bytes) -> Option<Self> {
        if bytes.len() > JobLimits::LARGE.job_bytes {
            return None;
        }
        let job = Self(bytes);
        let mut reader = job.open(|_, _| {})?;
        while !reader.is_empty() {
            skip_command(&mut reader)?;
        }
        Some(job)
    }

    /// The encoding.
    pub fn as_bytes(&self) -> &Bytes {
        &self.0
    }

    /// False if running the job twice does no harm. It may still delete expired keys.
    pub fn may_write(&self) -> bool {
        self.0[0] & MAY_WRITE != 0
    }

    /// Limits the replies to so many bytes, rounded down: to a power of two up to 32 MiB. The command or transaction that exceeds
    /// them is taken back, and the job ends before it. So this job may end without any reply.
    pub fn limit_replies(&mut self, bytes: usize) {
        let bits = if bytes < LIMIT_POWER_MAX + LIMIT_STEP_BYTES {
            bytes.max(2).ilog2() as u8
        } else {
            LIMIT_STEPS_FROM - 1 + (bytes / LIMIT_STEP_BYTES).min(32) as u8
        };
        let mut job = BytesMut::from(std::mem::take(&mut self.0));
        job[0] = job[0] & (MAY_WRITE | TRANSACTION) | bits << LIMIT_SHIFT;
        self.0 = job.freeze();
    }

    /// The most bytes of replies that the caller takes.
    pub fn replies_bytes_max(&self) -> usize {
        match self.0[0] >> LIMIT_SHIFT {
            0 => usize::MAX,
            bits @ ..LIMIT_STEPS_FROM => 1 << bits,
            bits => usize::from(bits + 1 - LIMIT_STEPS_FROM) * LIMIT_STEP_BYTES,
        }
    }

    /// True for MULTI and EXEC.
    pub fn is_transaction(&self) -> bool {
        self.0[0] & TRANSACTION != 0
    }

    /// The first key of the first command, if it has a fixed place.
    pub fn first_key(&self) -> Option<Bytes> {
        let mut reader = self.open(|_, _| {})?;
        let words = reader.number()?;
        let place = u64::try_from(find(reader.slice()?)?.keys.0)
            .ok()
            .filter(|place| (1..words).contains(place))?;
        for _ in 1..place {
            reader.slice()?;
        }
        reader.bytes()
    }

    /// The watched keys, each with the revision that `TORC.WATCH` answered.
    pub fn watched(&self) -> Vec<(Bytes, u64)> {
        let mut watched = Vec::new();
        self.open(|key, revision| watched.push((self.0.slice_ref(key), revision)));
        watched
    }

    /// The words of each command.
    pub fn commands(&self) -> impl Iterator<Item = Vec<Bytes>> {
        let mut reader = self.open(|_, _| {});
        std::iter::from_fn(move || {
            let reader = reader.as_mut()?;
            (0..reader.number()?).map(|_| reader.bytes()).collect()
        })
    }

    /// What is left of a pipeline after so many commands.
    pub fn after(&self, commands: usize) -> Self {
        let mut rest = self.open(|_, _| {}).and_then(|mut reader| {
            (0..commands).try_for_each(|_| skip_command(&mut reader))?;
            Some(reader.rest())
        });
        Self(
            [&[self.0[0] & MAY_WRITE], &rest.get_or_insert_default()[..]]
                .concat()
                .into(),
        )
    }

    /// How many commands it has.
    pub fn count(&self) -> usize {
        let mut reader = self.open(|_, _| {});
        std::iter::from_fn(|| skip_command(reader.as_mut()?)).count()
    }

    /// Reads up to the first command.
    fn open(&self, mut on_watched: impl FnMut(&[u8], u64)) -> Option<Reader<'_>> {
        let mut reader = Reader::new(&self.0);
        if reader.byte()? & TRANSACTION != 0 {
            for _ in 0..count(&mut reader)? {
                on_watched(reader.slice()?, reader.number()?);
            }
        }
        Some(reader)
    }
}

fn count(reader: &mut Reader<'_>) -> Option<u64> {
    reader.number().filter(|&count| count <= WORDS_MAX as u64)
}

fn skip_command(reader: &mut Reader<'_>) -> Option<()> {
    (0..count(reader)?).try_for_each(|_| reader.slice().map(drop))
}

/// Builds a job. The caller keeps it within its [`JobLimits`] and `WORDS_MAX`.
#[derive(Clone, Debug)]
pub struct JobBuilder {
    out: Vec<u8>,
    commands: usize,
}

impl JobBuilder {
    /// Commands that run one after the other.
    pub fn pipeline() -> Self {
        let mut out = Vec::with_capacity(192);
        out.push(0);
        Self { out, commands: 0 }
    }

    /// Commands that run as one, unless a watched key has changed after its revision.
    pub fn transaction(watched: &[(Bytes, u64)]) -> Self {
        let mut out = vec![TRANSACTION];
        put_number(&mut out, watched.len() as u64);
        for (key, revision) in watched {
            put_bytes(&mut out, key);
            put_number(&mut out, *revision);
        }
        Self { out, commands: 0 }
    }

    /// Adds a command, its name first.
    pub fn push(&mut self, words: impl IntoIterator<Item: AsRef<[u8]>, IntoIter: ExactSizeIterator>) {
        let words = words.into_iter();
        put_number(&mut self.out, words.len() as u64);
        for (place, word) in words.enumerate() {
            if place == 0 && find(word.as_ref()).is_some_and(Spec::may_write) {
                self.out[0] |= MAY_WRITE;
            }
            put_bytes(&mut self.out, word.as_ref());
        }
        self.commands += 1;
    }

    /// The size of the job so far.
    pub fn bytes(&self) -> usize {
        self.out.len()
    }

    /// How many commands it has so far.
    pub fn commands(&self) -> usize {
        self.commands
    }

    /// The job.
    pub fn finish(self) -> Job {
        Job(self.out.into())
    }
}
