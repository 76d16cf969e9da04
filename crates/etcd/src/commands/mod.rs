//! What the leader does for each kind of job, and in its sweep.

pub(crate) mod compaction;
mod counts;
pub(crate) mod deletion;
pub(crate) mod dump;
pub(crate) mod event_cache;
pub(crate) mod events;
pub(crate) mod leases;
pub(crate) mod load;
pub(crate) mod range;
pub(crate) mod selection;
pub(crate) mod sweep;
pub(crate) mod txn;
pub(crate) mod writes;

use torc_txn::Tx;

use crate::protocol::error::{Code, Error};

/// Raises the finding `damage_found` if an operation has failed on a record that is missing or can't be decoded.
pub(crate) fn report_damage(tx: &Tx, error: &Error) {
    if error.code == Code::DataLoss {
        tx.record_malformed();
    }
}
