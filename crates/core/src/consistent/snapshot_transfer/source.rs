//! The source's side of a snapshot transfer: checks the pulls of other members, and reads their pages at its own pace.

use bytes::Bytes;

use crate::base::id::NodeId;
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::consistent::group_messages::send_about_group;
use crate::consistent::raft_log::RaftLog;
use crate::consistent::records::{self, is_short};
use crate::consistent::snapshot_transfer::{
    PAGE_RECORDS_MAX, PULL_WAIT_MS_MAX, Page, ServedPull, SnapshotTransfer, damage, digests, length_of, page_records,
};
use crate::model::storage::StoreReply;
use crate::protocol::consistent::{GroupMessage, Pull};
use crate::site::Site;
use crate::site::background::microseconds_at;

impl SnapshotTransfer {
    /// Another member requests a page. Records that this one lacks are never sent.
    pub(crate) fn on_pull(
        &mut self,
        from: NodeId,
        mut pull: Pull,
        digests: Bytes,
        raft_log: &RaftLog,
        site: &mut Site,
    ) {
        if let Some(hole) = raft_log.next_hole(&pull.start)
            && !active(Mutant::GivesWhatItLacks)
        {
            if let Some(until) = raft_log.unfilled_until(&pull.start)
                && pull.era == raft_log.era
            {
                let message = GroupMessage::Pulled(pull.nonce, Some(damage::lacking_page(&pull, until.clone())));
                return send_about_group(&[from], raft_log.group, message, site);
            }
            pull.end = pull.end.min(hole.start.clone());
        }
        let (first, end) = records::bounds(raft_log.bucket());
        let is_valid = first <= pull.start
            && pull.start < pull.end
            && pull.end <= end
            && is_short(&pull.start)
            && is_short(&pull.end)
            && digests.len() <= 8 * PAGE_RECORDS_MAX as usize;
        let is_reading = self.pulls.get(&from).is_some_and(|served| served.reading.is_some());
        if is_valid && pull.era == raft_log.era && !is_reading {
            let served = ServedPull {
                pull,
                digests,
                due: if active(Mutant::SnapshotSourceNotSpared) {
                    None
                } else {
                    Some(self.pacing.next_serve_at.get())
                },
                reading: None,
            };
            self.pulls.insert(from, served);
        } else {
            send_about_group(&[from], raft_log.group, GroupMessage::Pulled(pull.nonce, None), site);
        }
    }

    pub(super) fn serve_pulls(&mut self, raft_log: &mut RaftLog, site: &mut Site) {
        let now = site.now.time;
        for served in self.pulls.values_mut() {
            served.due.take_if(|due| *due <= now);
            if served.due.is_some() || served.reading.is_some() {
                continue;
            }
            let ServedPull {
                pull, digests, reading, ..
            } = served;
            // An older page would undo entries that the pulling member has applied, and never applies again.
            if raft_log.stored() >= pull.at_least || active(Mutant::OldPageGiven) {
                let range = (pull.start.clone(), pull.end.clone());
                // The pulling member has cut the range to fit its digests, so the page must be able to hold as many
                // records.
                let records_max = page_records(&mut self.last_read, raft_log, site);
                let records_max = records_max.max(digests.len() as u32 / 8);
                *reading = Some((records::scan(raft_log.bucket(), range, records_max, site), now));
            } else if (raft_log.applied() + 1..=raft_log.raft.committed()).contains(&pull.at_least) {
                raft_log.apply_now(site);
            }
        }
    }

    /// Answers a pull with the page that the store has read for it.
    pub(super) fn give(&self, to: NodeId, served: ServedPull, reply: StoreReply, raft_log: &RaftLog, site: &mut Site) {
        let nonce = served.pull.nonce;
        let Some(scan) = records::checked_page_in(reply, site) else {
            return send_about_group(&[to], raft_log.group, GroupMessage::Pulled(nonce, None), site);
        };
        let Page { mut pulled, lost } = damage::page_to_give(scan, &served.pull, raft_log, site);
        if let Some((_, began_at)) = served.reading {
            self.pay_for_serving(length_of(&pulled.records), began_at, site);
        }
        let message = if served.digests.is_empty() && lost.is_empty() {
            GroupMessage::Pulled(nonce, Some(pulled))
        } else {
            let bits = digests::remove_known(nonce, &served.digests, &mut pulled.records);
            if lost.is_empty() {
                GroupMessage::Compared(nonce, pulled, bits)
            } else {
                GroupMessage::PulledWithLoss(nonce, pulled, bits, lost)
            }
        };
        send_about_group(&[to], raft_log.group, message, site);
    }

    /// Counts a served page against this node's pace. All groups share the background rate that clients' load leaves
    /// free; an operator's limit on transfers applies only at the member that pulls. No pull waits longer than
    /// [`PULL_WAIT_MS_MAX`], so each group gets a page in that time, even beyond the rate.
    fn pay_for_serving(&self, bytes: u64, began_at: Time, site: &mut Site) {
        let pause_us = microseconds_at(site.background.transfers.share(), bytes);
        let until = Time(self.pacing.next_serve_at.get().max(began_at).0.saturating_add(pause_us));
        self.pacing
            .next_serve_at
            .set(until.min(site.now.time.plus_ms(PULL_WAIT_MS_MAX)));
    }
}
