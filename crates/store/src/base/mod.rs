//! Foundations that know nothing of the engine: locks, thread priorities, ranges, checksums and sizes.

pub(crate) mod allocation;
pub(crate) mod checksum;
pub(crate) mod lock;
pub(crate) mod priority;
pub(crate) mod ranges;
#[cfg(test)]
mod test_machine;
#[cfg(test)]
pub(crate) mod testing;
