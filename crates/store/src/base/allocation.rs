//! How much memory an allocation really takes.

/// What the allocator really takes for this many bytes: it has four size classes per power of two.
pub(crate) fn allocated_bytes(bytes: usize) -> usize {
    bytes.next_multiple_of((bytes.next_power_of_two() / 8).max(16))
}
