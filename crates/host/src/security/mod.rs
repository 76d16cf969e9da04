//! A node's tokens, passwords and certificates, as read from the files that its configuration names.

pub mod certificate;
pub mod files;
