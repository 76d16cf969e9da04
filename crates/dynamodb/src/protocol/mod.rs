//! DynamoDB's JSON protocol: the caller, a request's JSON, replies and errors.

pub(crate) mod caller;
pub(crate) mod error;
pub(crate) mod fingerprint;
pub(crate) mod job_errors;
pub(crate) mod json;
pub(crate) mod messages;
pub(crate) mod reply;
pub(crate) mod table_names;
