//! Causality: dots, contexts, versions, and the two kinds of record (siblings and last-writer-wins).
//!
//! A *dot* identifies one write by an *actor* (the node that took it, see [`ActorId`](crate::base::id::ActorId)) and a
//! counter. To *stamp* a write is to give it its dot or timestamp. A *context* is a set of dots that were seen.
//! *Siblings* are concurrent versions of one key.

#[cfg(test)]
pub(crate) mod arbitrary;
pub mod codec;
pub(crate) mod context;
mod counter;
pub(crate) mod dot;
mod exported;
pub(crate) mod folding;
pub(crate) mod growth;
mod lifetimes;
pub(crate) mod lww;
mod observed;
pub(crate) mod pruning;
pub(crate) mod record;
pub(crate) mod request_records;
mod shares;
pub(crate) mod siblings;
#[cfg(test)]
mod tests;
pub mod token;
pub(crate) mod value;
mod visibility;
mod writes;

pub use context::Context;
pub use counter::parse_integer;
pub use dot::Dot;
pub(crate) use growth::Growth;
pub(crate) use lww::Expiry;
pub use lww::{LwwRecord, Timestamp};
pub use observed::{Fold, Observed};
pub(crate) use pruning::ActorEpochs;
pub use pruning::ContextLimits;
pub use record::Record;
pub use request_records::{Earlier, RequestRecord, RequestRecords};
pub use shares::{Share, ShareLimits, Shares};
pub use siblings::SiblingsRecord;
pub use siblings::Version;
pub use token::ClientContext;
pub use value::{Payload, Value};
pub(crate) use visibility::FieldFilter;
pub use writes::{Due, Lifetime, Step, Writes};
