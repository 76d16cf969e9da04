//! Error texts that several protocols share.

/// The error message for a long reply that exceeds the memory budget.
pub(crate) const NO_MEMORY: &str = "clients hold as many bytes as they may (limits.in_flight_bytes_max), and the \
    answer is long; ask again in a moment";
