//! The checkers of access control, one property per file.

pub(crate) mod dismissal;
pub(crate) mod grants;
pub(crate) mod revocation;
pub(crate) mod secrecy;
pub(crate) mod securing;
pub(crate) mod users;
