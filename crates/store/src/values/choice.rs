//! Which value files the cleaner rewrites next. It goes by estimates, so a wrong choice costs time and never a value.

use std::ops::Range;

/// From this share of garbage in all files on, the file with the largest share is cleaned. Under uniform overwrites
/// that has about twice as much.
const CLEANING_PERCENT: u64 = 20;
/// From this share on, the cleaner takes no rests.
pub(crate) const HURRYING_PERCENT: u64 = 23;
/// Above this share, writers get only as much space as the cleaner frees.
pub(super) const SLOWING_PERCENT: u64 = 25;
/// A file of less than one such part of the usual size is small.
const SMALL_PART: u64 = 8;
/// So many small files in a row are joined, even without garbage.
const SMALL_FILES_MIN: usize = 8;
/// One rewrite reads at most so many files, and so many times the usual size.
const JOINED_FILES_MAX: usize = 64;
const READ_FACTOR_MAX: u64 = 4;

/// What the choice knows of a file.
#[derive(Clone, Copy)]
pub(crate) struct Candidate {
    pub bytes: u64,
    pub garbage_bytes: u64,
}

/// How much garbage makes a single file worth its rewrite. The value is a percentage.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Urgency {
    /// More of its values are going to die, and would be copied in vain.
    WhileWriting = 60,
    AtRest = 25,
    SpaceIsShort = 3,
}

impl Candidate {
    fn has(self, percent: u64) -> bool {
        self.garbage_bytes > 0 && self.garbage_bytes * 100 >= self.bytes * percent
    }

    fn share(self) -> f64 {
        self.garbage_bytes as f64 / self.bytes.max(1) as f64
    }

    fn plus(self, other: Self) -> Self {
        Self {
            bytes: self.bytes + other.bytes,
            garbage_bytes: self.garbage_bytes + other.garbage_bytes,
        }
    }
}

/// The neighbours to rewrite as one file. A file that is `None` must stay as it is.
pub(crate) fn choose(files: &[Option<Candidate>], file_bytes: u64, urgency: Urgency) -> Option<Range<usize>> {
    let all = files.iter().flatten().copied().reduce(Candidate::plus)?;
    let percent = match all.has(CLEANING_PERCENT) {
        true => CLEANING_PERCENT.min(urgency as u64),
        false => urgency as u64,
    };
    let is_small = |file: &Option<Candidate>| file.is_some_and(|file| file.bytes < file_bytes / SMALL_PART);
    let worth = files.iter().enumerate();
    let worth = worth.filter_map(|(at, file)| Some((at, file.filter(|file| file.has(percent))?.share())));
    let worst = worth.max_by(|(_, a), (_, b)| a.total_cmp(b));
    let first = match worst {
        // Neighbours may need more room than there is.
        Some((at, _)) if urgency == Urgency::SpaceIsShort => return Some(at..at + 1),
        Some((at, _)) => at,
        None => files
            .windows(SMALL_FILES_MIN)
            .position(|row| row.iter().all(is_small))?,
    };
    // A neighbour comes along if it is small, or would soon be cleaned itself.
    let neighbour_percent = worst.map_or(100, |(_, share)| (share * 100.0) as u64 * 2 / 3);
    let mut chosen = first..first + 1;
    let mut sum = files[first]?;
    let mut takes = |at: Option<usize>, count: usize| {
        let Some(&Some(file)) = at.and_then(|at| files.get(at)) else {
            return false;
        };
        let with = sum.plus(file);
        let fits = with.bytes - with.garbage_bytes <= file_bytes && with.bytes <= READ_FACTOR_MAX * file_bytes;
        let is_taken = fits && count < JOINED_FILES_MAX && (is_small(&Some(file)) || file.has(neighbour_percent));
        if is_taken {
            sum = with;
        }
        is_taken
    };
    while takes(Some(chosen.end), chosen.len()) {
        chosen.end += 1;
    }
    while takes(chosen.start.checked_sub(1), chosen.len()) {
        chosen.start -= 1;
    }
    Some(chosen)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chosen(files: &[(u64, u64)], urgency: Urgency) -> Option<Range<usize>> {
        let candidate =
            |&(bytes, garbage_bytes): &(u64, u64)| (bytes > 0).then_some(Candidate { bytes, garbage_bytes });
        choose(&Vec::from_iter(files.iter().map(candidate)), 100, urgency)
    }

    #[test]
    fn a_file_waits_for_more_garbage_unless_there_is_too_much_in_all() {
        let files = [(100, 0), (100, 30), (100, 10)];
        assert_eq!(chosen(&files, Urgency::WhileWriting), None);
        assert_eq!(chosen(&files, Urgency::AtRest), Some(1..2));
        assert_eq!(
            chosen(&[(100, 20), (100, 30), (100, 10)], Urgency::WhileWriting),
            Some(1..2)
        );
        assert_eq!(chosen(&[(100, 0), (100, 5)], Urgency::SpaceIsShort), Some(1..2));
        assert_eq!(chosen(&[(100, 0), (100, 0)], Urgency::SpaceIsShort), None);
    }

    #[test]
    fn neighbours_are_joined_while_they_fit_but_not_across_a_file_that_must_stay() {
        let files = [(5, 0), (0, 0), (5, 0), (100, 70), (100, 60), (100, 60)];
        assert_eq!(chosen(&files, Urgency::WhileWriting), Some(2..5));
        assert_eq!(chosen(&files, Urgency::SpaceIsShort), Some(3..4));
        assert_eq!(chosen(&[(5, 0); 7], Urgency::AtRest), None);
        assert_eq!(chosen(&[(5, 0); 30], Urgency::WhileWriting), Some(0..20));
    }
}
