//! Replaces the records of an *outdated* replica: one on a restored disk that tombstone GC has passed, so that any of
//! its records may have been deleted since. One commit removes a page of them and writes what the other replicas hold
//! there, so nothing is deleted before its replacement is durable. A *place* is one partition of one bucket.
//!
//! ```text
//! read a local page ──▶ pull its range from enough replicas ──somebody vouches for it──▶ commit ──▶ the next page
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;

use crate::base::id::{NodeId, OpId, Place, Token};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::model::causality::Record;
use crate::model::key::RecordKey;
use crate::model::loss::LostRanges;
use crate::model::storage::{Range, StoreError, StoreReply};
use crate::protocol::message::{Message, Pull, PullReply};
use crate::recovery::rebuild::pulls::{MERGE_MS, PULL_TIMEOUT_MS, first_page};
use crate::recovery::rebuild::sources::{Aim, Sources};
use crate::site::Site;
use crate::site::background::microseconds_at;
use crate::site::change::Change;

/// The delay before a page that could not be replaced is tried again, in milliseconds.
const RETRY_MS: u64 = 500;

/// How far a place is replaced.
#[derive(Debug, Default)]
struct Progress {
    /// Where the next page begins; `None` at the beginning.
    next: Option<Bytes>,
    due: Time,
    /// No replica has a replacement for the next page, and none ever will.
    is_stuck: bool,
}

#[derive(Debug)]
struct Page {
    place: Place,
    range: Range,
    stage: Stage,
    sources: Sources,
    /// The names and hashes of the outdated records.
    old: Vec<(RecordKey, u128)>,
    /// The merged records of the sources, and the ranges that those have lost.
    pulled: BTreeMap<RecordKey, Arc<Record>>,
    lost: LostRanges,
    /// A page that was read long ago may hold records that all replicas have collected since.
    deadline: Time,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Stage {
    Reading(Token),
    Pulling(NodeId, OpId),
    Pulled,
    Writing,
}

#[derive(Debug, Default)]
pub(crate) struct Replacement {
    left: BTreeMap<Place, Progress>,
    /// The places in which an operator has given up the records that have no replacement.
    accepted: BTreeSet<Place>,
    page: Option<Page>,
    /// Paces the pages.
    paced_until: Time,
}

impl Replacement {
    pub(crate) fn begin(&mut self, place: Place) {
        self.left.insert(place, Progress::default());
    }

    pub(crate) fn forget(&mut self, place: Place) {
        self.left.remove(&place);
        self.page.take_if(|page| page.place == place);
    }

    /// How many places keep outdated records because no replica has a replacement.
    pub(crate) fn stuck(&self) -> usize {
        self.left.values().filter(|progress| progress.is_stuck).count()
    }

    /// An operator lets those records go.
    pub(crate) fn accept_losses(&mut self) {
        for (place, progress) in &mut self.left {
            if std::mem::take(&mut progress.is_stuck) {
                self.accepted.insert(*place);
            }
        }
    }

    /// When [`Self::advance`] is due, beside the node's housekeeping.
    pub(crate) fn due(&self, now: Time) -> Time {
        match &self.page {
            Some(page) if page.stage == Stage::Writing => now.plus_ms(MERGE_MS),
            None if self.paced_until > now && !self.left.is_empty() => self.paced_until,
            Some(_) | None => Time::NEVER,
        }
    }

    /// Gives up a page that is late, and begins the next one of a place that `is_ready`.
    pub(crate) fn advance(&mut self, is_ready: impl Fn(Place) -> bool, site: &mut Site) {
        let now = site.now.time;
        if (self.page.as_ref()).is_some_and(|page| page.stage != Stage::Writing && page.deadline <= now) {
            self.put_off(site);
        }
        if self.page.is_some() || self.paced_until > now || site.is_unsettled || site.out_of_service {
            return;
        }
        let mut left = self.left.iter();
        let Some((&place, progress)) = left.find(|(place, progress)| progress.due <= now && is_ready(**place)) else {
            return;
        };
        let mut range = site.routing.partitions().range(place);
        if let Some(next) = &progress.next {
            range.start = next.clone();
        }
        let read = first_page(range.clone(), site.background.transfers.share(), site);
        self.page = Some(Page {
            place,
            range,
            stage: Stage::Reading(site.ask_store(read.into())),
            sources: Sources::new(place, Aim::Restore, site),
            old: Vec::new(),
            pulled: BTreeMap::new(),
            lost: LostRanges::default(),
            deadline: now.plus_ms(PULL_TIMEOUT_MS),
        });
    }

    /// Handles the local page. Returns the reply if it is for another request.
    pub(crate) fn on_stored(&mut self, token: Token, reply: StoreReply, site: &mut Site) -> Option<StoreReply> {
        let Some(page) = self.page.as_mut().filter(|page| page.stage == Stage::Reading(token)) else {
            return Some(reply);
        };
        if reply == StoreReply::Failed(StoreError::Damaged) {
            site.damage.record_somewhere();
        }
        let StoreReply::Page(own) = reply else {
            self.put_off(site);
            return None;
        };
        page.range.end = own.next.or(page.range.end.take());
        page.old = own.hashes;
        // The clock of a partition's last FLUSHDB only rises, and cleared records would show without it.
        page.old.retain(|(key, _)| !key.is_partition_head());
        self.pull(site);
        None
    }

    /// True if this node waits for this answer.
    pub(crate) fn awaits(&self, from: NodeId, op: OpId) -> bool {
        (self.page.as_ref()).is_some_and(|page| page.stage == Stage::Pulling(from, op))
    }

    /// Handles an answer that it [awaits](Self::awaits).
    pub(crate) fn on_pulled(&mut self, from: NodeId, reply: PullReply, site: &mut Site) {
        let Some(page) = &mut self.page else { return };
        let has_advanced = reply.next.as_ref().is_none_or(|next| *next > page.range.start);
        if reply.failed || !has_advanced || page.deadline <= site.now.time {
            return self.put_off(site);
        }
        if let Some(next) = reply.next.clone() {
            page.range.end = Some(page.range.end.take().into_iter().fold(next, Bytes::min));
        }
        page.sources.on_lacking(from, &reply);
        page.sources.on_page(from, reply.partial, None);
        page.lost.add_all(reply.lost.as_slice());
        for (key, record) in reply.records {
            let known = page.pulled.entry(key).or_insert_with(|| Arc::clone(&record));
            if *known != record {
                // Kinds differ only after corruption that checksums missed, and the first is kept then.
                let _ = Arc::make_mut(known).merge(&record);
            }
        }
        self.pull(site);
    }

    /// Drops the current page, and lets other places go first.
    pub(crate) fn put_off(&mut self, site: &Site) {
        if let Some(progress) = self.page.take().and_then(|page| self.left.get_mut(&page.place)) {
            progress.due = site.now.time.plus_ms(RETRY_MS);
        }
    }

    /// Asks the next source, unless enough were read.
    fn pull(&mut self, site: &mut Site) {
        let Some(page) = &mut self.page else { return };
        page.sources.drop_absent_spares(site);
        if page.old.is_empty() || page.sources.is_done() || active(Mutant::OutdatedDeletedFirst) {
            page.stage = Stage::Pulled;
            return;
        }
        let Some((from, _)) = page.sources.next(|_| true, site) else {
            return self.put_off(site);
        };
        let pull = Pull {
            op: OpId(site.random.next_u64()),
            epoch: site.routing.epoch_at(page.place),
            range: page.range.clone(),
            held: Vec::new(),
            bytes_per_second: site.background.transfers.share(),
        };
        page.stage = Stage::Pulling(from, pull.op);
        site.send(&[from], Message::Pull(pull));
    }

    /// The changes that replace the page, once they are known. They must be one commit.
    pub(crate) fn take_changes(&mut self, site: &mut Site) -> Option<Vec<(RecordKey, Change)>> {
        let page = self.page.as_mut().filter(|page| page.stage == Stage::Pulled)?;
        let range = &page.range;
        page.old.retain(|(key, _)| range.contains(key));
        page.pulled.retain(|key, _| range.contains(key));
        let gap = &page.sources.gap;
        let has_no_replacement =
            |key: &RecordKey| gap.may_cover(key) || (page.lost.covers(key) && !page.pulled.contains_key(key));
        let is_blocked = page.old.iter().any(|(key, _)| has_no_replacement(key));
        let is_blocked = is_blocked && !self.accepted.contains(&page.place) && !active(Mutant::OutdatedDeletedFirst);
        // A source that is still being rebuilt will vouch for its records afterwards.
        self.left.get_mut(&page.place)?.is_stuck = is_blocked && !gap.has_unsure;
        if is_blocked {
            self.put_off(site);
            return None;
        }
        page.stage = Stage::Writing;
        let gone = page.old.drain(..).filter(|(key, _)| !page.pulled.contains_key(key));
        let mut changes = Vec::from_iter(gone.map(|(key, hash)| (key, Change::Gc(hash))));
        site.stats.quarantined_records += changes.len() as u64;
        let bytes: usize = page.pulled.values().map(|record| record.weight()).sum();
        let pulled = std::mem::take(&mut page.pulled).into_iter();
        changes.extend(pulled.map(|(key, record)| (key, Change::Merge(record))));
        let pause_us = microseconds_at(site.background.transfers.share(), bytes as u64);
        self.paced_until = Time(site.now.time.0 + pause_us);
        Some(changes)
    }

    /// The place whose page is being committed.
    pub(crate) fn writing(&self) -> Option<Place> {
        let page = self.page.as_ref().filter(|page| page.stage == Stage::Writing)?;
        Some(page.place)
    }

    /// That commit is durable. True if the place has no outdated record left.
    pub(crate) fn on_written(&mut self, site: &Site) -> bool {
        let Some(page) = self.page.take() else { return false };
        if page.range.end == site.routing.partitions().range(page.place).end {
            self.left.remove(&page.place);
            self.accepted.remove(&page.place);
            return true;
        }
        self.left.entry(page.place).or_default().next = page.range.end;
        false
    }
}
