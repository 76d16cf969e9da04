//! The flags of a command.

/// It changes keys.
pub const WRITE: u8 = 1;
/// It only reads keys.
pub const READ: u8 = 2;
/// Redis counts it as fast.
pub const FAST: u8 = 4;
/// It adds data, so a full disk refuses it.
pub(crate) const GROWS: u8 = 8;
/// Scripts may not call it.
pub(crate) const NO_SCRIPT: u8 = 16;
/// It changes no key by itself, but must not run twice: it publishes, or calls other commands.
pub const MAY_WRITE: u8 = 32;
/// It neither reads nor changes the bucket.
pub(crate) const NO_DATA: u8 = 64;
/// It runs a script, which must be held to its caller's rights.
pub const SCRIPT: u8 = 128;
