//! Finds a command by its name: a hash table with linear probing that ignores case and allocates nothing.

/// Several times as many as there are commands, so that few names collide.
const CELLS: usize = 2048;
/// So many bytes of a name are packed into a number. For most commands that is the whole name, and a huge word costs
/// no more than a short one.
const PACKED_BYTES: usize = 8;
/// The bit by which a letter's lower case differs from its upper case, in each byte.
const CASE_BITS: u64 = u64::from_ne_bytes([0x20; 8]);

/// An index of a table's rows by the names of their commands.
pub struct CommandIndex<T: 'static>(Box<[Option<Cell<T>>; CELLS]>);

struct Cell<T: 'static> {
    /// The packed name in lower case.
    packed: u64,
    /// Those of [`CASE_BITS`] that belong to letters.
    case_bits: u64,
    name: &'static str,
    row: &'static T,
}

/// Bytes from both ends of a name. With its length they determine a name of up to [`PACKED_BYTES`].
#[inline]
fn pack(name: &[u8]) -> u64 {
    let word = |bytes: &[u8; 4]| u64::from(u32::from_le_bytes(*bytes));
    match (name.first_chunk().zip(name.last_chunk()), name) {
        (Some((front, back)), _) => word(front) | word(back) << 32,
        (None, [first, .., last] | [first @ last]) => word(&[*first, name[name.len() / 2], *last, 0]),
        (None, []) => 0,
    }
}

/// The cell at which the search for a packed name begins.
#[inline]
fn home_of(packed: u64) -> usize {
    ((packed | CASE_BITS).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (u64::BITS - CELLS.ilog2())) as usize
}

impl<T> CommandIndex<T> {
    /// Of rows with the same name, the last is kept.
    pub fn new(rows: impl Iterator<Item = (&'static str, &'static T)>) -> Self {
        let mut index = Self(Box::new([const { None }; CELLS]));
        for (name, row) in rows {
            let packed = pack(name.to_ascii_lowercase().as_bytes());
            let case_bits = packed ^ pack(name.to_ascii_uppercase().as_bytes());
            index.0[index.cell_of(name.as_bytes())] = Some(Cell {
                packed,
                case_bits,
                name,
                row,
            });
        }
        index
    }

    /// The command with this name, in upper or lower case.
    #[inline]
    pub fn find(&self, name: &[u8]) -> Option<&'static T> {
        let packed = pack(name);
        let is_it = |cell: &Cell<T>| (packed | cell.case_bits, name.len()) == (cell.packed, cell.name.len());
        match &self.0[home_of(packed)] {
            Some(cell) if is_it(cell) && name.len() <= PACKED_BYTES => Some(cell.row),
            _ => self.probe(name),
        }
    }

    #[inline(never)]
    fn probe(&self, name: &[u8]) -> Option<&'static T> {
        self.0[self.cell_of(name)].as_ref().map(|cell| cell.row)
    }

    /// The cell that holds the name, or the free one where it belongs.
    fn cell_of(&self, name: &[u8]) -> usize {
        let is_other = |cell: &Cell<T>| !name.eq_ignore_ascii_case(cell.name.as_bytes());
        let mut at = home_of(pack(name));
        while self.0[at].as_ref().is_some_and(is_other) {
            at = (at + 1) % CELLS;
        }
        at
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_word_that_differs_from_a_name_in_one_byte_finds_it_only_if_that_is_the_other_case() {
        static NAMES: [&str; 7] = ["a", "az", "get", "getg", "torc.get", "hexpireat", "zremrangebyscore"];
        let index = CommandIndex::new(NAMES.iter().map(|name| (*name, name)));
        for name in NAMES {
            for (at, byte) in (0..name.len()).flat_map(|at| (0..=255).map(move |byte| (at, byte))) {
                let mut word = name.as_bytes().to_vec();
                word[at] = byte;
                let expected = NAMES.iter().find(|name| name.as_bytes().eq_ignore_ascii_case(&word));
                assert_eq!(index.find(&word), expected, "{word:?}");
            }
        }
        assert_eq!(
            [&b""[..], b"aa", b"aaa", b"getggetg"].map(|word| index.find(word)),
            [None; 4]
        );
    }
}
