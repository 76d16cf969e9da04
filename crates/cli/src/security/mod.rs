//! The commands about credentials: `torc user`, `torc tls` and `torc token`.

pub mod tls;
pub mod token;
pub mod user;
