//! Time to Live: the records by which the sweep finds expired items. `sweep::expiry` deletes those items.

mod names;
mod records;
pub(crate) mod schedule;

pub(crate) use names::{Expiry, parse_record_name, record_name, slot_end};
pub(crate) use records::{forget, on_write, remember, second_of};
