//! Tests of Raft's guarantees, in three ways: bounded model checking, long randomized runs, and the known pitfalls one
//! by one.

mod claims;
mod explore;
mod members;
mod planted;
mod random;
mod traps;
mod world;
