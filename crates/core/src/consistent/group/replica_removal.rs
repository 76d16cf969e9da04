//! Replica removal: deletes this node's replica of a group, first the log and then the records. A marker stays on disk
//! in place of the log's hard state until the last record is gone, so the removal resumes after a restart.
//! Deletion goes page by page, and is throttled to the rate (*pace*) of partition moves.

use bytes::Bytes;
use torc_txn::CopyProgress;

use crate::base::id::{GroupId, Token};
use crate::base::limits::{PULL_BYTES_MAX, STEP_RECORDS_MAX};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::consistent::pacing::Pacing;
use crate::consistent::placement::bucket_of;
use crate::consistent::{lost_ranges, records};
use crate::model::storage::{LogChange, ScanPage, StoreOp, StoreReply};
use crate::site::Site;
use crate::site::background::{BUDGET_MAX, REMOVAL_PARTS, microseconds_at, page_at};

/// The marker that replaces the log's hard state during the removal. No Raft log can be opened from it.
pub(crate) const REMOVAL_MARKER: &[u8] = &[0];

#[derive(Debug)]
pub(crate) struct ReplicaRemoval {
    group: GroupId,
    /// The pending store request; `None` after it has failed.
    pub token: Option<Token>,
    /// The records from this key on are left; `None` once all are deleted.
    next: Option<Bytes>,
    /// The pending request removes the marker, which is the last step.
    is_ending: bool,
    page_began_at: Time,
    /// The pace allows the next page from then on.
    due: Time,
    progress: CopyProgress,
}

impl ReplicaRemoval {
    pub(crate) fn begin(group: GroupId, site: &mut Site) -> Self {
        let token = Some(drop_log(group, REMOVAL_MARKER, site));
        // The ranges go after the log, so that no restart finds the member without them.
        lost_ranges::forget(bucket_of(group), site);
        Self {
            group,
            token,
            next: Some(records::bounds(bucket_of(group)).0),
            is_ending: false,
            page_began_at: site.now.time,
            due: site.now.time,
            progress: CopyProgress::default(),
        }
    }

    /// About how many records are left to delete.
    pub(crate) fn records_left(&self) -> u64 {
        self.next.as_ref().map_or(0, |_| self.progress.records_left().max(1))
    }

    /// Takes the next step, unless one is under way. If the pace forbids that, returns when to try again.
    pub(crate) fn advance(&mut self, is_urgent: bool, site: &mut Site) -> Time {
        if self.token.is_some() {
            return Time::NEVER;
        } else if site.now.time < self.due && !is_urgent {
            return self.due;
        }
        self.is_ending = self.next.is_none();
        self.page_began_at = site.now.time;
        let rate = if is_urgent {
            BUDGET_MAX
        } else {
            site.background.transfers.share()
        };
        let (records_max, _) = page_at(rate, STEP_RECORDS_MAX, PULL_BYTES_MAX);
        self.token = Some(match self.next.clone() {
            Some(next) => records::scan(
                bucket_of(self.group),
                (next, records::bounds(bucket_of(self.group)).1),
                records_max,
                site,
            ),
            None => drop_log(self.group, &[], site),
        });
        Time::NEVER
    }

    /// Handles a reply of the store; true if the removal is complete.
    pub(crate) fn on_stored(&mut self, reply: StoreReply, pacing: &Pacing, site: &mut Site) -> bool {
        self.token = None;
        if reply == StoreReply::Done {
            return self.is_ending;
        } else if let Some(page) = records::page_in(reply, site) {
            self.charge(&page, pacing, site);
            let keys = page.records.into_iter().map(|record| record.0).chain(page.damaged);
            self.token = Some(records::commit(keys.map(|key| (key, None)), site));
            self.next = page.next;
        }
        false
    }

    /// Counts a deleted page against the rate that all of the node's removals share. An operator's ceiling on transfers
    /// applies only to copying.
    fn charge(&mut self, page: &ScanPage, pacing: &Pacing, site: &mut Site) {
        let mut weight = 0;
        for (key, record) in &page.records {
            self.progress.pass(&records::name_of(key), &records::value_of(record));
            weight += record.weight() as u64;
        }
        let pause_us = microseconds_at(site.background.transfers.share(), weight / REMOVAL_PARTS);
        // An urgent page, which did not wait for the pace, does not delay later ones either.
        if self.page_began_at >= self.due && !active(Mutant::ClearingUnpaced) {
            self.due = Time(pacing.next_removal_at.get().max(self.page_began_at).0 + pause_us);
            pacing.next_removal_at.set(self.due);
        }
    }
}

fn drop_log(group: GroupId, head: &'static [u8], site: &mut Site) -> Token {
    site.ask_store(StoreOp::ChangeLog(Box::new(LogChange {
        group,
        head: Bytes::from_static(head),
        ..LogChange::default()
    })))
}
