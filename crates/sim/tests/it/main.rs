//! Tests of the simulator itself: runs are deterministic, and meet the situations that they are meant to.

mod claims;
mod contexts;
mod coverage;
mod gossip;
mod kinds;
mod replay;
mod sizes;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
