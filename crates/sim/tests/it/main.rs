//! The simulator itself: one seed is one run, and the seeds that once found something stay clean.

mod claims;
mod contexts;
mod gossip;
mod replay;
mod scenarios;
mod seeds;
mod sizes;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
