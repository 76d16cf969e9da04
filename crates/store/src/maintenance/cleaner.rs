//! The cleaner: the thread that rewrites value files, to free the space of dead values and to mend damage. It is not
//! the merger, since neither may wait for the other.

use std::io::ErrorKind;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use crate::base::lock::lock;
use crate::base::priority::{give_way, renew_rests};
use crate::shared::state::Shared;
use crate::tables::value_repair::ValueRepairs;
use crate::values::choice::Urgency;

const PERIOD: Duration = Duration::from_millis(200);
const FAILED_PERIOD: Duration = Duration::from_secs(5);
/// The store is at rest once nothing was flushed for this long.
const REST_AFTER: Duration = Duration::from_secs(30);
/// The garbage of one file is measured again this often, in case the flushes' samples have missed some.
const MEASURE_PERIOD: Duration = Duration::from_secs(5);

struct Cleaner<'a> {
    shared: &'a Shared,
    repairs: ValueRepairs,
    /// The count of flushes, and since when it has stood.
    flushes: (u64, Instant),
    measure_at: Instant,
    /// Cleaning has failed, and waits until then.
    retry_at: Instant,
    reported: Option<ErrorKind>,
}

/// Cleans until the store is closed.
pub(crate) fn clean(shared: &Shared) {
    give_way();
    let now = Instant::now();
    let mut cleaner = Cleaner {
        shared,
        repairs: ValueRepairs::default(),
        flushes: (0, now),
        measure_at: now + MEASURE_PERIOD,
        retry_at: now,
        reported: None,
    };
    while !shared.queue.is_closed() {
        renew_rests();
        let is_repairing = cleaner.repair();
        let has_cleaned = cleaner.clean();
        let begun = Instant::now();
        let has_measured = cleaner.measure();
        if !is_repairing && !has_cleaned {
            std::thread::park_timeout(if has_measured { begun.elapsed() } else { PERIOD });
        }
    }
}

impl Cleaner<'_> {
    fn repair(&mut self) -> bool {
        let shared = self.shared;
        let progress = (self.repairs).step(&shared.tables, Instant::now(), &|name| shared.is_in_log(name));
        if progress.awaits_flush
            && let [only] = lock(&shared.unflushed).segments.make_contiguous()
        {
            shared.queue.end_segment(only.segment.number);
        }
        progress.has_more
    }

    fn clean(&mut self) -> bool {
        let tables = &self.shared.tables;
        let has_cleaned = Instant::now() >= self.retry_at && self.try_to_clean();
        if !has_cleaned {
            // Writers that waited would wait in vain.
            tables.values.debt_bytes.store(0, Relaxed);
        }
        has_cleaned
    }

    fn try_to_clean(&mut self) -> bool {
        let urgency = self.urgency();
        let Shared { tables, stats, .. } = self.shared;
        let is_gradual = || tables.are_rests_allowed() && tables.values.debt_bytes.load(Relaxed) == 0;
        let cleaned = (tables.values.delete_retired(is_gradual)).and_then(|()| tables.clean(urgency));
        let kind = cleaned.as_ref().err().map(std::io::Error::kind);
        let before = std::mem::replace(&mut self.reported, kind);
        match cleaned {
            Ok(None) => false,
            Ok(Some(cleaned)) => {
                let mut stats = lock(stats);
                stats.cleaner_read_bytes += cleaned.read_bytes;
                stats.cleaner_written_bytes += cleaned.written_bytes;
                true
            }
            // The damaged file is left to its repair, and the next one is chosen.
            Err(error) if error.kind() == ErrorKind::InvalidData => true,
            Err(error) if error.kind() == ErrorKind::Interrupted => false,
            Err(error) => {
                if kind != before {
                    tracing::error!(%error, "value files can't be cleaned for now");
                }
                self.retry_at = Instant::now() + FAILED_PERIOD;
                false
            }
        }
    }

    fn urgency(&mut self) -> Urgency {
        let flushes = self.shared.tables.values.flushes.load(Relaxed);
        if flushes != self.flushes.0 {
            self.flushes = (flushes, Instant::now());
        }
        if self.shared.is_space_short.load(Relaxed) {
            Urgency::SpaceIsShort
        } else if self.flushes.1.elapsed() > REST_AFTER {
            Urgency::AtRest
        } else {
            Urgency::WhileWriting
        }
    }

    /// After a start, the garbage of all files is unknown. They are measured for up to half of the time.
    fn measure(&mut self) -> bool {
        let tables = &self.shared.tables;
        if tables.measure_garbage(true) {
            return true;
        } else if Instant::now() >= self.measure_at {
            self.measure_at = Instant::now() + MEASURE_PERIOD;
            tables.measure_garbage(false);
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use crate::commit::testing::new_log;
    use crate::tables::tests::cleaning::{clean, condemn_all};
    use crate::tables::tests::long_values::{assert_holds, name, write};
    use crate::values::choice::Urgency;

    /// A loss of power may take the newer version, and the tables then lead to the older one again.
    #[test]
    fn a_newer_version_in_the_log_condemns_no_value() {
        let (_dir, shared, mut writer) = new_log();
        write(&shared.tables, 0..3, 1);
        writer.write_now(|batch| batch.remove(&name(1))).expect("written");
        condemn_all(&shared.tables);
        assert_eq!(clean(&shared.tables, Urgency::WhileWriting), 1);
        assert_holds(&shared.tables, 0..3, 1);
    }
}
