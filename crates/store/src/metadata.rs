//! The node's metadata: small durable *facts*, stored like records under storage keys (*names*) that no record has.
//!
//! Many facts are about *boots*, the starts of a node. Each boot has a rising number (its incarnation) and a random
//! nonce. Nodes remember their own boots and their peers', and so notice a disk that was replaced by an older copy.

use std::sync::Arc;

use bytes::Bytes;
use itertools::Itertools;
use torc_core::base::id::{self, ActorEpoch, BucketId, Epoch, NodeId, PartitionId};
use torc_core::base::time::{Hlc, Wall};
use torc_core::model::causality::codec;
use torc_core::model::key::RecordKey;
use torc_core::model::loss::LostRanges;
use torc_core::model::storage::ReplicaState::{self, Clearing, Complete, Copying, Outdated, Rebuilding};
use torc_core::model::storage::{
    BootState, CleanMarker, Generation, HintMemory, LINEAGE_MAX, Meta, PeerMemory, Range, ScrubMemory, StoredHole,
    Write,
};

use crate::base::checksum::without_sum;
use crate::wal::format::WalBatch;

/// The version of the facts' encoding.
const VERSION: u8 = 1;
/// The prefix of all facts' names. It is a bucket id that no bucket has.
const FACTS: [u8; 4] = [0xff; 4];
/// The clock's mark is the high-water mark of the node's hybrid logical clock, which keeps timestamps from going back
/// after a crash. It is stored as if it were the boots of a peer with this id, which no cluster has.
const CLOCK_MARK_PEER: NodeId = NodeId(u32::MAX);
/// A replica's states, stored as 1, 2 and so on.
const REPLICA_STATES: [ReplicaState; 4] = [Complete, Rebuilding, Copying, Clearing];
/// An outdated replica is stored as one that is being cleared, followed by this. Release 0.5.0 ignores the mark, and
/// so deletes the records too.
const OUTDATED_MARK: &[u8] = &[1];

/// An encoded fact.
///
/// ```text
/// name:  | ff ff ff ff | kind u8 | of what |
/// value: | version u8 | words u8 | words u64 LE | rest | CRC32C u32 LE of all before |
///
/// kind                      of what, numbers BE         words                            rest
/// i  this node's boots                                  their number
/// n  one of the last boots  a slot u32                  its number, its nonce            u64 LE: see `Boot`
/// m  a clean stop                                       the fields of `CleanMarker`      the Merkle trees
/// p  a peer's boots         node u32                    the fields of `PeerMemory`
/// p  the clock's mark       ff ff ff ff                 the mark, six zeros
/// c  a replica              partition u16, bucket u32   its state                        its hole or mark, if any
/// r  its lost ranges        partition u16, bucket u32                                    `LostRanges`, encoded
/// h  a partition's head     its name                    when it was cleared
/// g  a GC generation        partition u16, bucket u32   the fields of `Generation`
/// s  the scrub                                          when a pass began, and ended     0, or 1 and its position
/// k  a hint                 node u32, a name            when it was last changed         the encoded record
/// ```
///
/// - The kinds `a` and `l` are taken by apply markers and Raft logs.
/// - Older data may repeat some boots in the slots from `LINEAGE_MAX` on. Those are ignored.
/// - [`CleanMarker`] lets the next boot go on numbering writes where this one stopped.
/// - [`PeerMemory`] has the numbers and nonces of the peer's boots that this node has heard of.
/// - A hole is the only range that a rebuilding replica lacks:
///   `| boot u64 LE | length of start u32 LE | start | end, if any |`.
/// - A partition's head is the record that says when `FLUSHDB` last cleared the partition.
/// - [`Generation`] says how far tombstone GC has come in the partition.
/// - The scrub's end is `u64::MAX` until a pass has been completed.
/// - A hint is a write that this node keeps for the named node, which could not take it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct StoredFact {
    name: Vec<u8>,
    /// Empty if the fact is removed.
    value: Vec<u8>,
}

impl StoredFact {
    fn new(kind: u8, of_what: &[u8], words: &[u64], rest: &[u8]) -> Self {
        let mut value = vec![VERSION, words.len() as u8];
        value.extend(words.iter().flat_map(|word| word.to_le_bytes()));
        value.extend_from_slice(rest);
        value.extend(crc_fast::crc32_iscsi(&value).to_le_bytes());
        let name = [&FACTS[..], &[kind], of_what].concat();
        Self { name, value }
    }

    /// The removal of a fact.
    fn removed(kind: u8, of_what: &[u8]) -> Self {
        let name = Self::new(kind, of_what, &[], &[]).name;
        let value = Vec::new();
        Self { name, value }
    }

    /// Adds it to a batch of the log.
    pub(crate) fn write(&self, batch: &mut WalBatch) {
        batch.store(&self.name, |stored| stored.extend_from_slice(&self.value));
    }
}

/// The range that holds the names of all facts.
pub(crate) fn range() -> Range {
    Range {
        bucket: BucketId(u32::MAX),
        start: Bytes::from_static(&FACTS),
        end: None,
    }
}

pub(crate) fn is_fact(name: &[u8]) -> bool {
    name.starts_with(&FACTS)
}

/// True if a start could read this fact.
pub(crate) fn is_intact(name: &[u8], value: &[u8]) -> bool {
    Facts::default().read(name, value).is_some()
}

/// Encodes a piece of metadata that the core asks to keep.
pub(crate) fn stored(meta: &Meta) -> StoredFact {
    match meta {
        Meta::Incarnation(incarnation) => StoredFact::new(b'i', &[], &[*incarnation], &[]),
        Meta::Peer(node, memory) => {
            let [a, b, c, d] = memory.heard;
            let words = [memory.incarnation, memory.nonce, memory.before, a, b, c, d];
            StoredFact::new(b'p', &node.0.to_be_bytes(), &words, &[])
        }
        Meta::ClockMark(mark) => {
            StoredFact::new(b'p', &CLOCK_MARK_PEER.0.to_be_bytes(), &[mark.0, 0, 0, 0, 0, 0, 0], &[])
        }
        Meta::ReplicaState(partition, bucket, None) => StoredFact::removed(b'c', &of_place(*partition, *bucket)),
        Meta::ReplicaState(partition, bucket, Some(Outdated)) => {
            stored_replica(*partition, *bucket, Clearing, OUTDATED_MARK)
        }
        Meta::ReplicaState(partition, bucket, Some(replica_state)) => {
            stored_replica(*partition, *bucket, *replica_state, &[])
        }
        Meta::Hole(partition, hole) => {
            let range = &hole.range;
            let length = (range.start.len() as u32).to_le_bytes();
            let end: &[u8] = range.end.as_deref().unwrap_or_default();
            let rest = [&hole.boot.to_le_bytes()[..], &length[..], &range.start[..], end].concat();
            stored_replica(*partition, range.bucket, Rebuilding, &rest)
        }
        Meta::Lost(partition, bucket, lost) if lost.is_empty() => {
            StoredFact::removed(b'r', &of_place(*partition, *bucket))
        }
        Meta::Lost(partition, bucket, lost) => {
            StoredFact::new(b'r', &of_place(*partition, *bucket), &[], &lost.encode())
        }
        Meta::Hint(hint) => {
            let record = codec::encode(&hint.record);
            StoredFact::new(b'k', &of_hint(hint.replica, &hint.key), &[hint.since.0], &record)
        }
        Meta::Delivered(replica, key) => StoredFact::removed(b'k', &of_hint(*replica, key)),
        Meta::Collected(partition, bucket, generation) => {
            let words = [generation.pinned, generation.collected, generation.epoch.0];
            StoredFact::new(b'g', &of_place(*partition, *bucket), &words, &[])
        }
        Meta::Scrub(memory) => {
            let words = [memory.begun.0, memory.ended.map_or(u64::MAX, |ended| ended.0)];
            let position = memory.position.as_ref().map(|position| [&[1], &position[..]].concat());
            StoredFact::new(b's', &[], &words, &position.unwrap_or(vec![0]))
        }
    }
}

fn stored_replica(partition: PartitionId, bucket: BucketId, replica_state: ReplicaState, rest: &[u8]) -> StoredFact {
    let (number, _) = (1_u64..)
        .zip(REPLICA_STATES)
        .find(|(_, it)| *it == replica_state)
        .expect("listed");
    StoredFact::new(b'c', &of_place(partition, bucket), &[number], rest)
}

/// Decodes the hole that follows a replica's state, if there is one.
fn hole(bucket: BucketId, rest: &[u8]) -> Option<StoredHole> {
    let (boot, rest) = rest.split_first_chunk::<8>()?;
    let (length, names) = rest.split_first_chunk::<4>()?;
    let (start, end) = names.split_at_checked(u32::from_le_bytes(*length) as usize)?;
    let range = Range {
        bucket,
        start: Bytes::copy_from_slice(start),
        end: (!end.is_empty()).then(|| Bytes::copy_from_slice(end)),
    };
    let boot = u64::from_le_bytes(*boot);
    Some(StoredHole { range, boot })
}

/// Encodes a clean-shutdown marker, with the Merkle trees that belong to it.
pub(crate) fn stored_marker(marker: &CleanMarker, trees: &[u8]) -> StoredFact {
    let words = [marker.actor_epoch.0, marker.key_epoch, marker.hlc.0, marker.incarnation];
    StoredFact::new(b'm', &[], &words, trees)
}

/// Encodes the time at which a partition was cleared. This fact is written along with the partition's head record, so
/// that damage to that record can't bring back what was cleared.
pub(crate) fn stored_head(head: &Write) -> StoredFact {
    match head.record.as_ref().and_then(|record| record.as_lww()) {
        Some(lww) if lww.cleared_at > Hlc::ZERO => StoredFact::new(b'h', head.key.as_bytes(), &[lww.cleared_at.0], &[]),
        Some(_) | None => StoredFact::removed(b'h', head.key.as_bytes()),
    }
}

/// Encodes the part of a fact's name that says which partition of which bucket it is about.
fn of_place(partition: PartitionId, bucket: BucketId) -> Vec<u8> {
    [&partition.0.to_be_bytes()[..], &bucket.0.to_be_bytes()].concat()
}

/// The inverse of [`of_place`].
fn place(of_what: &[u8]) -> Option<id::Place> {
    let (partition, bucket) = of_what.split_first_chunk()?;
    let bucket = BucketId(u32::from_be_bytes(bucket.try_into().ok()?));
    Some((PartitionId(u16::from_be_bytes(*partition)), bucket))
}

fn of_hint(replica: NodeId, name: &RecordKey) -> Vec<u8> {
    [&replica.0.to_be_bytes(), name.as_bytes()].concat()
}

/// Collects the facts while they are read at startup.
#[derive(Debug, Default)]
pub(crate) struct Facts {
    /// What the core is told at startup.
    pub state: BootState,
    last_boots: Vec<Boot>,
}

/// One start of this node. Boots sort by their incarnation.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Boot {
    incarnation: u64,
    nonce: u64,
    /// The nonce of the last boot up to this one that ran a release before 0.5.0, or 0. Those releases don't record
    /// whether a boot has greeted a peer, so a peer may remember that one.
    old_release_nonce: u64,
}

impl Facts {
    /// Counts a boot, which replaces the oldest one remembered, and removes the clean-shutdown marker. Returns the
    /// facts to store for that.
    pub(crate) fn boot(&mut self, nonce: u64) -> Vec<StoredFact> {
        let incarnation = self.state.incarnation.saturating_add(1);
        self.last_boots.sort();
        let old_release_nonce = self.last_boots.last().map_or(0, |boot| boot.old_release_nonce);
        let earlier = self.last_boots.iter().map(|boot| boot.nonce).tail(LINEAGE_MAX - 1);
        self.state.incarnation = incarnation;
        self.state.lineage = earlier.chain([nonce]).collect();
        if old_release_nonce != 0 && !self.state.lineage.contains(&old_release_nonce) {
            self.state.lineage[0] = old_release_nonce;
        }
        let slot = (incarnation % LINEAGE_MAX as u64) as u32;
        let rest = old_release_nonce.to_le_bytes();
        let boot = StoredFact::new(b'n', &slot.to_be_bytes(), &[incarnation, nonce], &rest);
        let no_marker = StoredFact::removed(b'm', &[]);
        vec![stored(&Meta::Incarnation(incarnation)), boot, no_marker]
    }

    /// Decodes a fact and adds it. `None` if it is damaged.
    pub(crate) fn read(&mut self, name: &[u8], value: &[u8]) -> Option<()> {
        let (&kind, of_what) = name.strip_prefix(&FACTS)?.split_first()?;
        let number = || Some(u32::from_be_bytes(*of_what.first_chunk()?));
        let (words, rest) = opened(value)?;
        let state = &mut self.state;
        match (kind, &words[..]) {
            (b'i', &[incarnation]) => state.incarnation = incarnation,
            (b'n', &[_, _]) if number()? as usize >= LINEAGE_MAX => {}
            (b'n', &[incarnation, nonce]) => self.last_boots.push(Boot {
                incarnation,
                nonce,
                old_release_nonce: rest.first_chunk().map_or(nonce, |bytes| u64::from_le_bytes(*bytes)),
            }),
            (b'm', &[actor_epoch, key_epoch, hlc, incarnation]) => {
                let actor_epoch = ActorEpoch(actor_epoch);
                let hlc = Hlc(hlc);
                state.marker = Some(CleanMarker {
                    actor_epoch,
                    key_epoch,
                    hlc,
                    incarnation,
                });
                state.trees = rest.to_vec();
            }
            (b'p', &[mark, 0, 0, 0, 0, 0, 0]) if number() == Some(CLOCK_MARK_PEER.0) => state.clock_mark = Hlc(mark),
            (b'p', &[incarnation, nonce, before, a, b, c, d]) => {
                let heard = [a, b, c, d];
                let memory = PeerMemory {
                    incarnation,
                    nonce,
                    before,
                    heard,
                };
                state.peers.push((NodeId(number()?), memory));
            }
            (b'c', &[at @ (1..)]) => {
                let place = place(of_what)?;
                let replica_state = match *REPLICA_STATES.get(at as usize - 1)? {
                    Clearing if rest == OUTDATED_MARK => Outdated,
                    other => other,
                };
                state.replica_states.push((place, replica_state));
                state.holes.extend(hole(place.1, rest).map(|hole| (place, hole)));
            }
            (b'r', &[]) => state.lost.push((place(of_what)?, LostRanges::decode(rest).ok()?)),
            (b'h', &[at]) => state.cleared.push((RecordKey::from_bytes(of_what)?, Hlc(at))),
            (b'g', &[pinned, collected, epoch]) => {
                let (partition, bucket) = place(of_what)?;
                let epoch = Epoch(epoch);
                let generation = Generation {
                    pinned,
                    collected,
                    epoch,
                };
                state.generations.push((partition, bucket, generation));
            }
            (b's', &[begun, ended]) => {
                let (&has_position, position) = rest.split_first()?;
                state.scrub = ScrubMemory {
                    position: (has_position == 1).then(|| Bytes::copy_from_slice(position)),
                    begun: Wall(begun),
                    ended: (ended != u64::MAX).then_some(Wall(ended)),
                };
            }
            (b'k', &[since]) => state.hints.push(HintMemory {
                replica: NodeId(number()?),
                key: RecordKey::from_bytes(&of_what[4..])?,
                record: Arc::new(codec::read(&Bytes::copy_from_slice(rest)).ok()?),
                since: Wall(since),
            }),
            _ => return None,
        }
        Some(())
    }
}

/// A value's 64-bit words and what follows them, if it is intact.
fn opened(value: &[u8]) -> Option<(Vec<u64>, &[u8])> {
    let (&[version, count], body) = without_sum(value)?.split_first_chunk()?;
    let (words, rest) = body.split_at_checked(usize::from(count) * 8)?;
    let words = words.as_chunks().0.iter().map(|word| u64::from_le_bytes(*word));
    (version == VERSION).then(|| (words.collect(), rest))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    /// The facts of one node, whose boots have nonces in no order.
    #[derive(Clone, Default)]
    struct Disk {
        facts: BTreeMap<Vec<u8>, Vec<u8>>,
        boots: u64,
    }

    fn nonce_of(incarnation: u64) -> u64 {
        incarnation.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1
    }

    impl Disk {
        fn store(&mut self, facts: impl IntoIterator<Item = StoredFact>) {
            self.facts.extend(facts.into_iter().map(|fact| (fact.name, fact.value)));
        }

        /// Returns the lineage.
        fn boot(&mut self) -> Vec<u64> {
            let mut facts = Facts::default();
            for (name, value) in self.facts.iter().filter(|(_, value)| !value.is_empty()) {
                assert_eq!(facts.read(name, value), Some(()));
            }
            self.boots += 1;
            self.store(facts.boot(nonce_of(self.boots)));
            facts.state.lineage
        }

        /// A boot of a release before 0.5.0, whose fact ends with its nonce.
        fn boot_old_release(&mut self) {
            self.boots += 1;
            let slot = (self.boots % LINEAGE_MAX as u64) as u32;
            let boot = StoredFact::new(b'n', &slot.to_be_bytes(), &[self.boots, nonce_of(self.boots)], &[]);
            self.store([stored(&Meta::Incarnation(self.boots)), boot]);
        }
    }

    #[test]
    fn a_crash_loop_from_the_first_start_after_an_upgrade_keeps_the_boot_that_peers_remember() {
        let mut disk = Disk::default();
        disk.boot_old_release();
        let remembered = nonce_of(disk.boots);
        for _ in 0..3 * LINEAGE_MAX {
            let lineage = disk.boot();
            assert!(lineage.contains(&remembered), "boot {}", disk.boots);
            assert!(lineage.len() <= LINEAGE_MAX && lineage.ends_with(&[nonce_of(disk.boots)]));
        }
    }

    #[test]
    fn the_lineage_has_the_last_boots_and_none_that_older_data_repeat() {
        let mut disk = Disk::default();
        let slot = (LINEAGE_MAX as u32).to_be_bytes();
        disk.store([StoredFact::new(b'n', &slot, &[1, 77], &[])]);
        for _ in 0..3 * LINEAGE_MAX {
            let lineage = disk.boot();
            assert_eq!(
                lineage,
                Vec::from_iter((1..=disk.boots).map(nonce_of).tail(LINEAGE_MAX))
            );
        }
    }

    #[test]
    fn the_mark_of_the_clock_has_the_form_of_a_peer_and_is_not_read_as_one() {
        let mark = stored(&Meta::ClockMark(Hlc(7)));
        let memory = PeerMemory {
            incarnation: 7,
            ..PeerMemory::default()
        };
        assert_eq!(mark, stored(&Meta::Peer(NodeId(u32::MAX), memory)));
        let mut facts = Facts::default();
        assert_eq!(facts.read(&mark.name, &mark.value), Some(()));
        assert_eq!((facts.state.clock_mark, facts.state.peers.len()), (Hlc(7), 0));
    }

    #[test]
    fn a_hole_follows_the_state_of_a_rebuilding_replica() {
        let place = (PartitionId(1), BucketId(2));
        let range = Range {
            bucket: place.1,
            start: Bytes::from_static(b"ab"),
            end: Some(Bytes::from_static(b"c")),
        };
        let plain = stored(&Meta::ReplicaState(place.0, place.1, Some(Rebuilding)));
        let hole = StoredHole { range, boot: 7 };
        let fact = stored(&Meta::Hole(place.0, Box::new(hole.clone())));
        assert_eq!(fact.name, plain.name);
        assert_eq!(
            opened(&fact.value),
            Some((vec![2], &b"\x07\0\0\0\0\0\0\0\x02\0\0\0abc"[..]))
        );
        for (fact, holes) in [(plain, vec![]), (fact, vec![(place, hole)])] {
            let mut facts = Facts::default();
            assert_eq!(facts.read(&fact.name, &fact.value), Some(()));
            assert_eq!(facts.state.replica_states, [(place, Rebuilding)]);
            assert_eq!(facts.state.holes, holes);
        }
    }

    #[test]
    fn lost_ranges_and_outdated_replicas_have_these_forms_for_ever() {
        let place = (PartitionId(1), BucketId(2));
        let lost = LostRanges::undated([Range {
            bucket: place.1,
            ..range()
        }]);
        let ranges = stored(&Meta::Lost(place.0, place.1, lost.clone()));
        assert_eq!(ranges.name, b"\xff\xff\xff\xffr\0\x01\0\0\0\x02");
        assert_eq!(opened(&ranges.value), Some((vec![], &lost.encode()[..])));
        let outdated = stored(&Meta::ReplicaState(place.0, place.1, Some(Outdated)));
        assert_eq!(opened(&outdated.value), Some((vec![4], &[1][..])));
        let mut facts = Facts::default();
        for fact in [ranges, outdated] {
            assert_eq!(facts.read(&fact.name, &fact.value), Some(()));
        }
        assert_eq!(facts.state.lost, [(place, lost)]);
        assert_eq!(facts.state.replica_states, [(place, Outdated)]);
    }

    #[test]
    fn facts_have_these_bytes_for_ever_and_each_flipped_bit_is_noticed() {
        let stored = stored(&Meta::Incarnation(7));
        let good = stored.value;
        assert_eq!(stored.name, b"\xff\xff\xff\xffi");
        assert_eq!(good, b"\x01\x01\x07\0\0\0\0\0\0\0\x82\x58\xec\x26");
        assert_eq!(Facts::default().read(&stored.name, &good), Some(()));
        for bit in 0..good.len() * 8 {
            let mut bad = good.clone();
            bad[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(Facts::default().read(&stored.name, &bad), None, "bit {bit}");
        }
    }
}
