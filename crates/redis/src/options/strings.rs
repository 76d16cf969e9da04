//! The arguments of SET, GETEX and SETRANGE.

use crate::options::expiry::TimeUnit;
use crate::options::words::Words;
use crate::protocol::error::{Error, Result};
use crate::protocol::word::Word;

/// The options of SET and GETEX.
#[derive(Clone, Copy, Default, Debug)]
pub struct StringOptions {
    /// When SET may write.
    pub condition: Option<SetCondition>,
    /// SET's option GET.
    pub answers_old: bool,
    /// KEEPTTL for SET, PERSIST for GETEX. It excludes `expiry`.
    pub has_ttl_word: bool,
    /// EX, PX, EXAT or PXAT. One of them may be repeated, and then the last counts.
    pub expiry: Option<ExpiryOption>,
}

/// An expiry whose number is not parsed yet: GETEX of a missing key never looks at it.
#[derive(Clone, Copy, Debug)]
pub struct ExpiryOption {
    /// What the number counts.
    pub unit: TimeUnit,
    /// The index of the number.
    pub at: usize,
}

/// When SET may write.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SetCondition {
    /// NX.
    Missing,
    /// XX.
    Exists,
    /// IFEQ or its kin, with the index of the operand.
    Compares(Comparison, usize),
}

/// IFEQ, IFNE, IFDEQ or IFDNE.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Comparison {
    pub(crate) is_of_digest: bool,
    pub(crate) must_equal: bool,
}

impl Comparison {
    pub(crate) fn of_option(word: &[u8]) -> Option<Self> {
        let position = ["ifeq", "ifne", "ifdeq", "ifdne"]
            .iter()
            .position(|name| word.is(name))?;
        Some(Self {
            is_of_digest: position >= 2,
            must_equal: position % 2 == 0,
        })
    }
}

impl StringOptions {
    /// Parses the options of a SET or a GETEX.
    ///
    /// # Errors
    /// An unknown or incomplete option, or two that contradict each other.
    pub fn parse(words: &(impl Words + ?Sized)) -> Result<Self> {
        let is_set = words.word(0).is("set");
        let (mut at, ttl_word) = if is_set { (3, "keepttl") } else { (2, "persist") };
        let mut options = Self::default();
        while at < words.word_count() {
            let word = words.word(at);
            at += 1;
            let has_operand = at < words.word_count();
            if is_set && word.is("nx") && matches!(options.condition, None | Some(SetCondition::Missing)) {
                options.condition = Some(SetCondition::Missing);
            } else if is_set && word.is("xx") && matches!(options.condition, None | Some(SetCondition::Exists)) {
                options.condition = Some(SetCondition::Exists);
            } else if is_set && word.is("get") {
                options.answers_old = true;
            } else if word.is(ttl_word) && options.expiry.is_none() {
                options.has_ttl_word = true;
            } else if let Some(unit) = TimeUnit::of_option(word)
                && has_operand
                && !options.has_ttl_word
                && options.expiry.is_none_or(|earlier| earlier.unit == unit)
            {
                options.expiry = Some(ExpiryOption { unit, at });
                at += 1;
            } else if let Some(comparison) = Comparison::of_option(word)
                && is_set
                && has_operand
                && options.condition.is_none()
            {
                options.condition = Some(SetCondition::Compares(comparison, at));
                at += 1;
            } else {
                return Err(Error::SYNTAX);
            }
        }
        Ok(options)
    }
}

/// Parses the offset of SETRANGE.
///
/// # Errors
/// The word is no integer, or is negative.
pub fn setrange_offset(word: &[u8]) -> Result<usize> {
    usize::try_from(word.integer()?).map_err(|_| Error::fixed("ERR offset is out of range"))
}
