//! Reading a request: its bucket, query parameters, headers and JSON body.

pub(crate) mod object;
pub(crate) mod origin;
pub(crate) mod query;
pub(crate) mod raw;
