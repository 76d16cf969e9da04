//! Turns a compressed bitmap of Redis 8.12 into the string with the same bits. It is stored in the portable format of
//! 64-bit Roaring bitmaps, in little-endian: a count u64, and for each 2^32 bits their number u32 and a bucket.
//!
//! ```text
//! bucket:     12346 u32, count u32 | for each container: its number u16, its bits less one u16 | offsets | containers
//!             12347 u16, count less one u16, a flag for each container of runs | the same, offsets only from 4 on
//! container:  count u16, for each run its start and its length less one | up to 4,096 positions u16 | 2^16 bits
//! ```

use std::ops::Range;

use bytes::Buf;

const WITHOUT_RUNS: u32 = 12_346;
const WITH_RUNS: u32 = 12_347;
const OFFSETS_FROM_CONTAINERS: usize = 4;
const POSITIONS_MAX: u16 = 4_096;
const CONTAINER_BYTES: usize = 1 << 13;

struct Bits {
    bytes: Vec<u8>,
    /// The end of the last run. Runs must rise, so that the work is bounded by the string's length.
    end: u64,
}

/// The string of `length` bytes; `None` if the bitmap is malformed, or has bits beyond that length.
pub(super) fn unpack(mut packed: &[u8], length: usize) -> Option<Vec<u8>> {
    let mut bits = Bits {
        bytes: vec![0; length],
        end: 0,
    };
    for _ in 0..packed.try_get_u64_le().ok()? {
        let start = u64::from(packed.try_get_u32_le().ok()?) << 32;
        bits.read_bucket(start, &mut packed)?;
    }
    packed.is_empty().then_some(bits.bytes)
}

fn short(packed: &mut &[u8]) -> Option<u64> {
    packed.try_get_u16_le().ok().map(u64::from)
}

impl Bits {
    fn read_bucket(&mut self, start: u64, packed: &mut &[u8]) -> Option<()> {
        let (count, run_flags) = match packed.try_get_u32_le().ok()? {
            WITHOUT_RUNS => (packed.try_get_u32_le().ok()? as usize, None),
            cookie if cookie & 0xffff == WITH_RUNS => {
                let count = (cookie >> 16) as usize + 1;
                (count, Some(packed.split_off(..count.div_ceil(8))?))
            }
            _ => return None,
        };
        let mut heads = packed.split_off(..count.checked_mul(4)?)?;
        if run_flags.is_none() || count >= OFFSETS_FROM_CONTAINERS {
            packed.split_off(..heads.len())?;
        }
        for index in 0..count {
            let start = start | short(&mut heads)? << 16;
            let positions = short(&mut heads)? + 1;
            let mut set = |from: u64, bits: u64| self.set(start.checked_add(from)?..start.checked_add(from + bits)?);
            if run_flags.is_some_and(|flags| flags[index / 8] >> (index % 8) & 1 == 1) {
                (0..short(packed)?).try_for_each(|_| set(short(packed)?, short(packed)? + 1))?;
            } else if positions <= POSITIONS_MAX.into() {
                (0..positions).try_for_each(|_| set(short(packed)?, 1))?;
            } else {
                self.copy(start, packed.split_off(..CONTAINER_BYTES)?)?;
            }
        }
        Some(())
    }

    /// In a string, the first bit of a byte is its highest.
    fn set(&mut self, run: Range<u64>) -> Option<()> {
        if run.start < self.end || run.end > 8 * self.bytes.len() as u64 {
            return None;
        }
        self.end = run.end;
        for at in run.start / 8..run.end.div_ceil(8) {
            let before = run.start.saturating_sub(8 * at);
            let after = (8 * at + 8).saturating_sub(run.end);
            self.bytes[at as usize] |= (0xff >> before) & (0xff << after);
        }
        Some(())
    }

    fn copy(&mut self, start: u64, container: &[u8]) -> Option<()> {
        for (at, byte) in (start / 8..).zip(container).filter(|(_, byte)| **byte != 0) {
            *self.bytes.get_mut(usize::try_from(at).ok()?)? |= byte.reverse_bits();
        }
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_runs_and_plain_bits_become_one_string() {
        let heads = b"\x01\0\0\0\0\0\0\0\0\0\0\0\x3b\x30\x02\0\x02\0\0\x01\0\x01\0\x0d\0\x02\0\xff\x7f";
        let packed = [
            &heads[..],
            b"\x01\0\x0f\0",
            b"\x01\0\x06\0\x0d\0",
            &[0x0f; CONTAINER_BYTES],
        ]
        .concat();
        let mut expected = vec![0; 3 * CONTAINER_BYTES + 1];
        expected[..2].copy_from_slice(&[0x40, 0x01]);
        expected[CONTAINER_BYTES..][..3].copy_from_slice(&[0x03, 0xff, 0xf0]);
        expected[2 * CONTAINER_BYTES..][..CONTAINER_BYTES].fill(0xf0);
        assert!(unpack(&packed, expected.len()) == Some(expected));
        assert_eq!(unpack(&packed, 3 * CONTAINER_BYTES - 1), None);
        assert_eq!(unpack(&packed[..packed.len() - 1], 3 * CONTAINER_BYTES), None);
    }
}
