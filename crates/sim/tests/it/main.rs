//! Tests of the simulator itself: runs are deterministic, and the regression seeds stay clean.

mod claims;
mod contexts;
mod coverage;
mod gossip;
mod kinds;
mod replay;
mod scenarios;
mod seeds;
mod sizes;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
