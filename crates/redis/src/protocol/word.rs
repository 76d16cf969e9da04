//! Argument parsing. A word is a command's name or one of its arguments.

use crate::protocol::error::{Error, Result};
use crate::protocol::number;

pub(crate) trait Word {
    /// True if the word equals `lower`, ignoring case.
    fn is(&self, lower: &str) -> bool;
    fn integer(&self) -> Result<i64>;
    fn float(&self) -> Result<f64>;
    /// The word as text, cut for an error message.
    fn shown(&self) -> String;
}

impl Word for [u8] {
    fn is(&self, lower: &str) -> bool {
        self.eq_ignore_ascii_case(lower.as_bytes())
    }

    fn integer(&self) -> Result<i64> {
        number::integer(self).ok_or(Error::NOT_AN_INTEGER)
    }

    fn float(&self) -> Result<f64> {
        number::float(self).ok_or(Error::NOT_A_FLOAT)
    }

    fn shown(&self) -> String {
        String::from_utf8_lossy(&self[..self.len().min(128)]).replace(['\r', '\n'], " ")
    }
}
