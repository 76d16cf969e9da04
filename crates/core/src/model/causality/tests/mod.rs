//! Properties of records that must hold in every history.

mod histories;
mod laws;
