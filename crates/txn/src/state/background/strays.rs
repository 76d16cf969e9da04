//! How far the sweep has come with moving [strays](crate::strays). A new leader begins again.

use std::collections::BTreeSet;

use bytes::Bytes;

use crate::model::names::{ELEMENT_PREFIX_BYTES, Name};
use crate::model::page::Write;
use crate::mutants::{Mutant, active};

#[derive(Default)]
pub(crate) struct Strays {
    /// A split has been asked for. Strays are moved, and no new one is made.
    pub are_unwanted: bool,
    /// No head below this name is a stray.
    pub heads_from: Name,
    pub copy: Option<StrayCopy>,
}

/// The copy of one stray's records to a new id.
pub(crate) struct StrayCopy {
    pub key: Bytes,
    pub old_id: u64,
    pub new_id: u64,
    /// What the names under the old id begin with.
    pub old_prefix: [u8; ELEMENT_PREFIX_BYTES],
    /// The cleanup task of the new id. The sweep passes it while the copy is under way, and runs it if the copy is
    /// abandoned.
    pub cleanup: Name,
    /// The records from this name on have not been copied; `None` once all have.
    pub next: Option<Name>,
    /// The records that were written after they had been copied.
    pub written: BTreeSet<Name>,
}

impl Strays {
    /// Tracks the writes of a finished job.
    #[inline]
    pub(crate) fn on_writes(&mut self, writes: &[Write]) {
        if let Some(copy) = &mut self.copy
            && !active(Mutant::StrayCopyMissesWrites)
        {
            writes.iter().for_each(|(name, _)| copy.on_write(name));
        }
    }

    pub(crate) fn is_copying_under(&self, cleanup: &Name) -> bool {
        self.copy.as_ref().is_some_and(|copy| copy.cleanup == cleanup)
    }
}

impl StrayCopy {
    pub(crate) fn on_write(&mut self, name: &Name) {
        if name.starts_with(&self.old_prefix) && self.next.as_ref().is_none_or(|next| name < next) {
            // The name may share the memory of a whole job.
            self.written.insert(Name::copy_from_slice(name));
        }
    }
}
