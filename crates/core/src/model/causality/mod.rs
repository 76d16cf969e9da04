//! Causality: dots, contexts, versions, and the two kinds of record (siblings and last-writer-wins).

#[cfg(test)]
pub(crate) mod arbitrary;
pub mod codec;
pub mod context;
pub mod dot;
pub mod growth;
pub mod lww;
pub mod pruning;
pub mod record;
pub mod request_marks;
pub mod siblings;
#[cfg(test)]
mod tests;
pub mod token;
pub mod value;

pub use context::Context;
pub use dot::Dot;
pub use growth::Growth;
pub use lww::{Expiry, LwwRecord, Timestamp};
pub use pruning::{ActorEpochs, ContextLimits};
pub use record::Record;
pub use request_marks::{Earlier, RequestMark, RequestMarks};
pub use siblings::{SiblingsRecord, Version};
pub use token::{ClientContext, TokenError};
pub use value::{Payload, Value};
