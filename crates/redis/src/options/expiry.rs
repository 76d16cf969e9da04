//! The times that commands give, and the options of EXPIRE and its kin.

use std::ops::Range;

use crate::options::words::Words;
use crate::protocol::error::{Error, Result};
use crate::protocol::word::Word;

/// How a command counts time.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TimeUnit {
    pub(crate) ms: i64,
    /// True if the time counts from 1970, not from now.
    pub is_date: bool,
}

impl TimeUnit {
    /// The unit that a command's name implies: `P...` counts milliseconds, `...AT` and `...TIME` count from 1970.
    pub fn of_command(name: &[u8]) -> Self {
        let ends_with = |end: &str| name[name.len().saturating_sub(end.len())..].is(end);
        Self {
            ms: if name[..1].is("p") { 1 } else { 1000 },
            is_date: ends_with("at") || ends_with("time"),
        }
    }

    pub(crate) fn of_option(word: &[u8]) -> Option<Self> {
        ["ex", "px", "exat", "pxat"]
            .iter()
            .any(|option| word.is(option))
            .then(|| Self::of_command(word))
    }

    /// The number in word `at`, in milliseconds. `now_ms` counts from 1970.
    ///
    /// # Errors
    /// The word is no integer, or its date does not fit 64 bits.
    pub fn parse(self, words: &(impl Words + ?Sized), at: usize, now_ms: u64) -> Result<i64> {
        let fits = |ms: &i64| self.is_date || ms.checked_add_unsigned(now_ms).is_some();
        let ms = words.word(at).integer()?.checked_mul(self.ms);
        ms.filter(fits).ok_or_else(|| invalid_time(words))
    }

    /// As [`parse`](Self::parse), for the commands that take only a time above 0.
    ///
    /// # Errors
    /// Those of `parse`, and a time of 0 or less.
    pub fn parse_positive(self, words: &(impl Words + ?Sized), at: usize, now_ms: u64) -> Result<i64> {
        match self.parse(words, at, now_ms)? {
            ..=0 => Err(invalid_time(words)),
            ms => Ok(ms),
        }
    }

    /// Converts milliseconds to this unit, rounding up.
    pub(crate) fn count(self, ms: u64) -> u64 {
        ms.div_ceil(self.ms as u64)
    }
}

pub(crate) fn invalid_time(words: &(impl Words + ?Sized)) -> Error {
    let command = words.word(0).shown().to_lowercase();
    Error::new(format!("ERR invalid expire time in '{command}' command"))
}

/// Which of the options NX, XX, GT and LT a command has.
#[derive(Clone, Copy, Default, Debug)]
pub struct ExpireConditions {
    /// Only if there is no expiry.
    pub nx: bool,
    /// Only if there is an expiry.
    pub xx: bool,
    /// Only if the new expiry is later.
    pub gt: bool,
    /// Only if the new expiry is earlier.
    pub lt: bool,
}

impl ExpireConditions {
    /// Parses the words at these indexes.
    ///
    /// # Errors
    /// An unknown option, or two that contradict each other.
    pub fn parse(words: &(impl Words + ?Sized), indexes: Range<usize>) -> Result<Self> {
        let mut given = Self::default();
        for at in indexes {
            match words.word(at) {
                word if word.is("nx") => given.nx = true,
                word if word.is("xx") => given.xx = true,
                word if word.is("gt") => given.gt = true,
                word if word.is("lt") => given.lt = true,
                word => return Err(Error::new(format!("ERR Unsupported option {}", word.shown()))),
            }
        }
        if given.nx && (given.xx || given.gt || given.lt) {
            Err(Error::fixed(
                "ERR NX and XX, GT or LT options at the same time are not compatible",
            ))
        } else if given.gt && given.lt {
            Err(Error::fixed(
                "ERR GT and LT options at the same time are not compatible",
            ))
        } else {
            Ok(given)
        }
    }

    /// True if the conditions don't let `ms` replace the old expiry, which is `None` for a key or field without one.
    pub(crate) fn refuse(self, ms: i64, old_ms: Option<u64>) -> bool {
        match old_ms.map(|old_ms| i128::from(ms).cmp(&old_ms.into())) {
            Some(order) => self.nx || (self.gt && order.is_le()) || (self.lt && order.is_ge()),
            None => self.xx || self.gt,
        }
    }
}
