//! The texts of all errors. Programs and test suites match on them, so they are AWS's own wherever AWS has the error.

pub(crate) mod items;
pub(crate) mod jobs;
pub(crate) mod model;
pub(crate) mod values;

use crate::error::Error;

/// The commonest beginning.
pub(crate) fn invalid_parameter(what: impl std::fmt::Display) -> Error {
    Error::validation(format!("One or more parameter values were invalid: {what}"))
}
