//! The key space layout: the names of all records, as drawn in `docs/internals/transactions.md`. Numbers are
//! big-endian.
//!
//! The first eight bytes are a generation (2), a space (1) and a place (5). A flush begins a new generation, and
//! generation 0 holds what outlasts it. The place is a hash for records that are read singly, and 0 for those that are
//! scanned together, since the store is fastest that way. A language may name records itself, with any number but 0 for
//! a generation, in other spaces than `E`, `H` and `X`. Those belong to no key, and no flush concerns them.

use bytes::Bytes;
use smallvec::SmallVec;

use crate::model::feed::records::Position;
use crate::model::page::Range;
use crate::model::slots::slot_of;

/// The name of a record: 8 to 4,096 bytes, ordered by bytes.
pub type Name = Bytes;

/// The names between two bounds.
pub(crate) struct NameRange {
    /// The lower bound, which is included.
    pub start: Name,
    /// The upper bound, which is excluded.
    pub end: Name,
}

impl NameRange {
    pub(crate) fn contains(&self, name: &Name) -> bool {
        (&self.start..&self.end).contains(&name)
    }
}

/// An entry of the expiry index, as its name spells it.
pub(crate) struct ExpiryEntry<'a> {
    /// When the key expires, in the group's time.
    pub at_ms: u64,
    /// The key that expires.
    pub key: &'a [u8],
}

pub const ROOT: Name = Bytes::from_static(b"\0\0R\0\0\0\0\0");
pub(crate) const ANSWERS: &[u8] = b"\0\0A";
/// The record with the state of a split bucket's group.
pub(crate) const GROUP: Name = Bytes::from_static(b"\0\0C\0\0\0\0\0");
/// The [follow record](crate::model::follow::state). It and the staged parts belong to slot 0.
pub(crate) const FOLLOW: Name = Bytes::from_static(b"\0\0K\0\0\0\0\0");
pub(crate) const TXN_RECORDS: &[u8] = b"\0\0B";
pub(crate) const CLEANUPS: &[u8] = b"\0\0N";
/// The space in which a transaction tells groups what to do to their topics. No such record is ever stored.
pub(crate) const TOPIC_CHANGES: &[u8] = b"\0\0D";
/// The space of the records of splits.
pub(crate) const SPLITS: &[u8] = b"\0\0E";
/// The spaces of a language's own records that every group has. Its other records belong to the slots of their places.
pub const SHARED_SPACES: &[u8] = b"MNOSTWZ";
/// In a split bucket: the revision of the last change of the records that all groups have. Its name is the highest, so
/// a copy that is cut short lacks it.
pub const STAMP: Name = Bytes::from_static(b"\xfe\xffZ\0\0\0\0\0");
/// The [lasting] space whose names are a time and a key.
pub const TIMED_KEYS: u8 = b'e';
/// In a bucket with slots, the 14 bits of a place above these are the slot.
const BITS_BELOW_SLOT: u32 = 26;
/// Places are below this.
pub const PLACES: u64 = 1 << 40;
/// The bytes that all records under one id have in common.
pub const ELEMENT_PREFIX_BYTES: usize = 11;

#[inline]
pub(crate) fn head(generation: u16, place: u64, key: &[u8]) -> SmallVec<u8, 64> {
    let front = front(generation, b'H', place);
    let mut name = [0; 64];
    let Some(rest) = name.get_mut(8..8 + key.len()) else {
        return SmallVec::from_vec([&front, key].concat());
    };
    rest.copy_from_slice(key);
    name[..8].copy_from_slice(&front);
    SmallVec::inline_with_length(name, 8 + key.len())
}

/// The names of the heads from `place` on.
pub(crate) fn heads_from(generation: u16, place: u64) -> NameRange {
    let start = front(generation, b'H', place);
    NameRange {
        start: joined(&start, &[]),
        end: end_of(&start[..3]),
    }
}

/// The names of a generation's elements and heads.
pub(crate) fn of_keys(generation: u16) -> NameRange {
    NameRange {
        start: joined(&front(generation, b'E', 0), &[]),
        end: heads_from(generation, 0).end,
    }
}

/// The first eight bytes of the lowest names of a generation's elements and heads.
pub(crate) fn spaces_of_keys(generation: u16) -> [u64; 2] {
    b"EH".map(|space| u64::from_be_bytes(front(generation, space, 0)))
}

/// The place and the key in the name of a head.
pub fn split_head(name: &Name) -> Option<(u64, Bytes)> {
    Some((u64::from_be_bytes(*name.first_chunk()?) % PLACES, name.slice(8..)))
}

pub(crate) fn element(generation: u16, id: u64, parts: &[&[u8]]) -> Name {
    joined(&element_prefix(generation, id), parts)
}

#[inline]
pub(crate) fn element_prefix(generation: u16, id: u64) -> [u8; ELEMENT_PREFIX_BYTES] {
    let mut prefix = [b'E'; ELEMENT_PREFIX_BYTES];
    prefix[..2].copy_from_slice(&generation.to_be_bytes());
    prefix[3..].copy_from_slice(&mixed(id).to_be_bytes());
    prefix
}

/// The place in the name of an element; `None` for any other name.
pub(crate) fn place_of_element(name: &[u8]) -> Option<u64> {
    let front = name.first_chunk::<8>().filter(|front| front[2] == b'E')?;
    Some(u64::from_be_bytes(*front) % PLACES)
}

pub(crate) fn expiry(generation: u16, at_ms: u64, key: &[u8]) -> Name {
    joined(&front(generation, b'X', 0), &[&at_ms.to_be_bytes(), key])
}

/// The time and the key in the name of an expiry.
pub(crate) fn split_expiry(name: &[u8]) -> Option<ExpiryEntry<'_>> {
    let (at_ms, key) = name.get(8..)?.split_first_chunk()?;
    let at_ms = u64::from_be_bytes(*at_ms);
    Some(ExpiryEntry { at_ms, key })
}

pub(crate) fn cleanup(number: u64) -> Name {
    joined(&front(0, b'N', mixed(number)), &[&number.to_be_bytes()])
}

/// The name of a cleanup task in a bucket with slots. It belongs to the slot of its id.
pub(crate) fn cleanup_at(revision: u64, id: u64) -> Name {
    joined(&front(0, b'N', 0), &[&revision.to_be_bytes(), &id.to_be_bytes()])
}

/// Like [`cleanup_at`], for a trim. Its suffix keeps it from replacing the cleanup task of a key that was deleted at
/// this revision.
pub(crate) fn trim_cleanup_at(revision: u64, id: u64) -> Name {
    joined(&cleanup_at(revision, id), &[b"t"])
}

pub(crate) fn txn_record(index: u32) -> Name {
    joined(&front(0, b'B', 0), &[&index.to_be_bytes()])
}

/// The name under which a transaction appends to a topic, in the group that has the slot. Without a slot, it closes the
/// topic in all groups.
pub(crate) fn topic_change(slot: Option<u16>, revision: u64, topic: u64) -> Name {
    let place = slot.map_or(PLACES - 1, |slot| place_in(slot, 0));
    joined(&front(0, b'D', place), &[&revision.to_be_bytes(), &topic.to_be_bytes()])
}

/// The name of a split's record. It belongs to its group's first slot, and so never moves.
pub(crate) fn split(first: u16, revision: u64) -> Name {
    joined(&front(0, b'E', place_in(first, 0)), &[&revision.to_be_bytes()])
}

pub(crate) fn answer(caller: u64, lane: u32) -> Name {
    let place = mixed(mixed(caller) ^ u64::from(lane));
    joined(&front(0, b'A', place), &[&caller.to_be_bytes(), &lane.to_be_bytes()])
}

/// The answer to a write with a request id. It lies among the answers to calls, and is swept with them.
pub(crate) fn request(hash: u64, key: &[u8]) -> Name {
    joined(&front(0, b'A', hash), &[&hash.to_be_bytes(), b"request", key])
}

#[inline]
pub(crate) fn is_request(name: &[u8]) -> bool {
    name.starts_with(ANSWERS) && name.get(16..23) == Some(b"request")
}

/// The name of a part of a large transaction that a copy has yet to apply.
pub(crate) fn staged_part(index: u32) -> Name {
    joined(&FOLLOW, &[&index.to_be_bytes()])
}

/// The name of a *lasting* record: one that no flush deletes.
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

/// The position of the first record that can have this name, or a higher one.
pub(crate) fn split_feed_record(name: &[u8]) -> Option<Position> {
    let (revision, rest) = name.get(16..)?.split_first_chunk()?;
    let (part, rest) = rest.split_first_chunk()?;
    let part = u32::from_be_bytes(*part).checked_add((!rest.is_empty()).into())?;
    let revision = u64::from_be_bytes(*revision);
    Some(Position { revision, part })
}

/// True if a record can have this name.
#[inline]
pub fn is_name(name: &[u8]) -> bool {
    (8..=4096).contains(&name.len())
}

/// True for the name of a record that the feed and backups include: any but the root, answers and the feed itself.
#[inline]
pub fn is_data(name: &[u8]) -> bool {
    is_name(name) && !matches!(name, [0, 0, ..b'L' | b'R', ..] | [0xff, ..])
}

/// True if a lost record of this name must fail the jobs that need it: the root, and the records of keys and of
/// languages. The others are bookkeeping and scripts, whose absence gives no wrong answer.
pub fn is_irreplaceable(name: &Name) -> bool {
    *name == ROOT || (!name.starts_with(&[0, 0]) && *name != STAMP)
}

/// The next range of [data](is_data) names, and where the range after it begins.
pub(crate) fn data_from(from: Name, records_max: u32) -> (Range, Option<Name>) {
    let first = start_of(b"\0\0L");
    let second = start_of(b"\0\0S");
    let from = start_of(&from[..from.len().min(4097)]);
    if from < ROOT {
        (Range::forwards(from.max(first), ROOT, records_max), Some(second))
    } else {
        (Range::forwards(from.max(second), start_of(&[0xff]), records_max), None)
    }
}

/// Which groups of a split bucket have a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owner {
    /// The group that owns this slot.
    Slot(u16),
    /// All groups have the same record, such as a library. Only their [script caches](crate::scripts) may differ.
    Everywhere,
    /// Each group has its own: root, answers, feed and prepared transactions.
    Group,
}

pub fn owner_of(name: &[u8]) -> Owner {
    match name {
        [0, 0, b'L', 0, 0, 0, 0, TIMED_KEYS, _, _, _, _, _, _, _, _, key @ ..] => Owner::Slot(slot_of(key)),
        [0, 0, b'L', ..] => Owner::Everywhere,
        [0, 0, b'A', ..] if is_request(name) => Owner::Slot(slot_of(&name[23..])),
        [0, 0, b'N', ..] if let Some(id) = name.get(16..).and_then(<[u8]>::first_chunk) => {
            Owner::Slot(slot_of_id(u64::from_be_bytes(*id)))
        }
        [0, 0, b'D', 0xff, 0xff, ..] => Owner::Everywhere,
        [0, 0, b'D' | b'E' | b'K', ..] => Owner::Slot(slot_in(name)),
        [0, 0, ..] | [] | [_] | [_, _] => Owner::Group,
        [_, _, b'H' | b'E', ..] => Owner::Slot(slot_in(name)),
        [_, _, b'X', ..] => name.get(16..).map_or(Owner::Group, |key| Owner::Slot(slot_of(key))),
        [_, _, space, ..] if SHARED_SPACES.contains(space) => Owner::Everywhere,
        _ => Owner::Slot(slot_in(name)),
    }
}

/// The slot of a name's place.
pub fn slot_in(name: &[u8]) -> u16 {
    u16::from_be_bytes([3, 4].map(|at| name.get(at).copied().unwrap_or(0))) >> 2
}

/// The lowest name in `slot` with the same generation and space as `name`.
pub(crate) fn at_slot(name: &[u8], slot: u16) -> Name {
    start_of(&[&name[..3], &(slot << 2).to_be_bytes()].concat())
}

/// True for a record that counts towards the size: a head or an element, or one of a language's items in the spaces 0
/// to 7 and `I`. A job must have read such a record before it replaces it.
#[inline]
pub(crate) fn has_weight(name: &[u8], generation: u16) -> bool {
    match name {
        [0, 0, ..] => false,
        [_, _, b'E' | b'H', ..] => generation_of(name) == generation,
        _ => matches!(name.get(2), Some(..8 | b'I')),
    }
}

/// The generation of a head, an element or an expiry; 0 for all else.
pub(crate) fn generation_of(name: &[u8]) -> u16 {
    match name {
        [high, low, b'E' | b'H' | b'X', ..] => u16::from_be_bytes([*high, *low]),
        _ => 0,
    }
}

#[inline]
pub(crate) fn is_head(name: &[u8]) -> bool {
    generation_of(name) > 0 && name.get(2) == Some(&b'H')
}

pub(crate) fn is_expiry(name: &[u8]) -> bool {
    generation_of(name) > 0 && name.get(2) == Some(&b'X')
}

/// The place of a head in a bucket with slots.
#[inline]
pub(crate) fn place_in(slot: u16, hash: u64) -> u64 {
    (u64::from(slot) << BITS_BELOW_SLOT) | (hash % (1 << BITS_BELOW_SLOT))
}

/// A new id whose elements belong to this slot. Each revision below 2^50 gives another id. Only many rescues lead
/// beyond that, and then ids continue at an effectively random point.
pub(crate) fn id_in(slot: u16, revision: u64) -> u64 {
    let revision = revision ^ mixed(revision >> 50);
    unmixed((u64::from(slot) << 50) | (revision.reverse_bits() >> 14))
}

/// The slot of the elements under an id.
pub(crate) fn slot_of_id(id: u64) -> u16 {
    (mixed(id) >> 50) as u16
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

/// The inverse of [`mixed`].
fn unmixed(number: u64) -> u64 {
    let number = (number ^ (number >> 31) ^ (number >> 62)).wrapping_mul(0x3196_42b2_d24d_8ec3);
    let number = (number ^ (number >> 27) ^ (number >> 54)).wrapping_mul(0x96de_1b17_3f11_9089);
    number ^ (number >> 30) ^ (number >> 60)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_records_of_a_key_have_its_slot() {
        let key = b"key";
        let slot = slot_of(b"key");
        let id = id_in(slot, 77);
        for name in [
            head(3, place_in(slot, u64::MAX), key).to_vec().into(),
            element(3, id, &[b"part"]),
            expiry(3, 9, key),
            cleanup_at(78, id),
            trim_cleanup_at(78, id),
            request(5, key),
            lasting(TIMED_KEYS, b"12345678key"),
            topic_change(Some(slot), 1, 2),
            split(slot, 1),
            at_slot(b"\0\x07I", slot),
        ] {
            assert_eq!(owner_of(&name), Owner::Slot(slot), "{name:?}");
        }
        assert_ne!(id, id_in(slot, 77 + (1 << 50)));
        for name in [
            lasting(b's', b"0123456789"),
            topic_change(None, 1, 2),
            start_of(b"\0\x01T"),
            STAMP,
        ] {
            assert_eq!(owner_of(&name), Owner::Everywhere, "{name:?}");
        }
        for name in [ROOT, GROUP, answer(1, 2), txn_record(1), topic(0), feed_record(0, 1, 2)] {
            assert_eq!(owner_of(&name), Owner::Group, "{name:?}");
        }
    }
}
