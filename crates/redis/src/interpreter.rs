//! The seam to the language of scripts.

/// Runs scripts.
pub trait Interpreter {}
