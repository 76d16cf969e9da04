//! The arguments of SCAN, HRANDFIELD and their kin.

use crate::options::words::{Words, signed};
use crate::protocol::error::{Error, Result};
use crate::protocol::number;
use crate::protocol::word::Word;

/// The COUNT of a scan that names none, as in Redis.
const COUNT_DEFAULT: u64 = 10;

/// What a scan lists, which decides its options.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Scanned {
    /// SCAN, which also takes TYPE.
    Keys,
    /// HSCAN, which also takes NOVALUES.
    Fields,
    /// SSCAN and ZSCAN.
    Members,
}

/// The options behind a scan's cursor. Of a repeated option the last counts.
#[derive(Clone, Copy, Debug)]
pub struct ScanOptions {
    /// COUNT, at least 1.
    pub count: u64,
    /// The index of the pattern of MATCH.
    pub pattern_at: Option<usize>,
    /// The index of the name of TYPE.
    pub type_at: Option<usize>,
    /// NOVALUES.
    pub omits_values: bool,
}

impl Default for ScanOptions {
    fn default() -> Self {
        Self {
            count: COUNT_DEFAULT,
            pattern_at: None,
            type_at: None,
            omits_values: false,
        }
    }
}

impl ScanOptions {
    /// Parses the options of a scan.
    ///
    /// # Errors
    /// An unknown or incomplete option, or a COUNT that is no positive integer.
    pub fn parse(words: &(impl Words + ?Sized), scanned: Scanned) -> Result<Self> {
        let first = if scanned == Scanned::Keys { 2 } else { 3 };
        let mut options = Self::default();
        let mut indexes = first..words.word_count();
        while let Some(name) = indexes.next().map(|at| words.word(at)) {
            if scanned == Scanned::Fields && name.is("novalues") {
                options.omits_values = true;
                continue;
            }
            match indexes.next() {
                Some(at) if name.is("match") => options.pattern_at = Some(at),
                Some(at) if scanned == Scanned::Keys && name.is("type") => options.type_at = Some(at),
                Some(at) if name.is("count") => match words.word(at).integer()? {
                    ..=0 => return Err(Error::SYNTAX),
                    count => options.count = count.unsigned_abs(),
                },
                _ => return Err(Error::SYNTAX),
            }
        }
        Ok(options)
    }
}

/// Parses the cursor of a scan.
///
/// # Errors
/// The word is no unsigned 64-bit number.
pub fn scan_cursor(word: &[u8]) -> Result<u64> {
    number::cursor(word).ok_or(Error::fixed("ERR invalid cursor"))
}

/// The arguments of HRANDFIELD, SRANDMEMBER and ZRANDMEMBER. Each kind of bucket has its own bound on the count.
#[derive(Clone, Copy, Debug)]
pub struct SampleOptions {
    /// `None` asks for one element, not in an array. A negative count allows repeats. Never `i64::MIN`.
    pub count: Option<i64>,
    /// WITHVALUES or WITHSCORES.
    pub has_values: bool,
}

impl SampleOptions {
    /// Parses the words behind the key. `values_word` is the option that asks for values, in lower case.
    ///
    /// # Errors
    /// A count that is no integer, or any other option.
    pub fn parse(words: &(impl Words + ?Sized), values_word: &str) -> Result<Self> {
        let count = (words.word_count() > 2).then(|| signed(words.word(2))).transpose()?;
        let has_values = match words.word_count() {
            ..=3 => false,
            4 if words.word(3).is(values_word) => true,
            _ => return Err(Error::SYNTAX),
        };
        Ok(Self { count, has_values })
    }
}
