//! Share checker. A *share* is what one coordinator has added to a counter, and a merge keeps its state with the most
//! steps. So no two states of a share may have the same number of steps, whatever was lost or restored.

use std::collections::BTreeMap;

use torc_core::model::causality::{Share, Timestamp};

use crate::checkers::Violation;
use crate::world::disk::Changed;

/// The sum with which each step of each share was first seen.
#[derive(Debug, Default)]
pub(crate) struct ShareSteps {
    known: BTreeMap<(Timestamp, u64), i128>,
}

impl ShareSteps {
    /// Judges one change in a store. Folds are left out: two of them may differ in increments with unknown outcomes.
    pub(crate) fn check(&mut self, changed: &Changed) -> Result<(), Violation> {
        let Some(record) = changed.after.as_lww() else {
            return Ok(());
        };
        let timed = record
            .shares
            .as_slice()
            .iter()
            .filter(|share| !share.is_fold())
            .copied();
        let observed = record.observed_shares().iter().map(|(began, writes)| Share {
            began: *began,
            steps: writes.written.count,
            sum: writes.written.sum,
        });
        for share in timed.chain(observed) {
            let known = *self.known.entry((share.began, share.steps)).or_insert(share.sum);
            if known != share.sum {
                let what = format!("{share:?} of {:?} had the sum {known} at that step", changed.key);
                return Violation::new("shares", what);
            }
        }
        Ok(())
    }
}
