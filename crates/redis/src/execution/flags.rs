//! The bits of [`Spec::flags`](crate::Spec::flags).

/// The command changes keys.
pub const WRITE: u8 = 1;
/// The command only reads keys.
pub const READ: u8 = 2;
/// Redis lists the command as fast.
pub const FAST: u8 = 4;
/// The command adds data, so it is refused while the disk or the bucket is full.
pub(crate) const GROWS: u8 = 8;
/// Scripts may not call the command.
pub(crate) const NO_SCRIPT: u8 = 16;
/// The command changes no key by itself, but must not run twice: it publishes, or calls other commands.
pub const MAY_WRITE: u8 = 32;
/// The command neither reads nor changes the bucket.
pub(crate) const NO_DATA: u8 = 64;
/// The command runs a script, which may do only what the client that sent it may do.
pub const SCRIPT: u8 = 128;
