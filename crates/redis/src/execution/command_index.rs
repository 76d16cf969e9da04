//! Finds a command by its name: a hash table with linear probing that ignores case and allocates nothing.

use crate::execution::spec::Spec;

/// Several times as many as there are commands, so that few names collide.
const CELLS: usize = 1024;
/// Only this many bytes of a name are hashed, so a huge word costs no more than a short one.
const NAME_BYTES_MAX: usize = 32;

pub(crate) struct CommandIndex([Option<&'static Spec>; CELLS]);

impl CommandIndex {
    pub(crate) fn new(commands: impl Iterator<Item = &'static Spec>) -> Self {
        let mut index = Self([None; CELLS]);
        for spec in commands {
            let cell = index.cell_of(spec.name.as_bytes());
            index.0[cell] = Some(spec);
        }
        index
    }

    /// The command with this name, in upper or lower case.
    pub(crate) fn find(&self, name: &[u8]) -> Option<&'static Spec> {
        self.0[self.cell_of(name)]
    }

    /// The cell that holds the name, or the free one where it belongs.
    fn cell_of(&self, name: &[u8]) -> usize {
        let letters = name.iter().take(NAME_BYTES_MAX);
        let mut cell = letters.fold(0, |hash, &byte| (hash * 31 + usize::from(byte | 0x20)) % CELLS);
        while self.0[cell].is_some_and(|spec| !name.eq_ignore_ascii_case(spec.name.as_bytes())) {
            cell = (cell + 1) % CELLS;
        }
        cell
    }
}
