//! The Redis commands of a merging bucket.
