//! A replica's answer to `HLEN` and `SCARD`: the key's head, and its [count](crate::site::field_counts). A small key is
//! counted anew each time. For a large one the first read only begins the count, and gets no summary.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use crate::available::replica::held::{Current, JobId};
use crate::available::replica::reads::ReadJob;
use crate::available::replica::service::{Awaited, LocalReplica};
use crate::base::id::Token;
use crate::base::limits::{SHORT_ANSWER_BYTES_MAX, STEP_RECORDS_MAX};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::model::key::RecordKey;
use crate::model::keyspace::range_of_key;
use crate::model::storage::{CachedRecords, Direction, PageSize, Range, StoreOp, StoreReply};
use crate::site::Site;
use crate::site::field_counts::{CountedPage, FieldSum};

/// A key is small if this page holds all of it.
const SMALL_KEY: PageSize = PageSize {
    records_max: 64,
    bytes_max: SHORT_ANSWER_BYTES_MAX,
};
/// So many keys are scanned at a time. Others are counted when they are asked for again.
const SCANS_MAX: usize = 32;
/// The payload bytes of a page of such a scan.
const SCAN_BYTES_MAX: usize = 128 << 10;
/// The records of a page after nothing but hidden fields, which cost little: they need no digest.
const HIDDEN_RECORDS_MAX: u32 = 8 * STEP_RECORDS_MAX;
/// The scans together begin a further page at most this often, in milliseconds.
const PAUSE_MS: u64 = 1;

/// The scans that build counts.
#[derive(Debug, Default)]
pub(super) struct FieldScans {
    /// How many wait for the store.
    reading: usize,
    /// Those that wait for their turn: the key's head, and the token of its last page.
    paused: VecDeque<(RecordKey, Token)>,
    resumes_at: Time,
}

impl FieldScans {
    fn due(&self) -> Time {
        if self.paused.is_empty() {
            Time::NEVER
        } else {
            self.resumes_at
        }
    }
}

impl LocalReplica {
    /// Puts the count of the key at which `range` begins into a job's answer, if it is known. No field before the
    /// answer's `complete_up_to` shows.
    pub(super) fn count_fields(
        &mut self,
        id: JobId,
        job: &mut ReadJob,
        range: &Range,
        site: &mut Site,
        cache: &mut dyn CachedRecords,
    ) {
        let is_head = |name: &RecordKey| name.sort_key().is_empty() && !name.is_partition_head();
        let Some(head) = range.first_name_if_within_key().filter(is_head) else {
            return;
        };
        if job.answer.rebuilding {
            return;
        }
        let cleared_at = self.cleared.at(&head);
        let partitions = site.routing.partitions();
        let answer_with = |sum: &FieldSum, job: &mut ReadJob| {
            if let Some(summary) = sum.summary(&head, partitions) {
                job.answer.summary = Some(Box::new(summary));
                job.answer.complete_up_to = sum.first_shown.as_ref().map(RecordKey::to_bytes);
                job.add(head.clone(), sum.head.clone());
            }
        };
        let highest_field = site.field_counts.clocks.highest(head.hash64());
        let count = site.field_counts.find(&head);
        if let Some(count) = count.filter(|count| count.sum.partition_cleared_at == cleared_at) {
            if count.is_known(highest_field) {
                answer_with(&count.sum, job);
                let commit = if active(Mutant::FieldCountUndurable) {
                    0
                } else {
                    count.last_commit
                };
                self.wait_if_unanswered(id, job, commit);
            }
            return;
        }
        let whole = range_of_key(&head);
        let page = cache.page_at_hand(&whole, site.class_of(head.bucket()), SMALL_KEY);
        if let Some(page) = page.filter(|page| page.next.is_none() && page.damaged.is_empty()) {
            let mut sum = FieldSum::new(cleared_at);
            page.records.iter().for_each(|(key, record)| sum.add(key, record));
            answer_with(&sum, job);
            self.wait_if_unanswered(id, job, self.commit_in(&page).unwrap_or(0));
        } else if self.field_scans.reading + self.field_scans.paused.len() < SCANS_MAX {
            site.field_counts.begin(&head, cleared_at);
            self.ask_field_page(&head, whole, site);
        }
    }

    /// Asks for the next page of one scan, if that is due. The store reads a memory bucket on the node's thread, so
    /// without these pauses a large key would hold it for seconds.
    pub(crate) fn advance_field_scans(&mut self, site: &mut Site) {
        if site.now.time < self.field_scans.due() {
            return;
        }
        let (head, token) = self.field_scans.paused.pop_front().expect("one is due");
        self.field_scans.resumes_at = site.now.time.plus_ms(PAUSE_MS);
        let page = site.field_counts.find(&head).and_then(|count| count.page.as_ref());
        if let Some(start) = page.filter(|page| page.token == token).map(|page| page.start.clone()) {
            self.ask_field_page(
                &head,
                Range {
                    start,
                    ..range_of_key(&head)
                },
                site,
            );
        }
    }

    /// When [`Self::advance_field_scans`] has something to do.
    #[must_use]
    pub(crate) fn field_scans_due(&self) -> Time {
        self.field_scans.due()
    }

    fn ask_field_page(&mut self, head: &RecordKey, range: Range, site: &mut Site) {
        let start = range.start.clone();
        let is_all_hidden = site
            .field_counts
            .find(head)
            .is_some_and(|count| count.sum.is_all_hidden());
        let records_max = if is_all_hidden {
            HIDDEN_RECORDS_MAX
        } else {
            STEP_RECORDS_MAX
        };
        let token = site.ask_store(StoreOp::Scan {
            range,
            direction: Direction::Forwards,
            class: site.class_of(head.bucket()),
            records_max,
            bytes_max: SCAN_BYTES_MAX,
            is_background: false,
        });
        self.awaited.insert(token, Awaited::FieldPage(head.clone()));
        self.field_scans.reading += 1;
        let Some(count) = site.field_counts.find(head) else {
            return;
        };
        // The page need not show a commit that is not answered, and the replica holds the records of all those.
        let mut written = BTreeMap::new();
        for (key, held) in self.held.iter() {
            let is_ahead = key.as_bytes().starts_with(head.as_bytes()) && key.as_bytes() >= &start[..];
            if is_ahead && let Current::Known(record) = &held.current {
                written.insert(key.clone(), record.as_ref().map(Arc::clone));
                count.last_commit = count.last_commit.max(held.last_commit);
            }
        }
        count.page = Some(CountedPage { token, start, written });
    }

    pub(super) fn on_field_page(&mut self, head: &RecordKey, token: Token, reply: StoreReply, site: &mut Site) {
        self.field_scans.reading -= 1;
        let count = site.field_counts.find(head);
        // The count may have been forgotten since, and begun again.
        let Some(count) = count.filter(|count| count.page.as_ref().is_some_and(|page| page.token == token)) else {
            return;
        };
        let StoreReply::Page(page) = reply else {
            return site.field_counts.forget(head);
        };
        let next = page.next.clone();
        if !count.add_page(page) {
            site.field_counts.forget(head);
        } else if let Some(start) = next {
            let written = BTreeMap::new();
            count.page = Some(CountedPage { token, start, written });
            self.field_scans.paused.push_back((head.clone(), token));
            self.field_scans.resumes_at = self.field_scans.resumes_at.max(site.now.time);
        }
    }
}
