//! The responder's side of an anti-entropy exchange: reports which digests differ from its own, and sends the records
//! that differ. It keeps no state between requests except the page being read. A *listing* is the last phase of an
//! exchange, in which the names and hashes of records are compared page by page.

use std::collections::BTreeMap;

use crate::available::anti_entropy::descent::own_digest;
use crate::base::id::{NodeId, OpId, Token};
use crate::base::mutants::{Mutant, active};
use crate::model::hashes::{HashRange, fingerprint};
use crate::model::key::RecordKey;
use crate::model::storage::{Range, ScanPage};
use crate::protocol::anti_entropy::{AntiEntropyMessage, Level, TreeSet};
use crate::protocol::message::{Message, Refusal};
use crate::site::Site;

/// Most records in a page of a listing, on either side: the node's thread merges so many in about a millisecond.
const LISTED_RECORDS_MAX: u32 = 250;
/// Payload bytes of one such page.
pub(super) const LISTED_BYTES_MAX: usize = 256 << 10;
/// Most pages read for peers at a time; enough for eight peers that each have the most pages in flight. A further
/// request is refused.
const ANSWERS_MAX: usize = 64;

/// A page being read for a peer.
#[derive(Debug)]
struct Asked {
    node: NodeId,
    op: OpId,
    /// The names and hashes of the peer's records, sorted.
    entries: Vec<(RecordKey, u128)>,
}

#[derive(Debug, Default)]
pub(super) struct Answers {
    reading: BTreeMap<Token, Asked>,
}

impl Answers {
    /// Tells the peer which of its digests differ from ours. Each digest comes with the number of its partition, block
    /// or leaf. Returns the numbers of the equal ones.
    pub(super) fn on_digests(
        from: NodeId,
        op: OpId,
        group: TreeSet,
        level: Level,
        digests: &[(u16, u128)],
        site: &mut Site,
    ) -> Vec<u16> {
        let mut equal = Vec::new();
        let mut numbers = Vec::new();
        let mut uncounted = Vec::new();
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
        mut entries: Vec<(RecordKey, u128)>,
        site: &mut Site,
    ) {
        let Some(group) = site.trees.group(range.bucket) else {
            return;
        };
        if range.end.is_none() {
            return;
        }
        let is_outdated = site.replica_states.has_outdated_in(&range, site.routing.partitions());
        if self.reading.len() >= ANSWERS_MAX || is_outdated {
            return site.refuse(node, Some(op), 0, Refusal::Busy);
        }
        entries.sort_unstable();
        let held = entries.iter().map(|(_, hash)| fingerprint(*hash)).collect();
        let token = site.ask_store(first_page(range, group).and_records_beyond(held));
        self.reading.insert(token, Asked { node, op, entries });
    }

    /// True if the page was asked for here.
    pub(super) fn is_reading(&self, token: Token) -> bool {
        self.reading.contains_key(&token)
    }

    /// Answers the peer once the store has read our page; `page` is `None` if the read failed.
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
            site.record_damage(key);
        }
        let is_covered = |key: &RecordKey| page.next.as_ref().is_none_or(|next| key.as_bytes() < &next[..]);
        // A damaged record is repaired from all replicas, never from just one.
        let is_compared = |entry: &(RecordKey, u128)| is_covered(&entry.0) && !page.damaged.contains(&entry.0);
        let is_lacking = |entry: &&(RecordKey, u128)| is_compared(entry) && !has_name(&page.hashes, &entry.0);
        let mut missing = Vec::from_iter(asked.entries.iter().filter(is_lacking).map(|entry| entry.0.clone()));
        let mut records = page.records;
        if active(Mutant::AbsentIsNotSent) {
            records.retain(|(key, _)| has_name(&asked.entries, key));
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

fn has_name(sorted: &[(RecordKey, u128)], key: &RecordKey) -> bool {
    sorted.binary_search_by(|entry| entry.0.cmp(key)).is_ok()
}

/// The first page of a range, which both sides of a listing read.
pub(super) fn first_page(range: Range, group: TreeSet) -> HashRange {
    HashRange::new(range, group.class, (LISTED_RECORDS_MAX, LISTED_BYTES_MAX))
}
