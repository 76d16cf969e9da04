//! Dot uniqueness checker. A *dot* is the id of a write: its author and a counter. No dot is ever given to two
//! different writes of a key, whatever was lost or restored.

use std::collections::BTreeMap;

use torc_core::base::id::{ActorEpoch, ActorId, NodeId};
use torc_core::model::causality::{Dot, Payload, Record};
use torc_core::model::key::RecordKey;

use crate::checkers::Violation;
use crate::world::disk::Changed;

/// The payload with which each dot of each key was first seen.
#[derive(Debug, Default)]
pub(crate) struct Dots {
    known: BTreeMap<(RecordKey, Dot), Payload>,
}

impl Dots {
    /// Judges one change in a store.
    pub(crate) fn check(&mut self, changed: &Changed) -> Result<(), Violation> {
        match &*changed.after {
            Record::Siblings(record) => {
                let before = changed.before.as_deref().and_then(Record::as_siblings);
                // The siblings that the store had before were judged when they came.
                let is_new = |sibling: &&_| before.is_none_or(|before| !before.siblings.contains(sibling));
                for (dot, version) in record.siblings.iter().filter(is_new) {
                    self.check_one(&changed.key, *dot, &version.payload)?;
                }
                Ok(())
            }
            Record::Lww(record) if record.timestamp.dot != NOBODY => {
                self.check_one(&changed.key, record.timestamp.dot, &record.payload)
            }
            Record::Lww(_) => Ok(()),
        }
    }

    fn check_one(&mut self, key: &RecordKey, dot: Dot, payload: &Payload) -> Result<(), Violation> {
        let known = self.known.entry((key.clone(), dot)).or_insert_with(|| payload.clone());
        if known == payload {
            return Ok(());
        }
        Violation::new(
            "dots",
            format!("{dot:?} of {key:?} names both {known:?} and {payload:?}"),
        )
    }
}

/// The all-zero dot, which names no write.
const NOBODY: Dot = Dot {
    actor: ActorId {
        node: NodeId(0),
        actor_epoch: ActorEpoch(0),
        key_epoch: 0,
    },
    counter: 0,
};
