//! Measurements of the core without faults or checkers: what a request, a plan and gossip cost.

pub mod gossip;
pub mod groups;
pub mod placements;
pub mod rate;
