//! Snapshot transfer: a member pulls the records that it lacks from other members, page by page, and serves their
//! pulls.
//!
//! The member pauses applying entries, and requests a page that reflects at least those that it has applied. The page
//! replaces its own records in that range. Then it resumes applying entries, over the page too. It is caught up when it
//! has all pages and has applied the last entry that any of them may reflect. Meanwhile it votes and acknowledges
//! entries, since its log is intact.

mod damage;
mod digests;
mod source;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use bytes::Bytes;
use torc_txn::CopyProgress;
use torc_txn::names::is_name;

use crate::base::id::{NodeId, Token};
use crate::base::limits::{PULL_BYTES_MAX, STEP_RECORDS_MAX};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::consistent::group_messages::send_about_group;
use crate::consistent::pacing::Pacing;
use crate::consistent::raft_log::RaftLog;
use crate::consistent::records::{self, is_short};
use crate::consistent::snapshot_transfer::damage::{Lacking, Remedy};
use crate::consistent::{full_disk, lost_ranges};
use crate::model::key::RecordKey;
use crate::model::storage::{ScanPage, StoreReply};
use crate::protocol::consistent::{GroupMessage, Pull};
use crate::protocol::work::Work;
use crate::raft::Lag;
use crate::site::Site;
use crate::site::background::page_at;

pub(crate) use damage::Page;

/// A page that has not arrived after this many milliseconds is requested from another member.
const LOST_MS: u64 = 2_000;
/// The pause after an attempt that failed, in milliseconds.
const RETRY_MS: u64 = 100;
/// The pause while the pages of other groups take all the memory that there is for pages, in milliseconds.
const OVER_BUDGET_MS: u64 = 20;
/// The source delays a pull by at most this many milliseconds to keep its *pace* (its rate limit for transfers), since
/// the pulling member applies no entries meanwhile.
const PULL_WAIT_MS_MAX: u64 = 250;
/// For pacing, the bytes of records that were only compared, not sent, are divided by this.
const EQUAL_SHARE: u64 = 8;
/// The most records of a page. Pages grow to this size to keep up with busy writers.
const PAGE_RECORDS_MAX: u32 = 8 * STEP_RECORDS_MAX;

/// The progress of the next page.
#[derive(Debug)]
enum State {
    Resting {
        until: Time,
    },
    /// The member reads its own records in the page's range, to send their [`digests`].
    Reading(Token),
    /// The page up to the key `end` is requested, and counts as lost at `until`. `own` has the records whose digests
    /// were sent.
    Asked {
        source: NodeId,
        nonce: u64,
        end: Bytes,
        asked_at: Time,
        until: Time,
        own: Vec<(Bytes, Bytes)>,
    },
    /// The page has arrived. Once the store shows all applied entries, the member reads its own records to see which
    /// must change.
    Comparing {
        page: Page,
        /// The first `sent` records of the page came from the source. The rest are the member's own, whose digests
        /// matched.
        sent: usize,
        token: Option<Token>,
    },
    /// No voter has given the one record that is wanted. Once the store shows all applied entries, the member reads it
    /// once more.
    Rereading(Option<Token>),
    /// The page is being committed to the store. The next one is requested afterwards, and not before `rest_until`.
    Writing {
        token: Token,
        rest_until: Time,
        bytes: u64,
    },
}

/// A pull that this member serves for another.
#[derive(Debug)]
struct ServedPull {
    pull: Pull,
    digests: Bytes,
    /// The pull is delayed until then, to keep this node's pace.
    due: Option<Time>,
    /// The scan and when it began.
    reading: Option<(Token, Time)>,
}

#[derive(Debug)]
pub(crate) struct SnapshotTransfer {
    state: State,
    /// Attempts that failed. Each moves on to the next voter.
    failures: usize,
    lacking: Lacking,
    pulls: BTreeMap<NodeId, ServedPull>,
    /// When the last page was read, and [`RaftLog::applied_records`] then.
    last_read: Option<(Time, u64)>,
    page_began_at: Time,
    progress: CopyProgress,
    pub pacing: Rc<Pacing>,
}

impl SnapshotTransfer {
    /// Starts with no page under way, and lets the log apply entries again.
    pub(crate) fn new(raft_log: &mut RaftLog, pacing: Rc<Pacing>) -> Self {
        raft_log.is_paused = false;
        Self {
            state: State::Resting { until: Time(0) },
            failures: 0,
            lacking: Lacking::default(),
            pulls: BTreeMap::new(),
            last_read: None,
            page_began_at: Time(0),
            progress: CopyProgress::default(),
            pacing,
        }
    }

    /// Starts over, because the missing range has changed. A page that is being written is still awaited, since reads
    /// may not show it.
    pub(crate) fn begin_again(&mut self, raft_log: &mut RaftLog) {
        let fresh = Self::new(raft_log, Rc::clone(&self.pacing));
        let before = std::mem::replace(self, fresh);
        if matches!(before.state, State::Writing { .. }) && !active(Mutant::LastPageUnawaited) {
            self.state = before.state;
        }
    }

    /// Serves the pulls of other members, and takes the next step of this member's own transfer, if it lacks records.
    pub(crate) fn advance(&mut self, raft_log: &mut RaftLog, site: &mut Site) {
        self.serve_pulls(raft_log, site);
        raft_log.save_holes(site);
        raft_log.skip_intact();
        let Some(missing) = &raft_log.missing else { return };
        match &mut self.state {
            State::Resting { .. } if missing.next >= missing.end => {
                // Pages may be ahead of this member's log. Until it catches up, they may show half a transaction.
                if raft_log.stored() >= missing.upto || active(Mutant::CaughtUpAfterPages) {
                    self.finish(raft_log, site);
                }
            }
            State::Resting { until } if *until <= site.now.time => self.begin_page(raft_log, site),
            State::Asked { until, .. } if *until <= site.now.time => self.retry(raft_log, site),
            State::Comparing {
                page,
                token: token @ None,
                ..
            } if raft_log.stored() == raft_log.applied() => {
                let range = (missing.next.clone(), page.pulled.end.clone());
                let records = page
                    .pulled
                    .records
                    .len()
                    .clamp(STEP_RECORDS_MAX as usize, PAGE_RECORDS_MAX as usize);
                *token = Some(records::scan(raft_log.bucket(), range, 2 * records as u32, site));
            }
            State::Rereading(token @ None) if raft_log.stored() == raft_log.applied() => {
                *token = raft_log
                    .wanted()
                    .map(|range| records::scan(raft_log.bucket(), range, 1, site));
            }
            State::Resting { .. } | State::Asked { .. } | State::Comparing { .. } => {}
            State::Rereading(_) | State::Reading(_) | State::Writing { .. } => {}
        }
    }

    /// Goes on after the last page: with the ranges that were skipped, or with a damaged record, or as a whole member.
    fn finish(&mut self, raft_log: &mut RaftLog, site: &mut Site) {
        if raft_log.return_to_skipped() {
            return self.retry(raft_log, site);
        }
        match site.damage.next_in(raft_log.bucket(), site.now.time) {
            Some(damaged) => raft_log.set_missing_record(&damaged, site),
            None => raft_log.clear_missing_range(site),
        }
    }

    /// The memory that the next page takes, or may take.
    pub(crate) fn bytes(&self) -> u64 {
        match self.state {
            State::Resting { .. } | State::Rereading(_) => 0,
            State::Asked { ref own, .. } if !own.is_empty() => 2 * PULL_BYTES_MAX as u64,
            State::Reading(_) | State::Asked { .. } | State::Comparing { .. } => PULL_BYTES_MAX as u64,
            State::Writing { bytes, .. } => bytes,
        }
    }

    /// About how many records this member has yet to get.
    pub(crate) fn records_left(&self, raft_log: &RaftLog) -> u64 {
        let missing = raft_log.missing.as_ref().filter(|missing| missing.next < missing.end);
        missing.map_or(0, |_| self.progress.records_left().max(1))
    }

    /// When `advance` is due.
    pub(crate) fn due(&self, raft_log: &RaftLog) -> Time {
        let needs_pages = raft_log
            .missing
            .as_ref()
            .is_some_and(|missing| missing.next < missing.end);
        let own = match self.state {
            State::Resting { until } | State::Asked { until, .. } if needs_pages => until,
            _ => Time::NEVER,
        };
        self.pulls.values().filter_map(|served| served.due).fold(own, Time::min)
    }

    fn begin_page(&mut self, raft_log: &mut RaftLog, site: &mut Site) {
        // A page counts against the pace only after it has come, so groups with a single page would never wait. A
        // transfer therefore waits before its first page while the node is far over its pace. A few long transfers can
        // keep it so for hours, so one new transfer may begin every `LOST_MS` all the same.
        let now = site.now.time;
        let is_first = self.page_began_at == Time(0);
        let is_in_debt = self.pacing.next_pull_at.get() > now.plus_ms(LOST_MS);
        let must_wait = is_first && is_in_debt && now < self.pacing.transfer_began_at.get().plus_ms(LOST_MS);
        if !raft_log.share.for_pages().admits(0) || must_wait {
            let until = now.plus_ms(OVER_BUDGET_MS);
            self.state = State::Resting { until };
            return;
        }
        raft_log.apply_now(site);
        if raft_log.applied() < raft_log.raft.committed() {
            return;
        }
        self.page_began_at = now;
        if is_first {
            self.pacing.transfer_began_at.set(now);
        }
        match raft_log.wanted() {
            // No other member can give the record, but the failure to read it may have passed.
            _ if !raft_log.has_others() && damage::wants_one_record(raft_log) => {
                raft_log.is_paused = true;
                self.state = State::Rereading(None);
            }
            Some(range) => {
                let records_max = page_records(&mut self.last_read, raft_log, site);
                self.state = State::Reading(records::scan(raft_log.bucket(), range, records_max, site));
            }
            None => self.ask(None, raft_log, site),
        }
    }

    /// Requests the next page from a voter. `own` has the member's own records in that range, however old, for the
    /// digests.
    fn ask(&mut self, own: Option<ScanPage>, raft_log: &mut RaftLog, site: &mut Site) {
        let own = own.filter(|page| !page.records.is_empty());
        let (own, own_end) = own.map(|page| (records::of_page(&page), page.next)).unwrap_or_default();
        let voters = raft_log.raft.voters().iter().map(|member_id| member_id.node);
        let sources: Vec<NodeId> = voters.filter(|node| site.peers.is_up(*node)).collect();
        let can_pull = !sources.is_empty() && !full_disk::refuses_replication(site);
        let Some((start, end)) = raft_log.wanted() else {
            return self.retry(raft_log, site);
        };
        if !can_pull {
            return self.retry(raft_log, site);
        }
        let nonce = site.random.next_u64();
        let until = site.now.time.plus_ms(LOST_MS);
        let end = own_end.unwrap_or(end);
        let pull = Pull {
            era: raft_log.era,
            nonce,
            start,
            end: end.clone(),
            at_least: raft_log.applied(),
        };
        let message = match own.is_empty() {
            true => GroupMessage::Pull(pull),
            false => GroupMessage::Compare(pull, digests::of(nonce, &own)),
        };
        let source = sources[self.failures % sources.len()];
        send_about_group(&[source], raft_log.group, message, site);
        // An entry that was applied now could be newer than the page, which would then undo it.
        raft_log.is_paused = !active(Mutant::AppliesDuringPull);
        self.state = State::Asked {
            source,
            nonce,
            end,
            asked_at: site.now.time,
            until,
            own,
        };
    }

    /// Extends the timeout of a recent pull while the link from its source lags: the page may be what is still
    /// arriving.
    pub(crate) fn on_lag(&mut self, node: NodeId, lag: Lag, now: Time) {
        if let State::Asked {
            source,
            asked_at,
            until,
            ..
        } = &mut self.state
            && *source == node
            && matches!(lag, Lag::Inbound { excuses_since } if *asked_at >= excuses_since)
            && !active(Mutant::SlowPageGivenUp)
        {
            *until = now.plus_ms(LOST_MS);
        }
    }

    fn retry(&mut self, raft_log: &mut RaftLog, site: &Site) {
        self.failures += 1;
        let until = site.now.time.plus_ms(RETRY_MS);
        self.state = State::Resting { until };
        raft_log.is_paused = false;
    }

    /// Takes a page, or a refusal. `bits` marks the member's own records that the source left out because they are
    /// equal.
    pub(crate) fn on_pulled(
        &mut self,
        answered: u64,
        page: Option<Page>,
        bits: &[u8],
        raft_log: &mut RaftLog,
        site: &mut Site,
    ) {
        let Some(missing) = &raft_log.missing else { return };
        let State::Asked {
            source,
            nonce,
            end,
            own,
            ..
        } = &mut self.state
        else {
            return;
        };
        if let Some(Page { pulled: page, .. }) = &page
            && *nonce == answered
            && page.end == missing.next
        {
            let has_asked_all = self.lacking.add(*source, page, end);
            return self.on_lacking(has_asked_all, raft_log, site);
        }
        let fits = |end: &Bytes| missing.next < end && *end <= missing.end && is_short(end);
        match page.filter(|page| fits(&page.pulled.end)) {
            // The answer to an earlier pull may predate entries that were applied since.
            _ if *nonce != answered && !active(Mutant::LatePageTaken) => {}
            Some(mut page) => {
                self.lacking = Lacking::default();
                let sent = page.pulled.records.len();
                page.pulled.records.extend(digests::known(std::mem::take(own), bits));
                // The member's own records follow those that were sent, so they are sorted: the estimate of progress
                // must see the root record (the bucket's bookkeeping) before any key.
                let mut in_order = Vec::from_iter(&page.pulled.records);
                in_order.sort_by_key(|(name, _)| name);
                (in_order.into_iter()).for_each(|(name, record)| self.progress.pass(name, record));
                self.state = State::Comparing {
                    page,
                    sent,
                    token: None,
                };
            }
            None => self.retry(raft_log, site),
        }
    }

    /// A source lacks the next record too.
    fn on_lacking(&mut self, has_asked_all: bool, raft_log: &mut RaftLog, site: &mut Site) {
        if !has_asked_all && !self.lacking.is_unanimous(raft_log, site) {
            self.retry(raft_log, site);
            // The next voter is asked at once: if all lack the record, the group serves nobody meanwhile.
            self.state = State::Resting { until: site.now.time };
        } else if damage::wants_one_record(raft_log) {
            self.state = State::Rereading(None);
        } else {
            damage::skip_hole(std::mem::take(&mut self.lacking), raft_log, site);
            self.retry(raft_log, site);
        }
    }

    fn on_reread(&mut self, own: Option<ScanPage>, raft_log: &mut RaftLog, site: &mut Site) {
        let lacking = std::mem::take(&mut self.lacking);
        let Some((_, end)) = raft_log.wanted() else {
            return self.retry(raft_log, site);
        };
        match damage::judge(own.as_ref(), &lacking, raft_log, site) {
            Remedy::Keep => {
                raft_log.missing.as_mut().expect("a record is wanted").next = end;
                raft_log.is_paused = false;
                self.state = State::Resting { until: site.now.time };
            }
            Remedy::Remove => {
                let page = Page::whole(damage::empty_page(end));
                self.state = self.replace(own.unwrap_or_default(), (&page, 0), raft_log, site)
            }
            Remedy::Skip => {
                damage::skip_hole(lacking, raft_log, site);
                self.retry(raft_log, site);
            }
            Remedy::Wait => self.retry(raft_log, site),
        }
    }

    /// Handles a reply of the store, or returns it if the request was not made here.
    pub(crate) fn on_stored(
        &mut self,
        token: Token,
        reply: StoreReply,
        raft_log: &mut RaftLog,
        site: &mut Site,
    ) -> Option<StoreReply> {
        let is_read = |served: &ServedPull| served.reading.is_some_and(|(asked, _)| asked == token);
        let served = self.pulls.extract_if(.., |_, served| is_read(served)).next();
        if let Some((to, served)) = served {
            self.give(to, served, reply, raft_log, site);
            return None;
        }
        match &self.state {
            State::Reading(asked) if *asked == token => self.ask(records::page_in(reply, site), raft_log, site),
            State::Rereading(asked) if *asked == Some(token) => {
                self.on_reread(records::page_in(reply, site), raft_log, site)
            }
            State::Comparing {
                page,
                sent,
                token: asked,
            } if *asked == Some(token) => match records::page_in(reply, site) {
                Some(own) => self.state = self.replace(own, (page, *sent), raft_log, site),
                None => self.retry(raft_log, site),
            },
            State::Writing {
                token: asked,
                rest_until,
                ..
            } if *asked == token => {
                if reply != StoreReply::Done {
                    site.on_commit_failed();
                }
                self.state = State::Resting { until: *rest_until };
            }
            _ => return Some(reply),
        }
        None
    }

    /// Makes the member's own records equal to a page, in the range that both the page and `own` cover.
    fn replace(&self, own: ScanPage, (page, sent): (&Page, usize), raft_log: &mut RaftLog, site: &mut Site) -> State {
        let Page { pulled: page, lost } = page;
        let bucket = raft_log.bucket();
        let missing = raft_log.missing.as_mut().expect("a page was asked for");
        let range = missing.next.clone()..own.next.unwrap_or_else(|| page.end.clone());
        // The own scan may have ended before the page does, and a faulty source may send any name.
        let is_inside = |key: &RecordKey| (&range.start[..]..&range.end[..]).contains(&key.as_bytes());
        lost_ranges::add(bucket, lost.ranges.iter().cloned().map(|(start, end)| start..end), site);
        let lost = lost.names.iter().filter(|name| is_name(name));
        let lost = BTreeSet::from_iter(lost.map(|name| records::key_of(bucket, name)).filter(is_inside));
        site.stats.repaired_records += own.damaged.iter().filter(|key| !lost.contains(key)).count() as u64;
        site.damage.forget_range(&range.start[..]..&range.end[..]);
        let mut changes: BTreeMap<RecordKey, Option<Bytes>> = own.damaged.into_iter().map(|key| (key, None)).collect();
        let bytes = length_of(&page.records[..sent]);
        let equal_bytes = length_of(&page.records[sent..]);
        for (name, value) in page.records.iter().filter(|record| is_name(&record.0)) {
            changes.insert(records::key_of(bucket, name), Some(value.clone()));
        }
        changes.retain(|key, _| is_inside(key));
        if !active(Mutant::NotEmptied) {
            for (key, record) in own.records {
                if *changes.entry(key.clone()).or_default() == Some(records::value_of(&record)) {
                    changes.remove(&key);
                }
            }
        }
        changes.retain(|key, _| !lost.contains(key));
        damage::mark_lost(lost.into_iter().collect(), site);
        missing.next = range.end;
        missing.upto = missing.upto.max(page.at_most);
        raft_log.is_paused = false;
        site.stats.copied_bytes += bytes;
        let pause_us = site
            .background
            .pace(Work::Transfers)
            .microseconds_for(bytes + equal_bytes / EQUAL_SHARE);
        let until = Time(self.pacing.next_pull_at.get().max(self.page_began_at).0 + pause_us.min(LOST_MS * 1_000));
        self.pacing.next_pull_at.set(until);
        State::Writing {
            token: records::commit(changes, site),
            rest_until: until,
            bytes,
        }
    }
}

fn length_of(records: &[(Bytes, Bytes)]) -> u64 {
    records
        .iter()
        .map(|(name, value)| (name.len() + value.len()) as u64)
        .sum()
}

/// How many records the next page has: normally as many as the pace allows. But each page waits behind the clients'
/// entries, so enough writers would outrun the transfer. A page therefore has at least twice as many records as were
/// applied since the last page, if that was recent.
fn page_records(last_read: &mut Option<(Time, u64)>, raft_log: &RaftLog, site: &Site) -> u32 {
    let last = last_read.replace((site.now.time, raft_log.applied_records));
    let recent = last.filter(|(at, _)| site.now.time <= at.plus_ms(2 * LOST_MS));
    let applied = recent.map_or(0, |(_, before)| raft_log.applied_records - before);
    let (bearable, _) = page_at(site.background.transfers.share(), STEP_RECORDS_MAX, PULL_BYTES_MAX);
    (2 * applied).clamp(bearable.into(), PAGE_RECORDS_MAX.into()) as u32
}
