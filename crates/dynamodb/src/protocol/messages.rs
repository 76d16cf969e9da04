//! Building blocks for error messages, and the errors of malformed JSON. Each folder keeps its own messages in a file
//! of this name. Programs and test suites match on them, so they are AWS's own wherever AWS has the error.

use std::borrow::Cow;

use crate::limits::JSON_VALUES_MAX;
use crate::protocol::error::{Error, ErrorKind, shortened};

/// How much of a request's text an error repeats.
pub(crate) const QUOTE_BYTES_MAX: usize = 2_048;

/// The text, or its beginning if it is too long to repeat.
pub(crate) fn excerpt(text: &str) -> Cow<'_, str> {
    shortened(text, QUOTE_BYTES_MAX)
}

/// A validation error with the prefix that most of AWS's have.
pub(crate) fn invalid_parameter(what: impl std::fmt::Display) -> Error {
    Error::validation(format!("One or more parameter values were invalid: {what}"))
}

pub(crate) fn too_many_values() -> Error {
    Error::validation(format!(
        "The request has more than {JSON_VALUES_MAX} JSON values; split it"
    ))
}

pub(crate) fn serialization(text: impl Into<String>) -> Error {
    Error::new(ErrorKind::Serialization, text)
}

pub(crate) fn not_json() -> Error {
    serialization("")
}
