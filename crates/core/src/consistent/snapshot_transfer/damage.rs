//! Snapshot transfers between members that have damage. A source ends its page before the first record that it can't
//! give. If that leaves nothing, the page says that the source lacks the record too. Once all other voters have said
//! so, the record is *lost*. Later pages name it, and the member that pulls marks it as lost on its own disk, so that
//! it never reads as absent.
//!
//! A member with damage skips a range that no voter gives, and returns to it after all others. So if that range is lost
//! for good, every member has all the remaining records, whichever of them a rescue chooses.

use bytes::Bytes;

use crate::base::features;
use crate::base::id::NodeId;
use crate::base::mutants::{Mutant, active};
use crate::consistent::raft_log::RaftLog;
use crate::consistent::{lost_ranges, records};
use crate::model::key::RecordKey;
use crate::model::storage::{ScanPage, StoreOp};
use crate::protocol::consistent::{PageLoss, Pull, Pulled};
use crate::site::Site;

/// A page of a transfer, and what it lacks.
#[derive(Debug)]
pub(crate) struct Page {
    pub pulled: Pulled,
    pub lost: PageLoss,
}

impl Page {
    pub(crate) fn whole(pulled: Pulled) -> Self {
        let lost = PageLoss::default();
        Self { pulled, lost }
    }
}

/// What a member does about a record that no voter has given it.
pub(super) enum Remedy {
    /// It goes on without the record, which stays unknown.
    Keep,
    Remove,
    /// The record lies in a hole, and would read as absent. The member pulls its other holes first.
    Skip,
    /// It tries again later.
    Wait,
}

/// The voters that have said that they lack the member's next record too.
#[derive(Debug, Default)]
pub(super) struct Lacking {
    voters: Vec<NodeId>,
    /// The first key that one of them may have.
    until: Option<Bytes>,
}

impl Lacking {
    /// Records a voter's [`lacking_page`] for a pull up to `asked_end`. True if that voter has answered so before.
    pub(super) fn add(&mut self, voter: NodeId, page: &Pulled, asked_end: &Bytes) -> bool {
        let named = page.records.first().map(|(name, _)| name);
        let named = named.filter(|name| page.end < **name && *name < asked_end && records::is_short(name));
        let until = named.unwrap_or(asked_end);
        if self.until.as_ref().is_none_or(|known| until < known) {
            self.until = Some(until.clone());
        }
        let is_known = self.voters.contains(&voter);
        self.voters.push(voter);
        is_known
    }

    /// True if all other voters have answered.
    pub(super) fn is_unanimous(&self, raft_log: &RaftLog, site: &Site) -> bool {
        let mut voters = raft_log.raft.voters().iter();
        voters.all(|voter| voter.node == site.id || self.voters.contains(&voter.node))
    }
}

/// The answer to a pull, from the source's scan. It passes lost records unless the pull asks for nothing else, since
/// the records behind them must still be replicated.
pub(super) fn page_to_give(mut scan: ScanPage, pull: &Pull, raft_log: &RaftLog, site: &mut Site) -> Page {
    let mut lost = PageLoss::default();
    let may_tell = site.has_feature(features::RELEASE_0_6);
    let mut end = scan.next.take().unwrap_or_else(|| pull.end.clone());
    for key in &scan.damaged {
        let may_be_left_out =
            site.damage.is_lost(key) && !records::is_root(key) && !is_one_record(&pull.start, &pull.end);
        if raft_log.has_others() && !may_be_left_out {
            end = key.to_bytes();
            if end == pull.start {
                return Page::whole(lacking_page(pull, key.bounds().1));
            }
            break;
        }
        site.record_lost(key);
        if may_tell && !active(Mutant::LostRecordLeftOut) {
            lost.names.push(records::name_of(key));
        } else {
            site.damage.remember_loss(key.to_bytes());
        }
    }
    scan.records.retain(|(key, _)| key.as_bytes() < &end[..]);
    if may_tell && !active(Mutant::LostRangeNotTransferred) {
        lost.ranges = lost_ranges::overlapping(raft_log.bucket(), (pull.start.clone(), end.clone()), site);
    }
    // A record that the source has just fetched itself may be ahead of its log.
    let fetched_upto = raft_log.missing.as_ref().map_or(0, |missing| missing.upto);
    let pulled = Pulled {
        records: records::of_page(&scan),
        end,
        at_most: raft_log.touched().max(fetched_upto),
    };
    Page { pulled, lost }
}

/// Makes records unknown that a page names as lost. The member's own version may be an older one, so it is dropped.
pub(super) fn mark_lost(keys: Vec<RecordKey>, site: &mut Site) {
    if keys.is_empty() {
        return;
    }
    for key in &keys {
        site.damage.record(key);
        site.record_lost(key);
    }
    // The page's commit follows this one, and fails if this one does.
    site.ask_store(StoreOp::MarkLost(keys));
}

pub(super) fn empty_page(end: Bytes) -> Pulled {
    Pulled {
        records: Vec::new(),
        end,
        at_most: 0,
    }
}

/// The answer of a source that lacks the records from the pull's start up to `until`. If the pull reaches further, the
/// page names `until` as its only record.
pub(super) fn lacking_page(pull: &Pull, until: Bytes) -> Pulled {
    let mut page = empty_page(pull.start.clone());
    if until < pull.end {
        page.records.push((until, Bytes::new()));
    }
    page
}

/// True if the member's next pull is for a single record.
pub(super) fn wants_one_record(raft_log: &RaftLog) -> bool {
    raft_log
        .wanted()
        .is_some_and(|(start, end)| is_one_record(&start, &end))
}

/// Decides about the one record that no voter has given. `own` is the member's scan of it after all applied
/// entries, and `lacking` the voters that lack it too.
pub(super) fn judge(own: Option<&ScanPage>, lacking: &Lacking, raft_log: &RaftLog, site: &mut Site) -> Remedy {
    let Some((start, end)) = raft_log.wanted() else {
        return Remedy::Wait;
    };
    let Some(own) = own else {
        if raft_log.next_hole(&start).is_some() {
            return Remedy::Wait;
        }
        // The scan has failed, as in a damaged block that is kept. The group must serve its other keys meanwhile.
        site.damage.pause_fetches(raft_log.bucket(), site.now.time);
        return Remedy::Keep;
    };
    match own.damaged.first() {
        // A voter that is away may have the record. The group must serve its other keys until that is back.
        Some(key) if !lacking.is_unanimous(raft_log, site) => {
            site.record_damage(key);
            site.damage.pause_fetches(key.bucket(), site.now.time);
            Remedy::Keep
        }
        Some(key) if site.damage.is_loss_accepted(key) && !records::is_root(key) => Remedy::Remove,
        Some(key) => {
            site.record_damage(key);
            site.record_lost(key);
            site.damage.keep_lost(key, site.now.time);
            Remedy::Keep
        }
        None if raft_log.next_hole(&start).is_some() => Remedy::Skip,
        None => {
            site.damage.forget_range(&start[..]..&end[..]);
            Remedy::Keep
        }
    }
}

/// Skips the part of the member's next hole that no voter gives, and reports it as lost if all other voters lack it. A
/// member that is only behind has lost nothing itself, and waits.
pub(super) fn skip_hole(lacking: Lacking, raft_log: &mut RaftLog, site: &mut Site) {
    let Some(missing) = raft_log.missing.as_ref().filter(|missing| !missing.is_refill) else {
        return;
    };
    if lacking.is_unanimous(raft_log, site) {
        let bucket = site.routing.ring().cluster().bucket_of(raft_log.group);
        site.record_lost_range(bucket.unwrap_or(raft_log.bucket()), missing.next.clone());
    }
    if let Some(until) = lacking.until {
        raft_log.skip_unavailable(until);
    }
}

fn is_one_record(start: &[u8], end: &[u8]) -> bool {
    end.strip_suffix(&[0]) == Some(start)
}
