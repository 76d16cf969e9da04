//! The commands about a single node: `torc status` and `torc admin`.

pub mod background;
pub mod status;
