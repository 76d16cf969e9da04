//! How keys, dates, names and values are spelt in URLs, headers and JSON.

pub(crate) mod dates;
pub(crate) mod json;
pub(crate) mod names;
pub(crate) mod percent;
