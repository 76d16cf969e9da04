//! Read repair: after a read, each replica that answered gets what the others had and it lacked.

use std::collections::BTreeSet;

use crate::available::coordinator::merged::{empty_record, revived};
use crate::available::coordinator::read_round::ReadRound;
use crate::base::id::NodeId;
use crate::base::mutants::{Mutant, active};
use crate::model::key::RecordKey;
use crate::model::storage::Space;
use crate::protocol::effect::Notice;
use crate::protocol::message::{ReadAnswer, Records};
use crate::site::Site;

impl ReadRound {
    /// Read repair: sends the replicas that answered what they lack, without waiting for acknowledgements.
    pub(crate) fn repair(&self, site: &mut Site) {
        if matches!(&self.answers[..], [(_, only)] if only.damaged.is_empty()) {
            return;
        }
        let merged = self.merge(&self.answers);
        let agree = self
            .answers
            .windows(2)
            .all(|pair| pair[0].1.cleared == pair[1].1.cleared);
        let clears = if agree { Records::new() } else { self.clears() };
        for (node, answer) in self.answers.iter().filter(|(node, _)| !self.tally.is_fallback(*node)) {
            let repairable = answer.damaged.iter().filter(|key| self.may_repair(key, site));
            // No other replica has anything: an empty record ends the damage, or the key could never be read at all
            // replicas.
            let empty: Records = repairable
                .filter(|key| merged.record(key).is_none())
                .filter_map(|key| Some((key.clone(), empty_record(key, site)?)))
                .collect();
            let lacking: Records = merged
                .records
                .iter()
                .filter(|record| {
                    // A replica still knows its last flush when the record of it is damaged, and so seems to hold that.
                    if answer.damaged.contains(&record.0) && !active(Mutant::DamagedClearStays) {
                        self.may_repair(&record.0, site)
                    } else {
                        !self.holds(answer, record)
                    }
                })
                .cloned()
                .chain(empty)
                .chain(clears.iter().filter(|clear| !self.holds(answer, clear)).cloned())
                .collect();
            let lacking = if active(Mutant::ExpiredResurrected) {
                lacking
                    .into_iter()
                    .map(|record| revived(record, site.now.wall))
                    .collect()
            } else {
                lacking
            };
            if !lacking.is_empty() {
                site.stats.read_repairs += 1;
                site.ask_merge(&[*node], None, lacking, Space::NotNeeded);
            }
        }
        if self.answers.iter().any(|(_, answer)| !answer.damaged.is_empty()) {
            self.report_doubtful_repairs(site);
        }
    }

    /// Reports each damaged record whose repair may undo a write. A lost record is left out: it has its own report.
    #[cold]
    fn report_doubtful_repairs(&self, site: &mut Site) {
        let damaged = BTreeSet::from_iter(self.answers.iter().flat_map(|(_, answer)| &answer.damaged));
        for key in damaged {
            let is_repaired = self.have_all_answered(key, site) && !self.is_lost(key, site);
            if is_repaired && self.may_lack_write(key, site) {
                site.notice(Notice::DoubtfulRepair { key: key.clone() });
            }
        }
    }

    /// True if the replicas that could not read a record, or were removed, are enough to have acknowledged a write.
    fn may_lack_write(&self, key: &RecordKey, site: &Site) -> bool {
        let Some(bucket) = site.bucket(key.bucket()) else {
            return false;
        };
        let w = bucket.w.need_or_all(&self.replicas, site.routing.own_dc()).count();
        let has_read = |node: NodeId| {
            let mut answers = self.answers.iter();
            answers.any(|(from, answer)| *from == node && !answer.damaged.contains(key))
        };
        let unknown = self.replicas.iter().filter(|replica| !has_read(replica.node));
        unknown.count() >= usize::from(w)
    }

    /// True if a damaged record may be overwritten. That takes the answers of all other replicas, since any of them may
    /// be the only other holder of a write that the damaged one had acknowledged.
    pub(crate) fn may_repair(&self, key: &RecordKey, site: &Site) -> bool {
        self.have_all_answered(key, site) && (!self.is_lost(key, site) || site.damage.is_loss_accepted(key))
    }

    /// True if no replica has a good copy of a damaged record. If it is damaged at one and absent at the others, they
    /// have collected it, or it never reached a second replica.
    pub(crate) fn is_lost(&self, key: &RecordKey, site: &Site) -> bool {
        let damaged = self.answers.iter().filter(|(_, answer)| answer.damaged.contains(key));
        let mut copies = self.answers.iter().flat_map(|(_, answer)| &answer.records);
        self.have_all_answered(key, site)
            && damaged.count() >= site.routing.living(&self.replicas).min(2)
            && copies.all(|copy| copy.0 != *key)
    }

    /// True if this node has answered, and has met no damage.
    pub(crate) fn is_intact_at(&self, node: NodeId) -> bool {
        let is_intact =
            |answer: &ReadAnswer| answer.damaged.is_empty() && (!answer.rebuilding || !answer.records.is_empty());
        self.answers
            .iter()
            .any(|(from, answer)| *from == node && is_intact(answer))
    }

    fn have_all_answered(&self, key: &RecordKey, site: &Site) -> bool {
        let speaks_of = |answer: &ReadAnswer| {
            let end = answer.complete_up_to.as_ref();
            !answer.rebuilding && end.is_none_or(|end| key.as_bytes() < &end[..])
        };
        let of_replicas = self.answers.iter().filter(|(node, _)| !self.tally.is_fallback(*node));
        let mut answers = of_replicas.map(|(_, answer)| answer);
        answers.clone().count() >= site.routing.living(&self.replicas) && answers.all(speaks_of)
    }
}
