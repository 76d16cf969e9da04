//! Properties of records that must hold in every history.

mod counters;
mod histories;
mod laws;
