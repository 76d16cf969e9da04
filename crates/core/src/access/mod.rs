//! Access control: who a client is, and what it may do. [`allows`] is the one place that decides, and the only source
//! of a [`Permit`]. Users are part of the cluster state, so each node checks against its own copy, and no request waits
//! for the cluster group. The shell hashes keys and verifies certificates; this module sees only digests and verdicts.

mod codec;
mod grant;
mod keyring;
mod rights;
mod secret;
#[cfg(test)]
pub(crate) mod tests;
mod users;

pub use grant::{BadGrant, Grant, Names, TABLE_PREFIX};
pub use keyring::{Credential, DEFAULT_USER, Identity, Keyring};
pub use rights::{Denied, Need, Permit, Rights, allows, is_sentinel_channel};
pub use secret::Secret;
pub use users::{Access, Authority, Change, Key, KeyHash, KeyId, Refusal, USERS_MAX, User, is_user_name};
