//! Damage that the running store does not feel, but that prevents the next start: a table or blob file that was
//! overwritten in place, and corrupt *facts* (the node's metadata), which only a start reads.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::atomic::Ordering::Relaxed;

use torc_core::model::storage::StoreError;

use crate::disk::bad_files::Verdict;
use crate::metadata;
use crate::shared::state::Shared;

#[derive(Default)]
pub(super) struct StartObstacles {
    /// The changed files that a start could not read, as of the last check.
    overwritten: BTreeSet<PathBuf>,
    has_corrupt_facts: bool,
}

impl StartObstacles {
    /// Examines what has changed or is suspected, and whatever was bad before. Returns an obstacle, if there is one.
    pub(super) fn check(&mut self, shared: &Shared) -> Option<String> {
        let tables = &shared.tables;
        self.overwritten.extend(tables.take_changed());
        self.overwritten.retain(|file| tables.prevents_start(file));
        for file in &self.overwritten {
            tables.read_errors.bad_files.record(file, Verdict::Suspected);
        }
        if tables.are_facts_suspected.swap(false, Relaxed) || self.has_corrupt_facts {
            self.has_corrupt_facts = has_corrupt_facts(shared);
        }
        if self.has_corrupt_facts || tables.has_damaged_file_of_facts() {
            return Some("the node's metadata are corrupt, so it could not start again".into());
        }
        let file = self.overwritten.first()?.display();
        Some(format!(
            "{file} was overwritten, and may prevent a start until it is repaired"
        ))
    }
}

/// True if the tables have a corrupt fact of which the WAL has no newer version.
fn has_corrupt_facts(shared: &Shared) -> bool {
    let first = metadata::range().start;
    for entry in shared.tables.entries(&first) {
        match entry {
            Ok((name, Some(stored))) if !metadata::is_intact(&name, &stored) => {
                if !shared.is_in_log(&name) {
                    return true;
                }
                // The WAL's version may be this corrupt one, whose flush has not quite ended.
                shared.tables.are_facts_suspected.store(true, Relaxed);
            }
            Ok(_) => {}
            Err(StoreError::Damaged) => return true,
            Err(_) => {
                shared.tables.are_facts_suspected.store(true, Relaxed);
                break;
            }
        }
    }
    false
}
