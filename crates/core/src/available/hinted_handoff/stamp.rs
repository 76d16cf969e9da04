//! Writes coordinated by a fallback: a put that no replica can stamp is stamped on top of this node's hint for the key.
//! The result is an ordinary hint: durable before it counts, visible to reads, and merged into the replica on delivery.
//! A *fallback* is a node that takes writes for a replica that is down, and keeps them as hints. To *stamp* a write is
//! to give it its dot or timestamp.

use std::sync::Arc;

use super::{Hints, Keeping, answer, merged, store, weight};
use crate::available::apply;
use crate::available::full_disk;
use crate::base::id::{NodeId, OpId};
use crate::base::mutants::{Mutant, active};
use crate::model::causality::{Dot, Record};
use crate::model::key::RecordKey;
use crate::model::outcome::{Cause, Failure};
use crate::protocol::message::{Attempt, Refusal, WriteResult};
use crate::site::Site;
use crate::site::actor::Lineage;
use crate::site::backlog::{Account, JOB_BYTES};
use crate::site::change::{Changed, PutToStamp, Stamped};
use crate::site::event::Event;

/// When a client may retry a write refused at the hint limit: hints drain once a replica is back.
const RETRY_AFTER_MS: u32 = 1_000;
/// Most keys whose last dot is remembered, so that their next put continues from it. Beyond this all are forgotten, and
/// later puts use new actor ids (the writer named in a dot), each of which adds an entry to its key's context.
pub(super) const STAMPED_MAX: usize = 16_384;

impl Hints {
    /// Stamps for `replica`. What was stamped comes as `Event::Changed`, and `Event::Wrote` when it is durable here.
    pub fn stamp(&mut self, replica: NodeId, attempt: Attempt, key: RecordKey, put: PutToStamp, site: &mut Site) {
        let Attempt {
            op,
            number: attempt,
            epoch,
        } = attempt;
        if !site.routing.is_in_time(epoch, site.routing.place_of(&key)) {
            return site.notify(op, Event::Refused(site.id, attempt, Refusal::WrongEpoch));
        }
        if let Some(result) = reason_not_to_stamp(&put, site) {
            answer(site.id, Some(op), attempt, result, site);
            return;
        }
        let before = merged(self.kept_of(&key).map(|hint| &hint.record));
        let lineage = Lineage::Kept(self.stamped.get(&key).copied());
        let changed = match apply::stamped(&key, put, before.as_ref(), lineage, site) {
            Changed::New { ref record, .. }
            | Changed::Unchanged {
                record: Some(ref record),
                ..
            } if !self.fits_limit(replica, &key, record) || site.backlog.is_full(Account::Stamped) => {
                site.stats.hints_refused += 1;
                let retry_after_ms = RETRY_AFTER_MS;
                Changed::Refused(Failure::refused(Cause::Busy { retry_after_ms }))
            }
            changed => changed,
        };
        if let Changed::New {
            stamped: Stamped::Dot(dot, _),
            ..
        } = &changed
        {
            self.remember(&key, *dot);
        }
        let record = match &changed {
            Changed::New { record, .. } => Some(Arc::clone(record)),
            Changed::Unchanged { record, .. } => record.clone(),
            Changed::Removed | Changed::Refused(_) | Changed::Passed(_) | Changed::NotHere => None,
        };
        site.notify(op, Event::Changed(vec![(key.clone(), changed)]));
        if let Some(record) = record {
            self.keep_stamped(replica, (op, attempt), &key, &record, site);
        }
    }

    fn remember(&mut self, key: &RecordKey, dot: Dot) {
        if self.stamped.len() >= STAMPED_MAX && !self.stamped.contains_key(key) {
            self.stamped.clear();
        }
        self.stamped.insert(key.clone(), dot);
    }

    fn keep_stamped(
        &mut self,
        replica: NodeId,
        (op, attempt): (OpId, u16),
        key: &RecordKey,
        record: &Arc<Record>,
        site: &mut Site,
    ) {
        let Some((record, since)) = self.merge(replica, key, record, site) else {
            // The stored hint for this replica is of the other kind of record (siblings or last-writer-wins), so the
            // two can't be merged.
            answer(site.id, Some(op), attempt, WriteResult::Failed, site);
            return;
        };
        site.stats.hints_stamped += 1;
        let token = store(replica, key.clone(), Arc::clone(&record), since, site);
        let keeping = Keeping {
            _charge: site.backlog.charge(Account::Stamped, JOB_BYTES + weight(key, &record)),
            asker: site.id,
            op: if active(Mutant::FallbackCountsUndurable) {
                None
            } else {
                Some(op)
            },
            attempt,
            replica,
            records: vec![(key.clone(), record)],
            winner: None,
        };
        self.keeping.insert(token, keeping);
        if active(Mutant::FallbackCountsUndurable) {
            answer(site.id, Some(op), attempt, WriteResult::Done { winner: None }, site);
        }
    }

    fn fits_limit(&self, replica: NodeId, key: &RecordKey, record: &Record) -> bool {
        let hint = self.kept.get(&replica).and_then(|of_replica| of_replica.get(key));
        let before = hint.map_or(0, |hint| weight(key, &hint.record));
        (self.bytes + weight(key, record)).saturating_sub(before) as u64 <= self.limits.bytes_max
    }
}

fn reason_not_to_stamp(put: &PutToStamp, site: &Site) -> Option<WriteResult> {
    if site.out_of_service || site.is_unsettled {
        Some(WriteResult::Failed)
    } else if full_disk::refuses_fallback_put(put, site) {
        Some(WriteResult::DiskFull)
    } else {
        None
    }
}
