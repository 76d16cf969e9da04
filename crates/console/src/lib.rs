//! The web console's Rust side. Its pages are in `pages/` beside `src/`, and every node serves them. `torc console`
//! and the lab serve them too, through a gateway on loopback that relays their requests to a cluster.

#![warn(unreachable_pub)]

pub mod gateway;
pub mod pages;
pub mod upstream;
