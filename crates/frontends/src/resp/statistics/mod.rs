//! What a node counts of its Redis clients' commands, for INFO, SLOWLOG and LATENCY.
//!
//! A command's time runs from its arrival to its reply, so it includes the disk and the other nodes. The clock is not
//! read for each command, so one that is answered at once from memory counts as taking no time. So does a blocking
//! command, whose wait is no slowness.

mod slow_log;

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use torc_redis::Reply;

use crate::resp::mutex::lock;
use crate::resp::table::{CommandSpec, NUMBERS_END, READ};
pub(crate) use slow_log::{SlowCommand, SlowLog, Spike};

/// Bucket n of a histogram counts times of up to 2^n microseconds.
const BUCKETS: usize = 26;
/// The kinds of errors are bounded, because scripts can invent any number of them.
const ERROR_KINDS_MAX: usize = 128;
const ERROR_KIND_BYTES_MAX: usize = 32;

#[derive(Debug)]
pub struct Statistics {
    /// Indexed by the command's number in the command table.
    commands: Box<[Counts]>,
    errors: Mutex<BTreeMap<String, u64>>,
    totals: [AtomicU64; Total::MemcachedSets as usize + 1],
    pub(crate) slow_log: SlowLog,
}

#[derive(Clone, Copy, Debug)]
pub enum Total {
    InputBytes,
    OutputBytes,
    Errors,
    /// Reads that found something.
    Hits,
    Misses,
    MemcachedHits,
    MemcachedMisses,
    MemcachedSets,
}

#[derive(Debug, Default)]
pub(crate) struct Counts {
    pub histogram: [AtomicU64; BUCKETS],
    pub time_us: AtomicU64,
    /// Commands that were refused before they began. They don't count as calls.
    pub rejected: AtomicU64,
    pub failed: AtomicU64,
}

/// One step of a cumulative histogram: this many calls took at most `bound_us`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HistogramStep {
    pub bound_us: u64,
    pub calls: u64,
}

impl Counts {
    pub(crate) fn calls(&self) -> u64 {
        self.histogram.iter().map(|count| count.load(Relaxed)).sum()
    }

    /// The cumulative histogram, without the steps that add no calls.
    pub(crate) fn cumulative(&self) -> Vec<HistogramStep> {
        let counts = self.histogram.iter().map(|count| count.load(Relaxed));
        let mut sum = 0;
        let add = |(bucket, count): (usize, u64)| {
            sum += count;
            (count > 0).then_some(HistogramStep {
                bound_us: 1 << bucket,
                calls: sum,
            })
        };
        counts.enumerate().filter_map(add).collect()
    }
}

impl Default for Statistics {
    fn default() -> Self {
        Self {
            commands: (0..NUMBERS_END).map(|_| Counts::default()).collect(),
            errors: Mutex::default(),
            totals: Default::default(),
            slow_log: SlowLog::default(),
        }
    }
}

impl Statistics {
    #[inline]
    pub fn add(&self, total: Total, count: u64) {
        if count > 0 {
            self.totals[total as usize].fetch_add(count, Relaxed);
        }
    }

    pub(crate) fn total(&self, total: Total) -> u64 {
        self.totals[total as usize].load(Relaxed)
    }

    /// Sets the time from which a command enters the slow log.
    pub fn set_slow_us(&self, time_us: i64) {
        self.slow_log.slow_us.store(time_us, Relaxed);
    }

    pub(crate) fn of(&self, spec: &CommandSpec) -> &Counts {
        &self.commands[usize::from(spec.number)]
    }

    /// Counts an error by its first word.
    pub(crate) fn record_error(&self, line: &[u8]) {
        let word = line
            .iter()
            .take_while(|byte| byte.is_ascii_alphanumeric() || **byte == b'_');
        let kind = String::from_iter(word.take(ERROR_KIND_BYTES_MAX).map(|byte| char::from(*byte)));
        let mut errors = lock(&self.errors);
        let is_kept = !kind.is_empty() && (errors.len() < ERROR_KINDS_MAX || errors.contains_key(&kind));
        *errors.entry(if is_kept { kind } else { "ERR".into() }).or_default() += 1;
        self.add(Total::Errors, 1);
    }

    pub(crate) fn errors(&self) -> BTreeMap<String, u64> {
        lock(&self.errors).clone()
    }

    /// CONFIG RESETSTAT.
    pub(crate) fn reset(&self) {
        let of_commands = self.commands.iter().flat_map(|counts| {
            counts
                .histogram
                .iter()
                .chain([&counts.time_us, &counts.rejected, &counts.failed])
        });
        of_commands
            .chain(&self.totals)
            .for_each(|count| count.store(0, Relaxed));
        lock(&self.errors).clear();
    }
}

/// What a reply says about its command.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ReplyKind<'a> {
    Error(&'a [u8]),
    /// How many values the command has found, and how many were absent.
    Found {
        hits: u64,
        misses: u64,
    },
}

impl<'a> ReplyKind<'a> {
    const HIT: Self = Self::Found { hits: 1, misses: 0 };
    const MISS: Self = Self::Found { hits: 0, misses: 1 };

    pub(crate) fn of_reply(spec: &CommandSpec, reply: &'a Reply) -> Self {
        match reply {
            Reply::Error(line) => Self::Error(line),
            Reply::Array(values) if spec.name == "mget" => {
                let misses = values.iter().filter(|value| **value == Reply::Nil).count();
                Self::Found {
                    hits: (values.len() - misses) as u64,
                    misses: misses as u64,
                }
            }
            Reply::Nil | Reply::NilArray | Reply::Integer(0 | -2) => Self::MISS,
            Reply::Array(items) | Reply::Set(items) if items.is_empty() => Self::MISS,
            Reply::Map(pairs) | Reply::Pairs(pairs) if pairs.is_empty() => Self::MISS,
            _ => Self::HIT,
        }
    }

    /// Classifies a reply that is already encoded.
    #[inline]
    pub(crate) fn of_bytes(spec: &CommandSpec, reply: &'a [u8]) -> Self {
        match reply {
            [b'-', line @ ..] => Self::Error(line),
            [b'*', ..] if spec.name == "mget" => Self::of_strings(reply),
            [b'_', ..] | [b'$' | b'*', b'-', ..] | [b'*' | b'%' | b':', b'0', ..] | b":-2\r\n" => Self::MISS,
            _ => Self::HIT,
        }
    }

    /// Counts the strings and the nils in an encoded reply to MGET.
    fn of_strings(array: &[u8]) -> Self {
        let mut rest = array;
        let mut hits = 0;
        let mut lines = 0_u64;
        while let Some(end) = rest.iter().position(|byte| *byte == b'\r') {
            let length = rest[..end]
                .strip_prefix(b"$")
                .and_then(torc_redis::memcached::number::<usize>);
            hits += u64::from(length.is_some());
            lines += 1;
            rest = rest
                .get(end + 2 + length.map_or(0, |length| length + 2)..)
                .unwrap_or_default();
        }
        Self::Found {
            hits,
            misses: lines.saturating_sub(1 + hits),
        }
    }
}

/// A connection's latest run of identical commands with equal times, not yet added to the node's statistics. Adding
/// each command at once would make the threads contend for the counters.
#[derive(Debug, Default)]
pub(crate) struct Tally {
    /// The command's number in the command table.
    number: u16,
    /// The time that each of the calls took.
    time_us: u64,
    calls: u64,
    hits: u64,
    misses: u64,
}

impl Tally {
    #[inline]
    pub(crate) fn record(&mut self, statistics: &Statistics, spec: &CommandSpec, time_us: u64, kind: ReplyKind<'_>) {
        if self.number != spec.number || self.time_us != time_us {
            self.flush(statistics);
            self.number = spec.number;
            self.time_us = time_us;
        }
        self.calls += 1;
        match kind {
            ReplyKind::Found { hits, misses } if spec.has(READ) && spec.keys.0 > 0 => {
                self.hits += hits;
                self.misses += misses;
            }
            ReplyKind::Found { .. } => {}
            ReplyKind::Error(line) => {
                statistics.of(spec).failed.fetch_add(1, Relaxed);
                statistics.record_error(line);
            }
        }
    }

    pub(crate) fn flush(&mut self, statistics: &Statistics) {
        let Self {
            number,
            time_us,
            calls,
            hits,
            misses,
        } = std::mem::take(self);
        if calls == 0 {
            return;
        }
        let counts = &statistics.commands[usize::from(number)];
        let bucket = time_us.next_power_of_two().ilog2();
        counts.histogram[(bucket as usize).min(BUCKETS - 1)].fetch_add(calls, Relaxed);
        if time_us > 0 {
            counts.time_us.fetch_add(calls * time_us, Relaxed);
        }
        statistics.add(Total::Hits, hits);
        statistics.add(Total::Misses, misses);
    }
}
