//! What is done to the cluster: faults, and changes of the ring.

pub mod change;
pub mod fault;
pub mod flood;
