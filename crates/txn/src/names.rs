//! The key space layout: the names of all records, as drawn in `docs/internals/transactions.md`. Numbers are
//! big-endian.
//!
//! The first eight bytes are a generation (2), a space (1) and a place (5). A flush begins a new generation, and
//! generation 0 holds what outlasts it. The place is a hash for records that are read singly, and 0 for those that are
//! scanned together, since the store is fastest that way.

use bytes::Bytes;
use smallvec::SmallVec;

use crate::page::Range;

/// The name of a record: 8 to 4,096 bytes, ordered by bytes.
pub type Name = Bytes;

pub(crate) const ROOT: Name = Bytes::from_static(b"\0\0R\0\0\0\0\0");
pub(crate) const ANSWERS: &[u8] = b"\0\0A";
/// Places are below this.
pub const PLACES: u64 = 1 << 40;
/// The bytes that all records under one id have in common.
pub const ELEMENT_PREFIX_BYTES: usize = 11;

pub(crate) fn head(generation: u16, place: u64, key: &[u8]) -> SmallVec<[u8; 64]> {
    let mut name = SmallVec::from_slice(&front(generation, b'H', place));
    name.extend_from_slice(key);
    name
}

/// The start and the end of the heads from `place` on.
pub(crate) fn heads_from(generation: u16, place: u64) -> (Name, Name) {
    let start = front(generation, b'H', place);
    (joined(&start, &[]), end_of(&start[..3]))
}

/// The start and the end of a generation's elements and heads.
pub(crate) fn of_keys(generation: u16) -> (Name, Name) {
    (joined(&front(generation, b'E', 0), &[]), heads_from(generation, 0).1)
}

/// The place and the key in the name of a head.
pub fn split_head(name: &Name) -> Option<(u64, Bytes)> {
    Some((u64::from_be_bytes(*name.first_chunk()?) % PLACES, name.slice(8..)))
}

pub(crate) fn element(generation: u16, id: u64, parts: &[&[u8]]) -> Name {
    let mut prefix = [b'E'; ELEMENT_PREFIX_BYTES];
    prefix[..2].copy_from_slice(&generation.to_be_bytes());
    prefix[3..].copy_from_slice(&mixed(id).to_be_bytes());
    joined(&prefix, parts)
}

pub(crate) fn expiry(generation: u16, at_ms: u64, key: &[u8]) -> Name {
    joined(&front(generation, b'X', 0), &[&at_ms.to_be_bytes(), key])
}

/// The time and the key in the name of an expiry.
pub(crate) fn split_expiry(name: &[u8]) -> Option<(u64, &[u8])> {
    let (at_ms, key) = name.get(8..)?.split_first_chunk()?;
    Some((u64::from_be_bytes(*at_ms), key))
}

pub(crate) fn note(number: u64) -> Name {
    joined(&front(0, b'N', mixed(number)), &[&number.to_be_bytes()])
}

pub(crate) fn answer(caller: u64, lane: u32) -> Name {
    let place = mixed(mixed(caller) ^ u64::from(lane));
    joined(&front(0, b'A', place), &[&caller.to_be_bytes(), &lane.to_be_bytes()])
}

/// The answer to a write with a request id. It lies among the answers to calls, and is swept with them.
pub(crate) fn request(hash: u64, key: &[u8]) -> Name {
    joined(&front(0, b'A', hash), &[&hash.to_be_bytes(), b"request", key])
}

/// A name that a flush leaves alone.
pub fn lasting(space: u8, rest: &[u8]) -> Name {
    joined(&front(0, b'L', space.into()), &[rest])
}

pub(crate) fn topic(topic: u64) -> Name {
    joined(&front(0, b'G', 0), &[&topic.to_be_bytes()])
}

pub(crate) fn split_topic(name: &[u8]) -> Option<u64> {
    Some(u64::from_be_bytes(*name.get(8..)?.first_chunk()?))
}

pub(crate) fn feed_record(topic: u64, revision: u64, part: u32) -> Name {
    let parts: [&[u8]; 3] = [&topic.to_be_bytes(), &revision.to_be_bytes(), &part.to_be_bytes()];
    joined(&front(0, b'F', 0), &parts)
}

/// The revision and the part of the first record that can have this name, or a higher one.
pub(crate) fn split_feed_record(name: &[u8]) -> Option<(u64, u32)> {
    let (revision, rest) = name.get(16..)?.split_first_chunk()?;
    let (part, rest) = rest.split_first_chunk()?;
    let part = u32::from_be_bytes(*part).checked_add((!rest.is_empty()).into())?;
    Some((u64::from_be_bytes(*revision), part))
}

/// True for a name that the feed and backups have: any but those of root, answers and the feed itself.
#[inline]
pub fn is_data(name: &[u8]) -> bool {
    (8..=4096).contains(&name.len()) && !matches!(name, [0, 0, ..b'L' | b'R', ..] | [0xff, ..])
}

/// The next range of such names, and where the one after it begins.
pub(crate) fn data_from(from: Name, records_max: u32) -> (Range, Option<Name>) {
    let (first, second) = (start_of(b"\0\0L"), start_of(b"\0\0S"));
    let from = start_of(&from[..from.len().min(4097)]);
    if from < ROOT {
        (Range::forwards(from.max(first), ROOT, records_max), Some(second))
    } else {
        (Range::forwards(from.max(second), start_of(&[0xff]), records_max), None)
    }
}

/// The lowest name that begins with `prefix`.
pub(crate) fn start_of(prefix: &[u8]) -> Name {
    joined(prefix, &[&[0; 8][prefix.len().min(8)..]])
}

/// The lowest name above all that begin with `prefix`. No name begins with 0xff.
pub fn end_of(prefix: &[u8]) -> Name {
    let last = prefix
        .iter()
        .rposition(|&byte| byte < 0xff)
        .expect("generations are below 0xff00");
    start_of(&[&prefix[..last], &[prefix[last] + 1]].concat())
}

/// Scatters numbers, one to one: the last step of SplitMix64.
pub(crate) fn mixed(number: u64) -> u64 {
    let number = (number ^ (number >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let number = (number ^ (number >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    number ^ (number >> 31)
}

fn front(generation: u16, space: u8, place: u64) -> [u8; 8] {
    ((u64::from(generation) << 48) | (u64::from(space) << 40) | (place % PLACES)).to_be_bytes()
}

fn joined(first: &[u8], parts: &[&[u8]]) -> Name {
    let mut name = Vec::with_capacity(first.len() + parts.iter().map(|part| part.len()).sum::<usize>());
    name.extend_from_slice(first);
    parts.iter().for_each(|part| name.extend_from_slice(part));
    name.into()
}
