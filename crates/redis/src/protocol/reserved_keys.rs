//! The names of keys that have a special meaning in Torc.

/// An import builds a large key, which arrives in several pieces, under a staging name with this prefix. Exports,
/// keyspace notifications and the sweep of expired fields leave such keys out.
pub(crate) const STAGING_PREFIX: &[u8] = b"\xfftorc-import:";
