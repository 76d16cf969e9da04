//! The names in the folder of value files. They alone say which files are in force, so there is no manifest.
//! ```text
//! FIRST-END-GENERATION   a value file with numbers from FIRST up to END; all in hexadecimal
//! END.end                an empty file: all numbers below END belong to some value file
//! ```

use std::cmp::Reverse;
use std::fmt::{self, Display};
use std::io;
use std::ops::Range;

use crate::disk::errors::damaged;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct FileName {
    pub first: u64,
    pub end: u64,
    /// 1 for the file of a flush. A rewrite is higher than all that it replaces. 0 stands for a file that is missing.
    pub generation: u64,
}

/// What the names of a folder amount to.
#[derive(PartialEq, Eq, Debug, Default)]
pub(super) struct Listing {
    /// In order, and without gaps.
    pub in_force: Vec<FileName>,
    /// The files whose rewrite is in force.
    pub replaced: Vec<FileName>,
}

impl FileName {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let mut numbers = text.split('-').map(|number| u64::from_str_radix(number, 16).ok());
        let name = Self {
            first: numbers.next()??,
            end: numbers.next()??,
            generation: numbers.next()??,
        };
        (name.first < name.end && name.to_string() == text).then_some(name)
    }

    pub(super) fn missing(first: u64, end: u64) -> Self {
        let generation = 0;
        Self { first, end, generation }
    }

    pub(super) fn is_missing(self) -> bool {
        self.generation == 0
    }
}

impl Display for FileName {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{:012x}-{:012x}-{:x}", self.first, self.end, self.generation)
    }
}

pub(super) fn end_mark(end: u64) -> String {
    format!("{end:012x}.end")
}

pub(super) fn parse_end_mark(text: &str) -> Option<u64> {
    let end = u64::from_str_radix(text.strip_suffix(".end")?, 16).ok()?;
    (end_mark(end) == text).then_some(end)
}

impl Listing {
    /// A rewrite covers the whole ranges of the files that it replaces, so the widest and then the latest file wins.
    /// The listing covers at least `numbers`.
    pub(super) fn of(mut names: Vec<FileName>, numbers: Range<u64>) -> io::Result<Self> {
        names.sort_by_key(|name| (name.first, Reverse(name.end), Reverse(name.generation)));
        let mut listing = Self::default();
        let mut end = numbers.start;
        for name in names {
            if name.end <= end {
                listing.replaced.push(name);
                continue;
            } else if name.first < end {
                return Err(damaged(format_args!("the value file {name} overlaps another one")));
            } else if name.first > end {
                listing.in_force.push(FileName::missing(end, name.first));
            }
            listing.in_force.push(name);
            end = name.end;
        }
        if numbers.end > end {
            listing.in_force.push(FileName::missing(end, numbers.end));
        }
        Ok(listing)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(numbers: &[[u64; 3]]) -> Vec<FileName> {
        Vec::from_iter(
            numbers
                .iter()
                .map(|&[first, end, generation]| FileName { first, end, generation }),
        )
    }

    #[test]
    fn rewrites_win_and_gaps_are_missing_files() {
        let found = names(&[[0, 5, 1], [5, 9, 3], [0, 9, 4], [12, 20, 1], [12, 20, 2]]);
        let listing = Listing::of(found, 0..25).expect("they fit");
        assert_eq!(
            listing.in_force,
            names(&[[0, 9, 4], [9, 12, 0], [12, 20, 2], [20, 25, 0]])
        );
        assert_eq!(listing.replaced, names(&[[0, 5, 1], [5, 9, 3], [12, 20, 1]]));
        assert!(Listing::of(names(&[[0, 5, 1], [4, 9, 1]]), 0..0).is_err());
    }

    #[test]
    fn only_the_exact_form_is_a_name() {
        let name = "00000000000a-00000000001f-2";
        assert_eq!(FileName::parse(name), names(&[[10, 31, 2]]).pop());
        for other in [
            "a-1f-2",
            &format!("{name}.bak"),
            &format!("{name}-1"),
            "00000000001f-00000000000a-2",
        ] {
            assert_eq!(FileName::parse(other), None, "{other}");
        }
        assert_eq!(["00000000001f.end", "1f.end"].map(parse_end_mark), [Some(31), None]);
    }
}
