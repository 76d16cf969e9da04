//! The error of a check that this machine can't run, in whole or in part. It has neither passed nor failed.

use std::fmt;

/// What did not run, and why. `cargo xtask ci` finds it in a step's error, also below added context.
#[derive(Debug)]
pub struct NotRun(pub String);

impl fmt::Display for NotRun {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for NotRun {}

/// Whether a check that did not run counts as a failure: where the environment variable `CI` is set.
pub fn is_fatal() -> bool {
    std::env::var_os("CI").is_some_and(|value| !value.is_empty())
}
