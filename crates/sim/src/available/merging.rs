//! The end of a run about counters and sets that merge, and what such a run has met on its way.

use torc_core::model::causality::Record;
use torc_core::model::command::Options;
use torc_core::model::key::RecordKey;
use torc_core::model::quorum::QuorumSize;

use crate::available::AvailableRun;
use crate::available::final_reads::TIMEOUT_MS;
use crate::checkers::Violation;
use crate::coverage::{MergingEvent, Situation};
use crate::history::merging::stores::{is_erased, is_folded};
use crate::history::merging::{Act, Addition};
use crate::history::puts::WriteFate;
use crate::world::data_centres::dc_of;
use crate::world::disk::Changed;

/// How long clients work again after tombstone GC, in microseconds.
const NEXT_LIFE_US: u64 = 6_000_000;

impl AvailableRun {
    /// Reads every key of the merging bucket at all replicas, and judges it. If tombstone GC has run, clients then use
    /// the keys again, and all are judged once more.
    pub(super) fn judge_merging(&mut self) -> Result<(), Violation> {
        self.read_merged_keys()?;
        if self.world.setup.tombstone_gc.is_some() {
            self.merging.work_again(NEXT_LIFE_US, &mut self.world);
            self.run_for(NEXT_LIFE_US)?;
            self.heal_unread()?;
            self.read_merged_keys()?;
        }
        self.note_additions();
        Ok(())
    }

    fn read_merged_keys(&mut self) -> Result<(), Violation> {
        let options = Options {
            read: Some(QuorumSize::All),
            timeout_ms: Some(TIMEOUT_MS),
            ..Options::default()
        };
        for key in 0..self.merging.history.keys.len() {
            let outcome = self.ask(key, &self.merging.to_view(key, options, &self.history))?;
            (self.merging).check_read(key, None, &outcome, &self.history, &self.world)?;
        }
        Ok(())
    }

    /// Notes for the coverage what a changed counter shows.
    pub(super) fn note_counter(&mut self, changed: &Changed) {
        let Some(after) = changed.after.as_lww() else {
            return;
        };
        if self.world.setup.merging.is_none() {
            return;
        }
        let before = changed.before.as_deref().and_then(Record::as_lww);
        let shares = after.shares.as_slice();
        let timed = shares.iter().filter(|share| !share.is_fold()).map(|share| share.began);
        let began = timed.chain(after.observed_shares().iter().map(|share| share.0));
        let owners = || began.clone().map(|began| began.dot.actor);
        let has_dc = |dc| owners().any(|owner| dc_of(self.world.index_of(owner.node), self.world.setup.dcs) == dc);
        let had_expiry = before.is_some_and(|before| before.is_counter() && before.expiry.at.is_some());
        let events = [
            (MergingEvent::Fold, is_folded(after)),
            (MergingEvent::ShareReturned, owners().any(|owner| owner.key_epoch > 0)),
            (MergingEvent::SharesOfTwoDataCentres, has_dc(1) && has_dc(0)),
            (
                MergingEvent::NextLife,
                had_expiry && is_erased(after) && after.is_counter(),
            ),
            (
                MergingEvent::ExpiredCounterErased,
                had_expiry && is_erased(after) && !after.is_counter(),
            ),
        ];
        for (event, _) in events.into_iter().filter(|(_, is_met)| *is_met) {
            self.meet(event);
        }
    }

    /// Notes for the coverage what tombstone GC has removed.
    pub(super) fn note_collected(&mut self, name: &RecordKey, record: &Record) {
        match record.as_lww() {
            Some(_) if name.is_field() && self.world.setup.merging.is_some() => self.meet(MergingEvent::FieldCollected),
            Some(head) if is_erased(head) && !head.is_counter() && self.world.setup.merging.is_some() => {
                self.meet(MergingEvent::ErasureCollected)
            }
            _ => {}
        }
    }

    fn note_additions(&mut self) {
        let history = &self.merging.history;
        let mut events = Vec::new();
        for key in &history.keys {
            let is_counted = |addition: &&Addition| {
                let call = &history.calls[addition.call];
                call.fate == WriteFate::Acknowledged && matches!(call.act, Act::Increment(_))
            };
            for cell in &key.cells {
                let counted = Vec::from_iter(cell.additions.iter().filter(is_counted));
                let ends = |addition: &Addition| (history.calls[addition.call].ended_us, addition.stamped);
                let is_alone = self.history.keys[key.head].replicas.len() == 1;
                let are_together = counted.windows(2).any(|pair| ends(pair[0]) == ends(pair[1]));
                let is_void = counted.iter().any(|addition| addition.is_void);
                events.extend((is_alone && !counted.is_empty()).then_some(MergingEvent::SingleReplica));
                events.extend(are_together.then_some(MergingEvent::AnsweredTogether));
                events.extend(is_void.then_some(MergingEvent::AllCopiesDestroyed));
            }
        }
        events.into_iter().for_each(|event| self.meet(event));
    }

    fn meet(&mut self, event: MergingEvent) {
        self.world.coverage.met.insert(Situation::Merging(event));
    }
}
