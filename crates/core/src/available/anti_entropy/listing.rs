//! The comparison of a run of neighbouring Merkle leaves that differ, page by page: this node sends the names and
//! hashes of its records, and the peer answers with its own that differ. Records are only ever merged, and only if that
//! changes something.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;

use crate::available::anti_entropy::answer::first_page;
use crate::available::anti_entropy::descent::Run;
use crate::available::anti_entropy::flow::{ANSWER_MS, Flow, Records, bytes_of};
use crate::base::id::{OpId, Token};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::model::causality::Record;
use crate::model::causality::codec::record_hash;
use crate::model::key::RecordKey;
use crate::model::storage::{Range, ScanPage};
use crate::protocol::anti_entropy::{AntiEntropyMessage, TreeSet};
use crate::protocol::effect::Notice;
use crate::protocol::message::Message;
use crate::site::Site;
use crate::site::merkle::tree::range_of_leaves;

/// Bytes of an entry in a message beside its name.
const ENTRY_BYTES: usize = 20;

/// What a peer answers to a list of keys.
#[derive(Debug)]
pub(super) struct Answered {
    /// The peer has compared only the names below this; `None` if it has compared all.
    pub(super) complete_up_to: Option<Bytes>,
    pub(super) records: Records,
    /// Listed records that the peer lacks.
    pub(super) missing: Vec<RecordKey>,
    /// The peer could not read its page.
    pub(super) failed: bool,
}

#[derive(Debug)]
enum Stage {
    /// The store reads this node's records.
    Reading(Token),
    /// The peer compares them with its own.
    Asked(OpId, ScanPage),
}

/// The page in flight.
#[derive(Debug)]
struct Page {
    /// From the page's first name to the end of the run.
    range: Range,
    stage: Stage,
    /// The peer's session token from before the page was read. The peer rotates that token, and so refuses repairs that
    /// come too late.
    session: u64,
    /// The pause charged to the rate limit in advance for this page, in microseconds.
    charged_us: u64,
    deadline: Time,
}

#[derive(Debug)]
pub(super) struct Listing {
    run: Run,
    group: TreeSet,
    /// What is left of the run in each bucket.
    ranges: VecDeque<Range>,
    page: Option<Page>,
    /// Some record differed, or could not be compared.
    is_explained: bool,
}

impl Listing {
    pub(super) fn new(run: Run, group: TreeSet, site: &Site) -> Self {
        let ends = run.leaves.first().copied().zip(run.leaves.last().copied());
        let partitions = site.routing.partitions();
        let range_of = |bucket| Some(range_of_leaves((run.partition, bucket), ends?, partitions));
        Self {
            ranges: site.trees.buckets(group).into_iter().filter_map(range_of).collect(),
            run,
            group,
            page: None,
            is_explained: false,
        }
    }

    /// True while a page is in flight.
    pub(super) fn is_waiting(&self) -> bool {
        self.page.is_some()
    }

    pub(super) fn deadline(&self) -> Time {
        self.page.as_ref().map_or(Time::NEVER, |page| page.deadline)
    }

    /// True if the store was asked for this node's page under the token.
    pub(super) fn is_reading(&self, token: Token) -> bool {
        (self.page.as_ref()).is_some_and(|page| matches!(page.stage, Stage::Reading(asked) if asked == token))
    }

    /// True if the peer was asked about the page under this id.
    pub(super) fn has_asked(&self, op: OpId) -> bool {
        (self.page.as_ref()).is_some_and(|page| matches!(page.stage, Stage::Asked(asked, _) if asked == op))
    }

    /// Reads the next page; false if there is none left.
    pub(super) fn advance(&mut self, flow: &mut Flow, site: &mut Site) -> bool {
        let Some(range) = self.ranges.pop_front() else {
            return false;
        };
        if site.replica_states.has_outdated_in(&range, site.routing.partitions()) {
            self.is_explained = true;
            return true;
        }
        self.page = Some(Page {
            stage: Stage::Reading(site.ask_store(first_page(range.clone(), self.group).scan())),
            range,
            session: site.peers.session_of(flow.peer),
            charged_us: flow.begin_page(site),
            deadline: site.now.time.plus_ms(ANSWER_MS),
        });
        true
    }

    /// The run, if none of its records differed: either another exchange has repaired them, or a leaf's digest does not
    /// match its records.
    pub(super) fn into_suspect(self) -> Option<Run> {
        (!self.is_explained).then_some(self.run)
    }

    /// This node's own records have been read; `None`: they could not be.
    pub(super) fn on_page(&mut self, own: Option<ScanPage>, flow: &mut Flow, site: &mut Site) {
        let (Some(mut page), Some(own)) = (self.page.take(), own) else {
            flow.has_gaps = true;
            self.is_explained = true;
            return;
        };
        for key in &own.damaged {
            site.record_damage(key);
        }
        let entry = |(key, record): &(RecordKey, Arc<Record>)| (key.clone(), record_hash(key, record));
        let entries = own.records.iter().map(entry).collect();
        let op = flow.next_op();
        let range = covered(&page.range, &own);
        page.stage = Stage::Asked(op, own);
        page.deadline = if active(Mutant::LateAnswerMerged) {
            Time::NEVER
        } else {
            site.now.time.plus_ms(ANSWER_MS)
        };
        self.page = Some(page);
        let message = AntiEntropyMessage::Keys { op, range, entries };
        site.send(&[flow.peer], Message::AntiEntropy(message));
    }

    /// Repairs both sides with the peer's answer. Returns the number of repairs.
    pub(super) fn on_records(&mut self, answer: Answered, flow: &mut Flow, site: &mut Site) -> usize {
        let Some(page) = self.page.take() else { return 0 };
        let Stage::Asked(_, own) = page.stage else { return 0 };
        flow.has_gaps |= answer.failed || page.deadline <= site.now.time;
        if page.deadline <= site.now.time {
            self.is_explained = true;
            return 0;
        }
        self.is_explained |= answer.failed || !answer.records.is_empty() || !answer.missing.is_empty();
        let asked = covered(&page.range, &own);
        let next = answer.complete_up_to.filter(|next| *next > asked.start);
        if let Some(next) = next.into_iter().chain(own.next).min() {
            self.list_later(&page.range, next, site);
        }
        let mut here = Vec::new();
        let mut there = Vec::new();
        for (key, theirs) in answer.records.into_iter().filter(|entry| is_within(&entry.0, &asked)) {
            let Some(mine) = find(&own.records, &key) else {
                here.push((key, theirs));
                continue;
            };
            let Some(both) = merged(mine, &theirs).filter(|both| merged(&theirs, mine).as_ref() == Some(both)) else {
                site.notice(Notice::Contradiction { key });
                continue;
            };
            if both != **mine {
                here.push((key.clone(), Arc::clone(&theirs)));
            }
            if both != *theirs {
                there.push((key, Arc::new(both)));
            }
        }
        for key in answer.missing {
            if let Some(mine) = find(&own.records, &key) {
                there.push((key, Arc::clone(mine)));
            }
        }
        let repairs = here.len() + there.len();
        if repairs == 0 {
            flow.widen();
        }
        let listed_bytes = bytes_of(&own.records) + own.records.len() * ENTRY_BYTES;
        flow.end_page(page.charged_us, listed_bytes + bytes_of(&here) + bytes_of(&there), site);
        flow.repair_here(here, site);
        flow.repair_there(there, page.session, site);
        repairs
    }

    /// Queues the rest of the range, from `next` on. Equal leaves are listed only if that costs no extra page, so the
    /// remainder of an equal leaf is skipped: it may hold a Redis hash of a million fields.
    fn list_later(&mut self, range: &Range, next: Bytes, site: &Site) {
        let place = (self.run.partition, range.bucket);
        let names = |leaf| range_of_leaves(place, (leaf, leaf), site.routing.partitions());
        let is_before = |leaf| names(leaf).end.is_some_and(|end| end <= next);
        let at = self.run.leaves.partition_point(|&leaf| is_before(leaf));
        let Some(&leaf) = self.run.leaves.get(at) else { return };
        let start = names(leaf).start.max(next);
        if range.end.as_ref().is_none_or(|end| start < *end) {
            self.ranges.push_front(Range { start, ..range.clone() });
        }
    }
}

/// The part of a range that its first page covers.
fn covered(range: &Range, page: &ScanPage) -> Range {
    let end = page.next.clone().or_else(|| range.end.clone());
    Range { end, ..range.clone() }
}

fn is_within(key: &RecordKey, range: &Range) -> bool {
    key.bucket() == range.bucket
        && key.as_bytes() >= &range.start[..]
        && range.end.as_ref().is_none_or(|end| key.as_bytes() < &end[..])
}

fn find<'a>(sorted: &'a Records, key: &RecordKey) -> Option<&'a Arc<Record>> {
    let at = sorted.binary_search_by(|entry| entry.0.cmp(key)).ok()?;
    Some(&sorted[at].1)
}

fn merged(one: &Record, other: &Record) -> Option<Record> {
    let mut merged = one.clone();
    merged.merge(other).ok()?;
    Some(merged)
}
