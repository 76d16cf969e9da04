//! HyperLogLog sketches in Redis's own form, so that they count as there, and can be moved either way. The estimate is
//! that of Ertl, "New cardinality estimation algorithms for HyperLogLog sketches".
//!
//! ```text
//! "HYLL" | 0 dense, 1 sparse | 3 zeros | the last count, u64 LE; its top bit says that it is outdated | registers
//! dense:   6 bits for each, the lowest first
//! sparse:  runs, whose lengths and values are stored less one: 00llllll, 01llllll llllllll of zeros; 1vvvvvll
//! ```

use crate::protocol::error::{Error, Result};

/// The low bits of a hash, which choose its register.
const INDEX_BITS: u32 = 14;
const REGISTERS: usize = 1 << INDEX_BITS;
/// The bits of a hash whose trailing zeros are counted.
const RANK_BITS: usize = 64 - INDEX_BITS as usize;
const HEADER_BYTES: usize = 16;
const DENSE_BYTES: usize = HEADER_BYTES + REGISTERS * 6 / 8;
/// A longer sparse sketch is stored as dense. This is the default of Redis's `hll-sparse-max-bytes`.
const SPARSE_BYTES_MAX: usize = 3_000;
const SPARSE_VALUE_MAX: u8 = 32;
const OUTDATED: u8 = 0x80;
const NO_SKETCH: Error = Error::fixed("WRONGTYPE Key is not a valid HyperLogLog string value.");
const DAMAGED: Error = Error::fixed("INVALIDOBJ Corrupted HLL object detected");

pub(crate) struct Sketch {
    /// For each register, one more than the most trailing zeros among its hashes; 0 if it has seen none.
    registers: Vec<u8>,
    /// A sketch that was dense once is never encoded as sparse again.
    is_dense: bool,
}

impl Default for Sketch {
    fn default() -> Self {
        Self {
            registers: vec![0; REGISTERS],
            is_dense: false,
        }
    }
}

impl Sketch {
    /// Merges a stored sketch into this one.
    pub(crate) fn merge(&mut self, stored: &[u8]) -> Result<()> {
        match stored.split_at_checked(HEADER_BYTES) {
            Some((_, packed)) if is_dense(stored) => {
                self.is_dense = true;
                let (fours, _) = self.registers.as_chunks_mut::<4>();
                for (four, &[a, b, c]) in fours.iter_mut().zip(packed.as_chunks().0) {
                    let bits = u32::from_le_bytes([a, b, c, 0]);
                    for (at, register) in four.iter_mut().enumerate() {
                        *register = (*register).max((bits >> (6 * at)) as u8 & 63);
                    }
                }
                Ok(())
            }
            Some(([b'H', b'Y', b'L', b'L', 1, ..], runs)) => self.merge_runs(runs).ok_or(DAMAGED),
            _ => Err(NO_SKETCH),
        }
    }

    /// Merges the registers of a sparse sketch. Returns `None` unless its runs cover exactly all registers.
    fn merge_runs(&mut self, mut runs: &[u8]) -> Option<()> {
        let mut rest = &mut self.registers[..];
        while let Some(&code) = runs.split_off_first() {
            let (value, length) = match code >> 6 {
                0 => (0, usize::from(code)),
                1 => (0, usize::from(code & 63) << 8 | usize::from(*runs.split_off_first()?)),
                _ => ((code >> 2 & 31) + 1, usize::from(code & 3)),
            };
            let run = rest.split_off_mut(..=length)?;
            if value > 0 {
                run.iter_mut().for_each(|register| *register = value.max(*register));
            }
        }
        rest.is_empty().then_some(())
    }

    /// Adds an element. Returns true if a register has changed.
    pub(crate) fn add(&mut self, element: &[u8]) -> bool {
        let (index, rank) = place_of(element);
        let register = &mut self.registers[index];
        rank > std::mem::replace(register, rank.max(*register))
    }

    /// The estimated number of distinct elements.
    pub(crate) fn count(&self) -> u64 {
        // With one counter for each value, every addition would wait for the one before it.
        let mut lanes = [[0_u16; 8]; 64];
        for eight in self.registers.as_chunks::<8>().0 {
            for (lane, register) in eight.iter().enumerate() {
                lanes[usize::from(*register & 63)][lane] += 1;
            }
        }
        let histogram = lanes.map(|counts| f64::from(counts.iter().sum::<u16>()));
        let m = REGISTERS as f64;
        let full = m * tau((m - histogram[RANK_BITS + 1]) / m);
        let z = histogram[1..=RANK_BITS]
            .iter()
            .rev()
            .fold(full, |z, count| (z + count) / 2.0);
        (0.5 / std::f64::consts::LN_2 * m * m / (z + m * sigma(histogram[0] / m))).round() as u64
    }

    /// Encodes the sketch, with its cached count marked as outdated.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let header = |form: u8| [*b"HYLL", [form, 0, 0, 0], [0; 4], [0, 0, 0, OUTDATED]].concat();
        if let Some(sparse) = self.with_runs(header(1)) {
            return sparse;
        }
        let mut dense = header(0);
        dense.resize(DENSE_BYTES, 0);
        let packed = dense[HEADER_BYTES..].as_chunks_mut().0;
        for (three, &[a, b, c, d]) in packed.iter_mut().zip(self.registers.as_chunks().0) {
            *three = [a | b << 6, b >> 2 | c << 4, c >> 4 | d << 2];
        }
        dense
    }

    /// Appends the sparse encoding to the header in `out`. Returns `None` if the sketch must be dense.
    fn with_runs(&self, mut out: Vec<u8>) -> Option<Vec<u8>> {
        let mut rest = &self.registers[..];
        while let Some(run) = rest.split_off(..run_length(rest)).filter(|run| !run.is_empty()) {
            match (run[0], run.len() - 1) {
                _ if self.is_dense => return None,
                (0, length @ ..64) => out.push(length as u8),
                (0, length) => out.extend((0x4000 | length as u16).to_be_bytes()),
                (value @ ..=SPARSE_VALUE_MAX, _) => {
                    out.extend(
                        run.chunks(4)
                            .map(|part| 0x80 | (value - 1) << 2 | (part.len() as u8 - 1)),
                    );
                }
                _ => return None,
            }
        }
        (out.len() <= SPARSE_BYTES_MAX).then_some(out)
    }
}

/// Adds an element to a dense sketch as it is stored. Returns true if a register has changed.
pub(crate) fn add_to_dense(stored: &mut [u8], element: &[u8]) -> bool {
    let (index, rank) = place_of(element);
    let three = &mut stored[HEADER_BYTES + index / 4 * 3..][..3];
    let bits = u32::from_le_bytes([three[0], three[1], three[2], 0]);
    let shift = index % 4 * 6;
    if rank <= (bits >> shift) as u8 & 63 {
        return false;
    }
    let changed = bits & !(63 << shift) | u32::from(rank) << shift;
    three.copy_from_slice(&changed.to_le_bytes()[..3]);
    stored[HEADER_BYTES - 1] |= OUTDATED;
    true
}

pub(crate) fn is_dense(stored: &[u8]) -> bool {
    stored.starts_with(b"HYLL\0") && stored.len() == DENSE_BYTES
}

/// The index of an element's register, and the value that the element gives it.
fn place_of(element: &[u8]) -> (usize, u8) {
    let hash = murmur_hash_64a(element, 0xadc8_3b19);
    let rank = (hash >> INDEX_BITS | 1 << RANK_BITS).trailing_zeros() as u8 + 1;
    (hash as usize % REGISTERS, rank)
}

/// How many registers at the start have the same value.
fn run_length(registers: &[u8]) -> usize {
    let value = registers.first().copied().unwrap_or_default();
    let eights = registers.as_chunks().0.iter().take_while(|eight| **eight == [value; 8]);
    let length = 8 * eights.count();
    length + registers[length..].iter().take_while(|other| **other == value).count()
}

/// Ertl's series that corrects for registers that are still zero. `x` is their share.
fn sigma(mut x: f64) -> f64 {
    let mut weight = 1.0;
    let mut sum = x;
    while x < 1.0 {
        x *= x;
        if sum + x * weight == sum {
            return sum;
        }
        sum += x * weight;
        weight *= 2.0;
    }
    f64::INFINITY
}

/// Ertl's series that corrects for saturated registers. `x` is the share of the others.
fn tau(mut x: f64) -> f64 {
    let mut weight = 1.0;
    let mut sum = 1.0 - x;
    while x > 0.0 && x < 1.0 {
        x = x.sqrt();
        weight /= 2.0;
        let next = sum - (1.0 - x).powi(2) * weight;
        if std::mem::replace(&mut sum, next) == next {
            break;
        }
    }
    if x == 0.0 { 0.0 } else { sum / 3.0 }
}

/// Austin Appleby's MurmurHash64A.
fn murmur_hash_64a(bytes: &[u8], seed: u64) -> u64 {
    const M: u64 = 0xc6a4_a793_5bd1_e995;
    let fold = |bits: u64| bits ^ bits >> 47;
    let (words, tail) = bytes.as_chunks();
    let mut hash = seed ^ (bytes.len() as u64).wrapping_mul(M);
    for word in words {
        hash = (hash ^ fold(u64::from_le_bytes(*word).wrapping_mul(M)).wrapping_mul(M)).wrapping_mul(M);
    }
    if !tail.is_empty() {
        hash = (hash ^ tail.iter().rev().fold(0, |word, byte| word << 8 | u64::from(*byte))).wrapping_mul(M);
    }
    fold(fold(hash).wrapping_mul(M))
}
