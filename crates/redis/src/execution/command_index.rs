//! Finds a command by its name: a hash table with linear probing that ignores case and allocates nothing.

/// Several times as many as there are commands, so that few names collide.
const CELLS: usize = 1024;
/// So many bytes of a name are packed into a number. For most commands that is the whole name, and a huge word costs
/// no more than a short one.
const FRONT_BYTES: usize = 7;

/// An index of a table's rows by the names of their commands.
pub struct CommandIndex<T: 'static>([Option<Cell<T>>; CELLS]);

struct Cell<T: 'static> {
    front: u64,
    name: &'static str,
    row: &'static T,
}

/// The name's length and its first bytes in lower case.
#[inline]
fn front_of(name: &[u8]) -> u64 {
    let bytes = name.iter().take(FRONT_BYTES).map(u8::to_ascii_lowercase);
    bytes.fold(name.len() as u64, |front, byte| front << 8 | u64::from(byte))
}

impl<T> CommandIndex<T> {
    /// Of rows with the same name, the last is kept.
    pub fn new(rows: impl Iterator<Item = (&'static str, &'static T)>) -> Self {
        let mut index = Self([const { None }; CELLS]);
        for (name, row) in rows {
            let front = front_of(name.as_bytes());
            index.0[index.cell_of(name.as_bytes())] = Some(Cell { front, name, row });
        }
        index
    }

    /// The command with this name, in upper or lower case.
    #[inline]
    pub fn find(&self, name: &[u8]) -> Option<&'static T> {
        self.0[self.cell_of(name)].as_ref().map(|cell| cell.row)
    }

    /// The cell that holds the name, or the free one where it belongs.
    #[inline]
    fn cell_of(&self, name: &[u8]) -> usize {
        let front = front_of(name);
        let has_name = |cell: &Cell<T>| {
            cell.front == front && (name.len() <= FRONT_BYTES || name.eq_ignore_ascii_case(cell.name.as_bytes()))
        };
        let mut at = (front.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32) as usize % CELLS;
        while self.0[at].as_ref().is_some_and(|cell| !has_name(cell)) {
            at = (at + 1) % CELLS;
        }
        at
    }
}
