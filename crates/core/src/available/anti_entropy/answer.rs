//! The responder's side of an anti-entropy exchange: reports which digests differ from its own, and sends the records
//! that differ. It keeps no state between requests except the page being read.

use std::collections::BTreeMap;

use crate::base::id::{NodeId, OpId, PartitionId, Token};
use crate::base::mutants::{Mutant, active};
use crate::model::causality::codec::record_hash;
use crate::model::key::RecordKey;
use crate::model::storage::{Direction, Range, ScanPage, StoreOp};
use crate::protocol::anti_entropy::{AntiEntropyMessage, Level, TreeSet};
use crate::protocol::message::Message;
use crate::site::Site;
use crate::site::merkle::trees::TreeId;

/// Most records in a page of a listing, on either side: clients would notice if more were hashed and compared at once.
pub(super) const LISTED_RECORDS_MAX: u32 = 128;
/// Payload bytes of one such page.
pub(super) const LISTED_BYTES_MAX: usize = 256 << 10;
/// Most pages read for peers at a time; further requests are dropped, and retried.
const ANSWERS_MAX: usize = 16;

/// A page being read for a peer.
#[derive(Debug)]
struct Asked {
    node: NodeId,
    op: OpId,
    entries: Vec<(RecordKey, u128)>,
}

#[derive(Debug, Default)]
pub(super) struct Answers {
    reading: BTreeMap<Token, Asked>,
}

impl Answers {
    /// Tells the peer which of its digests differ from ours. Returns the numbers of those that are equal.
    pub(super) fn on_digests(
        from: NodeId,
        op: OpId,
        group: TreeSet,
        level: Level,
        digests: &[(u16, u128)],
        site: &mut Site,
    ) -> Vec<u16> {
        let (mut equal, mut numbers, mut uncounted) = (Vec::new(), Vec::new(), Vec::new());
        for &(number, digest) in digests {
            match own_digest(group, level, number, site) {
                Some(own) if own == digest => equal.push(number),
                Some(_) => numbers.push(number),
                None => uncounted.push(number),
            }
        }
        let reply = AntiEntropyMessage::Differing { op, numbers, uncounted };
        site.send(&[from], Message::AntiEntropy(reply));
        equal
    }

    /// Starts a read to find which of our records differ from the peer's list.
    pub(super) fn on_keys(
        &mut self,
        node: NodeId,
        op: OpId,
        range: Range,
        entries: Vec<(RecordKey, u128)>,
        site: &mut Site,
    ) {
        let Some(group) = site.trees.group(range.bucket) else {
            return;
        };
        if self.reading.len() >= ANSWERS_MAX || range.end.is_none() {
            return;
        }
        let token = site.ask_store(StoreOp::Scan {
            range,
            direction: Direction::Forwards,
            class: group.class,
            records_max: LISTED_RECORDS_MAX,
            bytes_max: LISTED_BYTES_MAX,
            is_background: true,
        });
        self.reading.insert(token, Asked { node, op, entries });
    }

    /// True if the page was asked for here.
    pub(super) fn is_reading(&self, token: Token) -> bool {
        self.reading.contains_key(&token)
    }

    /// The page has come; `None`: it could not be read.
    pub(super) fn on_page(&mut self, token: Token, page: Option<ScanPage>, site: &mut Site) {
        let Some(asked) = self.reading.remove(&token) else {
            return;
        };
        let op = asked.op;
        let Some(page) = page else {
            let reply = AntiEntropyMessage::Records {
                op,
                complete_up_to: None,
                records: Vec::new(),
                missing: Vec::new(),
                failed: true,
            };
            site.send(&[asked.node], Message::AntiEntropy(reply));
            return;
        };
        for key in &page.damaged {
            site.note_damage(key);
        }
        let is_covered = |key: &RecordKey| page.next.as_ref().is_none_or(|next| key.as_bytes() < &next[..]);
        let mut theirs: BTreeMap<RecordKey, u128> =
            asked.entries.into_iter().filter(|entry| is_covered(&entry.0)).collect();
        let mut records = Vec::new();
        for (key, record) in page.records {
            let known = theirs.remove(&key);
            if active(Mutant::AbsentIsNotSent) && known.is_none() {
                continue;
            }
            if known != Some(record_hash(&key, &record)) {
                records.push((key, record));
            }
        }
        // A damaged record is repaired from all replicas, never from just one.
        for key in &page.damaged {
            theirs.remove(key);
        }
        let mut missing: Vec<RecordKey> = theirs.into_keys().collect();
        if active(Mutant::AbsentIsNotSent) {
            missing.clear();
        }
        let reply = AntiEntropyMessage::Records {
            op,
            complete_up_to: page.next,
            records,
            missing,
            failed: false,
        };
        site.send(&[asked.node], Message::AntiEntropy(reply));
    }
}

fn own_digest(group: TreeSet, level: Level, number: u16, site: &mut Site) -> Option<u128> {
    let tree_of = |partition| TreeId { partition, group };
    match level {
        Level::Roots => Some(site.trees.find(tree_of(PartitionId(number)))?.root()),
        Level::Blocks(partition) => {
            let tree = site.trees.find(tree_of(partition))?;
            (number < crate::site::merkle::tree::FANOUT).then(|| tree.block(number))
        }
        Level::Leaves(partition) => {
            let tree = site.trees.find(tree_of(partition))?;
            (number < crate::site::merkle::tree::LEAVES).then(|| tree.leaf(number))
        }
    }
}
