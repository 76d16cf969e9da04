//! Transparent huge pages: the allocator asks for 2 MiB pages, which speed up look-ups. But the first touch of such a
//! page waits while the kernel zeroes it, for milliseconds on a virtual machine. A partition move touches much new
//! memory, so the node uses small pages during one.

use std::sync::Arc;

use rustix::thread::{disable_transparent_huge_pages, transparent_huge_pages_are_disabled};
use tokio::sync::watch;
use torc_core::cluster::ring::Ring;

/// Turns huge pages off for good. A huge page is resident as a whole even if buffers use little of it, which doubles
/// the memory of clients.
pub fn avoid() {
    if let Err(error) = disable_transparent_huge_pages(true) {
        tracing::debug!(%error, "cannot turn huge pages off");
    }
}

/// Turns huge pages off while any partition moves, and on again afterwards. Huge pages that the node has already stay,
/// and the system merges the small ones later.
pub async fn avoid_during_moves(mut rings: watch::Receiver<Arc<Ring>>) {
    // If huge pages are already off, they must stay off.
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
