//! Requests and their responses, as JSON, on a pool in memory.

mod harness;
