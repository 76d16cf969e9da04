//! The texts of all errors. Programs and test suites match on them, so they are AWS's own wherever AWS has the error.

use std::borrow::Cow;

use crate::protocol::error::Error;

/// How much of a request's text an error repeats.
pub(crate) const QUOTE_BYTES_MAX: usize = 2_048;

/// The text, or its beginning if it is too long to repeat.
pub(crate) fn excerpt(text: &str) -> Cow<'_, str> {
    shortened(text, QUOTE_BYTES_MAX)
}

pub(crate) fn shortened(text: &str, bytes_max: usize) -> Cow<'_, str> {
    if text.len() <= bytes_max {
        return text.into();
    }
    let end = (0..=bytes_max).rfind(|end| text.is_char_boundary(*end)).unwrap_or(0);
    format!("{}...", &text[..end]).into()
}

/// The commonest beginning.
pub(crate) fn invalid_parameter(what: impl std::fmt::Display) -> Error {
    Error::validation(format!("One or more parameter values were invalid: {what}"))
}
