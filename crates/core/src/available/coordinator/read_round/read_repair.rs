//! Read repair: after a read, each replica that answered gets what the others had and it lacked.

use crate::available::coordinator::merged::{Records, empty_record, revived};
use crate::available::coordinator::read_round::ReadRound;
use crate::base::mutants::{Mutant, active};
use crate::model::key::RecordKey;
use crate::model::storage::Space;
use crate::protocol::message::ReadAnswer;
use crate::site::Site;

impl ReadRound {
    /// Read repair: sends the replicas that answered what they lack, without waiting for acknowledgements.
    pub(crate) fn repair(&self, site: &mut Site) {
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
                .filter(|record| !self.holds(answer, record))
                .filter(|record| !answer.damaged.contains(&record.0) || self.may_repair(&record.0, site))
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
    }

    /// True if a damaged record may be overwritten. That takes the answers of all other replicas, since any of them may
    /// be the only other holder of a write that the damaged one had acknowledged. Replicas whose record is damaged too
    /// have nothing to add, but one replica at least must know the record.
    fn may_repair(&self, key: &RecordKey, site: &Site) -> bool {
        let speaks_of = |answer: &ReadAnswer| {
            let end = answer.complete_up_to.as_ref();
            !answer.rebuilding && end.is_none_or(|end| key.as_bytes() < &end[..])
        };
        let of_replicas = self.answers.iter().filter(|(node, _)| !self.tally.is_fallback(*node));
        let mut answers = of_replicas.map(|(_, answer)| answer);
        answers.clone().count() >= site.routing.living(&self.replicas)
            && answers.clone().all(speaks_of)
            && answers.any(|answer| !answer.damaged.contains(key))
    }
}
