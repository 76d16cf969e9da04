//! What the group promises, tried in three ways: every order of events within small bounds, long random runs, and the known
//! traps one by one.

mod claims;
mod explore;
mod members;
mod planted;
mod random;
mod traps;
mod world;
