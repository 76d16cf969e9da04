//! The commands about credentials: `torc user`, `torc tls` and `torc token`.

pub(crate) mod tls;
pub mod token;
pub(crate) mod user;
