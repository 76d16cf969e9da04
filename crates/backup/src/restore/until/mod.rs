//! Finds the moment of `--until` in a consistent bucket's *feed* (the log of its writes), even if clocks were wrong,
//! and corrects each record's date to agree with it.
//!
//! A record has two times. Its *date* comes from the leader's wall clock, which may have been wrong. The *group's
//! time*, here the running time of its Raft group, is never wrong, but stands still while that is down. The *offset*
//! is the date minus the group's time. Under correct clocks it therefore never falls, and a date whose offset is out of
//! line with the others was wrong.

pub(super) mod cut;
mod offsets;
mod split;
#[cfg(test)]
mod tests;
mod whole;
