//! The parsers of the commands that both kinds of bucket have, so that both take the same options.
//!
//! A parser is a pure function of a command's words, and may rely on there being as many as the arity says. It refuses
//! with Redis's error, and allocates only for that. It names an operand by its index among the words.

pub(crate) mod expiry;
pub(crate) mod keys;
pub(crate) mod listings;
pub(crate) mod strings;
pub(crate) mod words;

pub use expiry::{ExpireConditions, TimeUnit};
pub use keys::{CopyOption, MemoryCommand, ObjectCommand, check_flush, copy_options};
pub use listings::{SampleOptions, ScanOptions, Scanned, scan_cursor};
pub use strings::{Comparison, ExpiryOption, SetCondition, StringOptions, setrange_offset};
pub use words::Words;
