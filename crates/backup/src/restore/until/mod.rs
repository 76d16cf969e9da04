//! Places the moment of `--until` in a bucket's feed, and gives each record a date that agrees with that.
//!
//! A record has two times. Its *date* is the leader's calendar, which may have been wrong. The *group's time* is never
//! wrong, but stands still while the group is down. The *offset* is the date less the group's time. Under right clocks
//! it therefore never falls, and a date whose offset is out of line with the others was wrong.

pub(super) mod cut;
mod offsets;
mod split;
#[cfg(test)]
mod tests;
mod whole;
