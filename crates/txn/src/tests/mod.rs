//! Tests.

pub(crate) mod groups;
mod planted;
