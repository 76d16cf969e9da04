//! How often peers lack in memory what this node asks them to compare. A node that is no replica can't tell beforehand,
//! and a comparison that fails only adds a round trip. So it compares few reads while the data exceed the caches.

/// One read in so many is compared in any case, to notice when the caches are warm.
const PROBE_EVERY: u32 = 32;
/// The share of misses is an average over about so many reads.
const WINDOW: f32 = 64.0;
/// Above this share, comparisons cost more than they save.
const SHARE_MAX: f32 = 0.25;

#[derive(Debug, Default)]
pub(crate) struct CacheMisses {
    share: f32,
    skipped: u32,
}

impl CacheMisses {
    pub(crate) fn record(&mut self, is_miss: bool) {
        self.share += (f32::from(is_miss) - self.share) / WINDOW;
    }

    /// True if a read that begins now should be compared.
    pub(crate) fn is_worth_comparing(&mut self) -> bool {
        self.skipped = (self.skipped + 1) % PROBE_EVERY;
        self.share <= SHARE_MAX || self.skipped == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How many of 3,200 reads are compared.
    fn compared(misses: &mut CacheMisses, is_miss: bool) -> usize {
        let mut count = 0;
        for _ in 0..3_200 {
            if misses.is_worth_comparing() {
                misses.record(is_miss);
                count += 1;
            }
        }
        count
    }

    #[test]
    fn few_reads_are_compared_while_they_miss_and_all_once_they_hit_again() {
        let mut misses = CacheMisses::default();
        assert_eq!(compared(&mut misses, false), 3_200);
        assert!((100..130).contains(&compared(&mut misses, true)));
        compared(&mut misses, false);
        assert_eq!(compared(&mut misses, false), 3_200);
    }
}
