//! The kinds of run. Each decides what happens to the cluster, and when.

pub mod calm;
pub mod held;
pub mod meter;
pub mod mixed;
pub mod rotation;
pub mod rounds;
pub mod securing;
pub mod sites;
pub mod stages;
pub mod upgrade;
pub mod wave;
