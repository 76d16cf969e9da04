//! A read that does without corrupt records, so that a backup can save all others.

use crate::available::coordinator::read_round::ReadRound;
use crate::model::key::RecordKey;
use crate::model::quorum::Tally;
use crate::site::Site;

impl ReadRound {
    /// Lets the answers with corrupt records count, once every replica has answered: no better copy is left to wait for
    /// then. False while an answer is outstanding.
    pub(super) fn count_damaged_answers(&mut self, site: &Site) -> bool {
        if self.tally.waiting().next().is_some() {
            return false;
        }
        let complete = self.answers.iter().filter(|(_, answer)| !answer.rebuilding);
        if complete.clone().count() >= site.routing.living(&self.replicas) {
            self.tally = Tally::of_read(&self.replicas, self.r, site.routing.own_dc());
            complete.for_each(|(node, _)| self.tally.count(*node));
        }
        true
    }

    /// The records that some replica could not read.
    pub(crate) fn damaged(&self) -> impl Iterator<Item = &RecordKey> {
        self.answers.iter().flat_map(|(_, answer)| &answer.damaged)
    }

    /// The corrupt records of which no replica has a good copy.
    pub(crate) fn lost_records<'a>(&'a self, site: &'a Site) -> impl Iterator<Item = &'a RecordKey> {
        self.damaged().filter(|key| self.is_lost(key, site))
    }
}
