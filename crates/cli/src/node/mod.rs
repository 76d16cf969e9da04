//! The commands about a single node: `torc status` and `torc admin`.

pub(crate) mod background;
pub(crate) mod status;
