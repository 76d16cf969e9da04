//! The ring: how partitions are placed on nodes, and how a request looks up where they are.

mod balance;
mod fallbacks;
pub(crate) mod hash;
pub(crate) mod partitions;
pub(crate) mod placement;
mod share;
#[doc(hidden)] // Public for the tests of placements.
pub mod spread;
pub(crate) mod view;
mod wanted;

pub use hash::placement_hash;
pub use partitions::Partitions;
pub use placement::{Before, Placement};
pub use view::{PreferenceList, Ring, RingEpoch, RingNode};
pub use wanted::Wanted;
