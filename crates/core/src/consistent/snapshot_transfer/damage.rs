//! Snapshot transfers between members that have damage. A source ends its page before the first record that it can't
//! give. If that leaves nothing, the page says that the source lacks the record too. Once all other voters have said
//! so, the record is *lost*.

use bytes::Bytes;

use crate::base::id::NodeId;
use crate::consistent::raft_log::RaftLog;
use crate::consistent::records;
use crate::model::storage::ScanPage;
use crate::protocol::consistent::{Pull, Pulled};
use crate::site::Site;

/// What a member does about a record that no voter has given it.
pub(super) enum Remedy {
    /// It goes on without the record, which stays unknown.
    Keep,
    Remove,
    /// It can't go on, since the record would read as absent.
    Wait,
}

/// The answer to a pull, from the source's scan. Lost records are left out unless the pull asks for nothing else, since
/// the records behind them must still be replicated.
pub(super) fn page_to_give(mut scan: ScanPage, pull: &Pull, raft_log: &RaftLog, site: &mut Site) -> Pulled {
    let mut end = scan.next.take().unwrap_or_else(|| pull.end.clone());
    for key in &scan.damaged {
        let may_be_left_out =
            site.damage.is_lost(key) && !records::is_root(key) && !is_one_record(&pull.start, &pull.end);
        if raft_log.has_others() && !may_be_left_out {
            end = key.to_bytes();
            break;
        }
        site.note_lost(key);
        site.damage.remember_loss(key.to_bytes());
    }
    scan.records.retain(|(key, _)| key.as_bytes() < &end[..]);
    // A record that the source has just fetched itself may be ahead of its log.
    let fetched_upto = raft_log.lack.as_ref().map_or(0, |lack| lack.upto);
    Pulled {
        records: records::of_page(&scan),
        end,
        at_most: raft_log.touched().max(fetched_upto),
    }
}

pub(super) fn empty_page(end: Bytes) -> Pulled {
    Pulled {
        records: Vec::new(),
        end,
        at_most: 0,
    }
}

pub(super) fn are_all_other_voters(nodes: &[NodeId], raft_log: &RaftLog, site: &Site) -> bool {
    let mut voters = raft_log.raft.voters().iter();
    voters.all(|voter| voter.node == site.id || nodes.contains(&voter.node))
}

/// True if the member's next pull is for a single record.
pub(super) fn wants_one_record(raft_log: &RaftLog) -> bool {
    raft_log
        .wanted()
        .is_some_and(|(start, end)| is_one_record(&start, &end))
}

/// Decides about the one record that no voter has given. `own` is the member's scan of it after all applied
/// entries, and `lacking` the voters that lack it too.
pub(super) fn judge(own: Option<&ScanPage>, lacking: &[NodeId], raft_log: &RaftLog, site: &mut Site) -> Remedy {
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
        Some(key) if !are_all_other_voters(lacking, raft_log, site) => {
            site.note_damage(key);
            site.damage.pause_fetches(key.bucket(), site.now.time);
            Remedy::Keep
        }
        Some(key) if site.damage.is_loss_accepted(key) && !records::is_root(key) => Remedy::Remove,
        Some(key) => {
            site.note_damage(key);
            site.note_lost(key);
            site.damage.keep_lost(key, site.now.time);
            Remedy::Keep
        }
        None if raft_log.next_hole(&start).is_some() => {
            report_hole(lacking, raft_log, site);
            Remedy::Wait
        }
        None => {
            site.damage.forget_range(&start[..]..&end[..]);
            Remedy::Keep
        }
    }
}

/// Reports the member's next hole if all other voters lack it. A member that is only behind has lost nothing itself.
pub(super) fn report_hole(lacking: &[NodeId], raft_log: &RaftLog, site: &mut Site) {
    if let Some(lack) = raft_log.lack.as_ref().filter(|lack| !lack.is_refill)
        && are_all_other_voters(lacking, raft_log, site)
    {
        let bucket = site.routing.ring().cluster().bucket_of(raft_log.group);
        site.note_lost_range(bucket.unwrap_or(raft_log.bucket()), lack.next.clone());
    }
}

fn is_one_record(start: &[u8], end: &[u8]) -> bool {
    end.strip_suffix(&[0]) == Some(start)
}
