//! The revisions at which keys were last deleted, so that `WATCH` can tell whether an absent key has changed.

use crate::model::slots::SLOTS;

/// The revisions at which keys were last deleted.
#[derive(Default)]
pub(crate) struct Deletions {
    /// Any key may have been deleted up to this revision: by an earlier leader, or by a flush.
    pub any: u64,
    /// The last deletion in each [class](crate::model::root::Root::class) of keys. It takes 128 KiB from the first
    /// deletion on.
    classes: Vec<u64>,
}

impl Deletions {
    pub(crate) fn record(&mut self, class: u16, revision: u64) {
        self.classes.resize(SLOTS.into(), 0);
        // A transaction over several groups is applied at its own revision, which may be below that of an earlier
        // deletion.
        let last = &mut self.classes[usize::from(class)];
        *last = revision.max(*last);
    }

    pub(crate) fn last(&self, class: u16) -> u64 {
        let last = self.classes.get(usize::from(class));
        last.map_or(self.any, |&last| last.max(self.any))
    }
}
