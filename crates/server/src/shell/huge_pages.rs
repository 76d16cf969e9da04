//! The allocator asks for pages of 2 MiB, which make look-ups quicker. But whoever first touches such a page waits while the system
//! zeroes it: for milliseconds, on a virtual machine. A move touches much new memory, so the node takes small pages meanwhile.

use std::sync::Arc;

use rustix::thread::{disable_transparent_huge_pages, transparent_huge_pages_are_disabled};
use tokio::sync::watch;
use torc_core::ring::Ring;

/// Follows the ring for ever. Huge pages that the node has already stay, and the system merges the small ones later.
pub async fn avoid_during_moves(mut rings: watch::Receiver<Arc<Ring>>) {
    // The operator may have turned them off for good.
    if transparent_huge_pages_are_disabled() != Ok(false) {
        return;
    }
    loop {
        let ring = Arc::clone(&rings.borrow_and_update());
        let is_moving = ring
            .cluster()
            .parts()
            .any(|part| part.goal.is_some() || part.change.is_some());
        if disable_transparent_huge_pages(is_moving).is_err() || rings.changed().await.is_err() {
            return;
        }
    }
}
