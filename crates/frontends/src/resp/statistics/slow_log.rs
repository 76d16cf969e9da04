//! The last slow commands for SLOWLOG, and the slowest of each second for LATENCY.

use std::collections::VecDeque;
use std::sync::atomic::AtomicI64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Mutex, MutexGuard};

use crate::resp::mutex::lock;

/// The limits on the words of a slow command and on the history of spikes, as in Redis.
const WORDS_MAX: usize = 32;
const WORD_BYTES_MAX: usize = 128;
const SPIKES_MAX: usize = 160;

#[derive(Debug)]
pub(crate) struct SlowLog {
    /// `slowlog-log-slower-than`; negative for none.
    pub slow_us: AtomicI64,
    /// `slowlog-max-len`.
    pub length_max: AtomicI64,
    /// `latency-monitor-threshold`; 0 for none.
    pub spike_ms: AtomicI64,
    kept: Mutex<Kept>,
}

#[derive(Debug, Default)]
pub(crate) struct Kept {
    /// The newest first, each with its id.
    pub commands: VecDeque<(u64, SlowCommand)>,
    next_id: u64,
    /// The oldest first.
    pub spikes: VecDeque<Spike>,
    pub spike_ms_max: u64,
}

/// The time of the slowest command in one second.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Spike {
    /// Seconds since 1970.
    pub at_seconds: u64,
    pub time_ms: u64,
}

#[derive(Clone, Debug)]
pub(crate) struct SlowCommand {
    pub at_seconds: u64,
    pub time_us: u64,
    pub words: Vec<Vec<u8>>,
    /// The command's bucket. A client that may not read it is shown only the command's name.
    pub bucket: String,
    pub address: String,
    pub client_name: String,
}

impl SlowCommand {
    /// The first of a command's `count` words, cut as Redis cuts them.
    pub(crate) fn shown<'a>(words: impl Iterator<Item = &'a [u8]>, count: usize) -> Vec<Vec<u8>> {
        let cut = |word: &[u8]| match word.split_at_checked(WORD_BYTES_MAX) {
            Some((front, rest @ [_, ..])) => [front, format!("... ({} more bytes)", rest.len()).as_bytes()].concat(),
            _ => word.to_vec(),
        };
        let mut shown = Vec::from_iter(words.take(WORDS_MAX - usize::from(count > WORDS_MAX)).map(cut));
        if shown.len() < count {
            shown.push(format!("... ({} more arguments)", count - shown.len()).into());
        }
        shown
    }
}

impl Default for SlowLog {
    fn default() -> Self {
        Self {
            slow_us: (-1).into(),
            length_max: 128.into(),
            spike_ms: 0.into(),
            kept: Mutex::default(),
        }
    }
}

impl SlowLog {
    /// The greatest `slowlog-max-len`. Each entry takes up to 4 KB.
    pub(crate) const LENGTH_MAX: i64 = 4_096;

    pub(crate) fn kept(&self) -> MutexGuard<'_, Kept> {
        lock(&self.kept)
    }

    #[inline]
    pub(crate) fn wants(&self, time_us: u64) -> bool {
        self.is_slow(time_us) || self.is_spike(time_us)
    }

    fn is_slow(&self, time_us: u64) -> bool {
        time_us >= self.slow_us.load(Relaxed).cast_unsigned()
    }

    fn is_spike(&self, time_us: u64) -> bool {
        (1..=time_us / 1_000).contains(&self.spike_ms.load(Relaxed).cast_unsigned())
    }

    pub(crate) fn add(&self, command: SlowCommand) {
        let kept = &mut *self.kept();
        let second = command.at_seconds;
        let ms = command.time_us / 1_000;
        if self.is_spike(command.time_us) {
            let before = kept
                .spikes
                .pop_back_if(|last| last.at_seconds == second)
                .map_or(0, |last| last.time_ms);
            kept.spikes.push_back(Spike {
                at_seconds: second,
                time_ms: ms.max(before),
            });
            kept.spikes.drain(..kept.spikes.len().saturating_sub(SPIKES_MAX));
            kept.spike_ms_max = kept.spike_ms_max.max(ms);
        }
        if self.is_slow(command.time_us) {
            kept.commands.push_front((kept.next_id, command));
            kept.commands.truncate(self.length_max.load(Relaxed) as usize);
            kept.next_id += 1;
        }
    }
}
