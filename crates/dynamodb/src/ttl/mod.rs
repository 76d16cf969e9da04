//! Time to Live: the records by which the sweep finds expired items. `sweep::expiry` deletes those items.

pub(crate) mod records;
