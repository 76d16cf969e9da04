//! Small files: reading and creating secrets, replacing a file durably, and file permissions.

pub mod durable;
pub mod permissions;
pub mod secrets;
