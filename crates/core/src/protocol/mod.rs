//! What crosses the boundary of a node: inputs and effects, the messages of each protocol, and their bytes on the wire.

pub mod anti_entropy;
pub mod consistent;
pub mod effect;
pub mod message;
pub mod metadata;
pub mod presence;
pub mod tombstone_gc;
pub mod wire;
pub mod work;
