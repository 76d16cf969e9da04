//! What the log consists of. All integers are little-endian.
//! ```text
//! NNNNNNNN.log: a segment; numbers in hexadecimal, one after the other
//! segment: | a mark | batches | rubbish or zeros |
//! batch:   | CRC32C u32 of all that follows | bytes u32 | position ^ salt u64 | durable u64 | items | zeros to a multiple of 8 |
//! mark:    a batch without items
//! item:    | kind u8 | name bytes u16 | stored bytes u32 | name | stored form |
//! ```

/// A batch's head names its own position, so no batch from an earlier use of the file is taken for a part of the log. It also says
/// how far the log was on the disk before the batch was written: nothing below that can be torn.
pub(super) const BATCH_HEAD_BYTES: usize = 24;
const ITEM_HEAD_BYTES: usize = 7;
/// Batches begin at multiples of it.
pub(super) const ALIGNMENT: usize = 8;

const STORED: u8 = 1;
const REMOVED: u8 = 2;

/// A random number of each store, which no client knows. A file that is used again still holds clients' values, and a start looks for
/// batches in them. Without the salt nobody can forge the position of a batch, or its sum.
pub(crate) type Salt = u64;

/// A place in the log: the segment's number and an offset in its file.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(crate) struct Position(u64);

impl Position {
    pub fn new(segment: u32, offset: usize) -> Self {
        Self(u64::from(segment) << 32 | offset as u64)
    }

    /// Where a segment's first batch begins, behind the mark.
    pub fn first_of(segment: u32) -> Self {
        Self::new(segment, BATCH_HEAD_BYTES)
    }

    pub fn segment(self) -> u32 {
        (self.0 >> 32) as u32
    }

    pub fn offset(self) -> u64 {
        self.0 & u64::from(u32::MAX)
    }

    pub fn plus(self, bytes: usize) -> Self {
        Self(self.0 + bytes as u64)
    }
}

/// Where the stored form of a name is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Spot {
    pub at: Position,
    /// 0: the name was removed.
    pub bytes: u32,
}

impl Spot {
    pub fn is_removal(self) -> bool {
        self.bytes == 0
    }
}

/// Adds an item to a batch that will stand at `base`, and says where its stored form is. Without one the name is removed.
pub(super) fn push_item(batch: &mut Vec<u8>, base: Position, name: &[u8], encode: impl FnOnce(&mut Vec<u8>)) -> Spot {
    let head = batch.len();
    batch.push(STORED);
    batch.extend_from_slice(&(name.len() as u16).to_le_bytes());
    batch.extend_from_slice(&[0; 4]);
    batch.extend_from_slice(name);
    let begin = batch.len();
    encode(batch);
    let bytes = (batch.len() - begin) as u32;
    if bytes == 0 {
        batch[head] = REMOVED;
    }
    batch[head + 3..head + ITEM_HEAD_BYTES].copy_from_slice(&bytes.to_le_bytes());
    Spot {
        at: base.plus(begin),
        bytes,
    }
}

/// Completes a batch: its place, up to where the log is on the disk, and the sum.
pub(super) fn seal(batch: &mut [u8], at: Position, durable: Position, salt: Salt) {
    let bytes = batch.len() as u32;
    batch[4..8].copy_from_slice(&bytes.to_le_bytes());
    batch[8..16].copy_from_slice(&(at.0 ^ salt).to_le_bytes());
    batch[16..24].copy_from_slice(&durable.0.to_le_bytes());
    let sum = crc_fast::crc32_iscsi(&batch[4..]);
    batch[..4].copy_from_slice(&sum.to_le_bytes());
}

/// Says that the log was on the disk up to `durable`. As a segment's beginning it says where the one before ended, or 0 if that is
/// not needed any more; behind a segment's end, that the next one has begun.
pub(super) fn mark(at: Position, durable: Position, salt: Salt) -> [u8; BATCH_HEAD_BYTES] {
    let mut mark = [0; BATCH_HEAD_BYTES];
    seal(&mut mark, at, durable, salt);
    mark
}

/// A whole batch in a segment.
#[derive(Clone, Copy, Debug)]
pub(super) struct Batch<'a> {
    at: Position,
    pub bytes: &'a [u8],
}

impl<'a> Batch<'a> {
    /// The batch at `at`, if a whole one that belongs there is there.
    pub fn read(segment: &'a [u8], at: Position, salt: Salt) -> Option<Self> {
        let rest = segment.get(at.offset() as usize..)?;
        if rest.len() < BATCH_HEAD_BYTES || u64_at(rest, 8) != at.0 ^ salt {
            return None;
        }
        let bytes = u32::from_le_bytes(rest[4..8].try_into().expect("four bytes")) as usize;
        let bytes = rest.get(..bytes).filter(|bytes| bytes.len() >= BATCH_HEAD_BYTES)?;
        (bytes[..4] == crc_fast::crc32_iscsi(&bytes[4..]).to_le_bytes()).then_some(Self { at, bytes })
    }

    /// Up to here the log was on the disk before this batch was written.
    pub fn durable(self) -> Position {
        Position(u64_at(self.bytes, 16))
    }

    /// Names, and where their stored forms are. `None` for an item that makes no sense, though the sum is right.
    pub fn items(self) -> impl Iterator<Item = Option<(&'a [u8], Spot)>> {
        let mut next = BATCH_HEAD_BYTES;
        std::iter::from_fn(move || {
            let rest = &self.bytes[next..];
            if rest.len() < ALIGNMENT && rest.iter().all(|&byte| byte == 0) {
                return None;
            }
            let Some((name, bytes)) = read_item(rest) else {
                next = self.bytes.len();
                return Some(None);
            };
            let at = self.at.plus(next + ITEM_HEAD_BYTES + name.len());
            next += ITEM_HEAD_BYTES + name.len() + bytes as usize;
            Some(Some((name, Spot { at, bytes })))
        })
    }
}

fn read_item(bytes: &[u8]) -> Option<(&[u8], u32)> {
    let (head, rest) = bytes.split_first_chunk::<ITEM_HEAD_BYTES>()?;
    let [kind, n0, n1, s0, s1, s2, s3] = *head;
    let stored_bytes = u32::from_le_bytes([s0, s1, s2, s3]);
    let (name, rest) = rest.split_at_checked(usize::from(u16::from_le_bytes([n0, n1])))?;
    let makes_sense = kind == if stored_bytes > 0 { STORED } else { REMOVED };
    (makes_sense && rest.len() >= stored_bytes as usize).then_some((name, stored_bytes))
}

fn u64_at(bytes: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(bytes[at..at + 8].try_into().expect("eight bytes"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hex(bytes: &[u8]) -> String {
        bytes.iter().map(|byte| format!("{byte:02x}")).collect()
    }

    #[test]
    fn the_log_has_these_bytes_for_ever() {
        let (end, salt) = (Position::new(6, 96), 0x5a17 << 48);
        assert_eq!(
            hex(&mark(Position::new(7, 0), end, salt)),
            "8c36c83b18000000000000000700175a6000000006000000"
        );
        let at = Position::first_of(7);
        let mut batch = vec![0; BATCH_HEAD_BYTES];
        push_item(&mut batch, at, b"ab", |bytes| bytes.push(0xcd));
        push_item(&mut batch, at, b"c", |_| ());
        batch.resize(batch.len().next_multiple_of(ALIGNMENT), 0);
        seal(&mut batch, at, end, salt);
        assert_eq!(
            hex(&batch),
            "b895318230000000180000000700175a60000000060000000102000100000061\
             62cd0201000000000063000000000000"
        );
    }
}
