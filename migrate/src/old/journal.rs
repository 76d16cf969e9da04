//! A journal of fjall 3.1. The engine drops all that follows the first batch which it can't read. That is right for a
//! write that a crash has torn, and loses acknowledged writes anywhere else: so journals are checked before it sees
//! them.
//!
//! ```text
//! batch: | 01 | items u32 | sequence number u64 | items | 03 | XXH3-64 of the items u64 | "FJL" 03 |     numbers LE
//! item:  | 02 | type u8 | compression u8 | keyspace u64 | bytes of key u16, value u32, stored u32 | key | value |
//! ```

use twox_hash::XxHash3_64;

const START: &[u8] = &[1];
const ITEM: &[u8] = &[2];
const END: &[u8] = &[3];
const MAGIC: &[u8] = b"FJL\x03";

/// The whole batches with which a journal begins. Zeros may follow them, and in the newest journal a torn batch.
///
/// # Errors
/// The offset of anything else.
pub fn whole_batches(journal: &[u8], is_newest: bool) -> Result<&[u8], usize> {
    let journal = without_final_zeros(journal);
    let mut rest = journal;
    let mut last = None;
    while let Some((sequence, after)) = batch(rest) {
        // The checksum does not cover this number, by which the engine decides what is newer.
        if last.replace(sequence) >= Some(sequence) {
            return Err(journal.len() - rest.len());
        }
        rest = after;
    }
    let end = journal.len() - rest.len();
    let is_torn = || is_newest && (1..rest.len()).all(|from| batch(&rest[from..]).is_none());
    if rest.is_empty() || is_torn() {
        Ok(&journal[..end])
    } else {
        Err(end)
    }
}

/// A journal is made as 64 MiB of zeros, and no batch ends in one.
fn without_final_zeros(mut bytes: &[u8]) -> &[u8] {
    for zeros in [&[0; 4_096][..], &[0]] {
        while let Some(before) = bytes.strip_suffix(zeros) {
            bytes = before;
        }
    }
    bytes
}

/// The sequence number of the batch with which `bytes` begin, and what follows it.
fn batch(bytes: &[u8]) -> Option<(u64, &[u8])> {
    let (count, bytes) = bytes.strip_prefix(START)?.split_first_chunk()?;
    let (sequence, items) = bytes.split_first_chunk()?;
    let rest = (0..u32::from_le_bytes(*count)).try_fold(items, |rest, _| after_item(rest))?;
    let items = &items[..items.len() - rest.len()];
    let (sum, rest) = rest.strip_prefix(END)?.split_first_chunk()?;
    let rest = rest.strip_prefix(MAGIC)?;
    (XxHash3_64::oneshot(items) == u64::from_le_bytes(*sum)).then_some((u64::from_le_bytes(*sequence), rest))
}

fn after_item(bytes: &[u8]) -> Option<&[u8]> {
    let (header, rest) = bytes.strip_prefix(ITEM)?.split_first_chunk::<20>()?;
    let [.., k, l, _, _, _, _, a, b, c, d] = *header;
    let rest = rest.get(usize::from(u16::from_le_bytes([k, l]))..)?;
    rest.get(u32::from_le_bytes([a, b, c, d]) as usize..)
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::{any, proptest};
    use proptest::sample::Index;

    use super::*;

    fn written(sequence: u64, value: &[u8]) -> Vec<u8> {
        let length = (value.len() as u32).to_le_bytes();
        let item = [ITEM, &[0; 10], &[1, 0], &length, &length, b"k", value].concat();
        let sum = XxHash3_64::oneshot(&item).to_le_bytes();
        [START, &[1, 0, 0, 0], &sequence.to_le_bytes(), &item, END, &sum, MAGIC].concat()
    }

    #[test]
    fn batches_out_of_order_are_damage() {
        let first = written(7, b"a");
        assert_eq!(whole_batches(&[&first[..], &first].concat(), true), Err(first.len()));
    }

    proptest! {
        #[test]
        fn a_torn_batch_is_dropped_from_the_newest_journal_alone(
            value in vec(any::<u8>(), 0..50),
            cut: Index,
            zeros in 0..9_000_usize,
        ) {
            let whole = written(1, &value);
            let torn = written(2, &value);
            let journal = [&whole[..], &torn[..1 + cut.index(torn.len() - 1)], &vec![0; zeros]].concat();
            assert_eq!(whole_batches(&journal, true), Ok(&whole[..]));
            assert_eq!(whole_batches(&journal, false), Err(whole.len()));
        }

        #[test]
        fn a_changed_byte_before_a_whole_batch_is_damage(
            value in vec(any::<u8>(), 0..50),
            at: Index,
            flip in 1..=255_u8,
        ) {
            let mut first = written(0, &value);
            *at.get_mut(&mut first) ^= flip;
            assert!(whole_batches(&[first, written(1, &value)].concat(), true).is_err());
        }

        #[test]
        fn bytes_without_an_end_mark_hold_no_batch(bytes in vec(0_u8..4, 0..200)) {
            assert_eq!(whole_batches(&bytes, true), Ok(&[][..]));
        }
    }
}
