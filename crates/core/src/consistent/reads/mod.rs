//! The two ways to read a consistent bucket: linearizable reads at the leader (ReadIndex), and stale reads at a
//! follower.

pub(super) mod read_index;
pub(super) mod stale;
pub(super) mod stalls;
