//! Reads from the store what the running job finds in no record table. What is damaged or lost there fails the job, and
//! never reads as absent.

use torc_txn::{Direction, Error, Given, Range};

use crate::base::id::Token;
use crate::base::limits::PULL_BYTES_MAX;
use crate::base::mutants::{Mutant, active};
use crate::consistent::leader::service::{Service, State};
use crate::consistent::raft_log::RaftLog;
use crate::consistent::{lost_ranges, records};
use crate::model::key::RecordKey;
use crate::model::outline::Depth;
use crate::model::storage::{CachedRecords, PageSize, ScanPage, StoreError, StoreOp, StoreReply};
use crate::site::Site;

impl Service {
    /// Reads a record that the table lacks. It has no commit under way, so the store's copy is current.
    pub(super) fn get(&self, name: &[u8], storage: Option<&mut (dyn CachedRecords + '_)>, site: &mut Site) -> State {
        let key = records::key_of(self.bucket, name);
        let depth = records::wanted_depth(&self.database);
        let at_hand = storage.and_then(|storage| match depth {
            Depth::Whole => storage.take(&key),
            Depth::Outline => storage.take_outline(&key),
        });
        match at_hand.filter(|record| record.is_some() || !lost_ranges::cover(&key, site)) {
            Some(record) => State::Ready(Given::Record(record.as_deref().map(records::value_of))),
            None => State::Getting(records::get_to(depth, key.clone(), site), key),
        }
    }

    pub(super) fn scan(&mut self, range: Range, site: &mut Site) -> State {
        self.steps_left = self.steps_left.saturating_sub(range.records_max as usize);
        State::Scanning(records::scan_names(self.bucket, &range, &self.database, site), range)
    }

    /// True if the job that runs waits for this answer of the store.
    pub(crate) fn awaits(&self, token: Token) -> bool {
        self.running.as_ref().is_some_and(|running| match running.state {
            State::Getting(asked, _) | State::Scanning(asked, _) | State::ScanningIntact(asked, _) => asked == token,
            State::Ready(_) | State::Writing(..) => false,
        })
    }

    /// The store has answered the job that runs.
    pub(crate) fn on_stored(&mut self, reply: StoreReply, raft_log: &RaftLog, site: &mut Site) {
        let Some(running) = &mut self.running else { return };
        let given = match std::mem::replace(&mut running.state, State::Ready(Given::Nothing)) {
            State::Getting(_, key) => self.on_record(key, reply, site),
            State::Scanning(_, range) => {
                if reply == StoreReply::Failed(StoreError::Damaged)
                    && !raft_log.has_others()
                    && let Some(token) = self.scan_past_kept_block(&range, site)
                {
                    return self.set_state(State::ScanningIntact(token, range));
                }
                records::checked_page_in(reply, site).and_then(|page| self.on_page(page, &range, site))
            }
            State::ScanningIntact(_, range) => {
                records::checked_page_in(reply, site).and_then(|page| self.on_page(page, &range, site))
            }
            State::Ready(_) | State::Writing(..) => None,
        };
        match given {
            Some(given) => self.set_state(State::Ready(given)),
            // If the record is damaged and other members have it, this leader's term ends while the error waits for
            // its round.
            None => {
                if let Some(running) = &mut self.running {
                    running.needs_no_round &= active(Mutant::ConfirmedReadShowsDamage);
                }
                self.database.abort(Error::Unreadable);
            }
        }
    }

    pub(super) fn set_state(&mut self, state: State) {
        if let Some(running) = &mut self.running {
            running.state = state;
        }
    }

    fn on_record(&mut self, key: RecordKey, reply: StoreReply, site: &mut Site) -> Option<Given> {
        let is_unknown =
            || lost_ranges::cover(&key, site) && torc_txn::names::is_irreplaceable(&records::name_of(&key));
        match reply {
            StoreReply::Record(None) if is_unknown() => self.database.pass_gap().then_some(Given::Record(None)),
            StoreReply::Record(record) => {
                self.running.as_mut()?.loaded = Some(key);
                Some(Given::Record(record.as_deref().map(records::value_of)))
            }
            StoreReply::Failed(StoreError::Damaged) => {
                site.record_damage(&key);
                self.database.record_corrupt(records::name_of(&key));
                None
            }
            _ => active(Mutant::UnreadIsNil).then_some(Given::Record(None)),
        }
    }

    /// Repeats a failed scan past the corrupt blocks, if a kept one explains the failure and the job allows for gaps.
    fn scan_past_kept_block(&mut self, range: &Range, site: &mut Site) -> Option<Token> {
        let stored = records::range_of(self.bucket, records::bounds_of(self.bucket, range));
        let is_explained = range.direction == Direction::Forwards && site.losses.has_kept_block_in(&stored);
        let size = PageSize {
            records_max: range.records_max,
            bytes_max: PULL_BYTES_MAX,
        };
        (is_explained && self.database.pass_gap()).then(|| site.ask_store(StoreOp::ScanIntact(Box::new(stored), size)))
    }

    fn on_page(&mut self, mut page: ScanPage, range: &Range, site: &Site) -> Option<Given> {
        // The expiry sweep passes all losses. It sees lost records as empty, so that it can delete them.
        let is_sweep = self.running.as_ref()?.queued.is_none();
        if !page.damaged.iter().all(|key| site.damage.is_lost(key)) {
            return None;
        }
        if !is_sweep && !page.damaged.is_empty() {
            let lost = std::mem::take(&mut page.damaged);
            self.database
                .pass_lost(lost.iter().map(records::name_of))
                .then_some(())?;
        }
        if !is_sweep && self.meets_lost_range(&page, range, site) {
            (self.database.pass_gap() || !torc_txn::names::is_irreplaceable(&range.end)).then_some(())?;
        }
        let page = records::named(&page, range.direction);
        Some(Given::Page(self.database.table().over(page, range)))
    }

    fn meets_lost_range(&self, page: &ScanPage, range: &Range, site: &Site) -> bool {
        if !lost_ranges::exist(self.bucket, site) {
            return false;
        }
        let (start, end) = records::bounds_of(self.bucket, range);
        let read = match (page.next.clone(), range.direction) {
            (Some(next), Direction::Forwards) => (start, next),
            (Some(next), Direction::Backwards) => (next, end),
            (None, _) => (start, end),
        };
        !lost_ranges::overlapping(self.bucket, read, site).is_empty()
    }
}
