//! Retries of an update that was superseded (a replica held a greater timestamp). Part of an earlier attempt may
//! survive, at replicas that had nothing greater or in other records of the key. Recomputed on top of that, the update
//! would take its own writes for another client's: HSET would find its fields present, APPEND would append twice. So
//! its own writes are replaced by what it had read before them.

use std::borrow::Cow;
use std::sync::Arc;

use crate::base::time::Hlc;
use crate::model::causality::{LwwRecord, Record, Timestamp};
use crate::model::key::RecordKey;
use crate::model::keyspace::Gathered;

/// What the earlier attempts of one update have read and written.
#[derive(Debug, Default)]
pub(crate) struct Earlier {
    /// The first and the last timestamp that each attempt wrote with. This node issues none between them to other
    /// writes.
    stamped: Vec<(Timestamp, Timestamp)>,
    /// What the last attempt was computed on.
    found: Gathered,
    /// The records that the last attempt replicated.
    pub records: Vec<(RecordKey, Arc<Record>)>,
}

impl Earlier {
    /// Records a superseded attempt of this node, with what it read and replicated.
    pub(crate) fn add(
        &mut self,
        stamped: Option<(Timestamp, Timestamp)>,
        read: &[(RecordKey, Arc<Record>)],
        replication: &[(RecordKey, Arc<Record>)],
    ) {
        let mut found = Gathered::default();
        read.iter().for_each(|(key, record)| found.absorb(key, record));
        self.found = self.taken_back(&found).into_owned();
        self.stamped.extend(stamped);
        self.records = replication.to_vec();
    }

    /// `gathered`, with this update's own writes replaced by what was there before them.
    #[must_use]
    pub(crate) fn taken_back<'a>(&self, gathered: &'a Gathered) -> Cow<'a, Gathered> {
        if self.stamped.is_empty() {
            return Cow::Borrowed(gathered);
        }
        let mut before = gathered.clone();
        before.head = before.head.map(|head| self.before(&head, self.found.head.as_deref()));
        for (name, field) in &mut before.fields {
            *field = self.before(field, self.found.fields.get(name).map(AsRef::as_ref));
        }
        Cow::Owned(before)
    }

    /// Undoes this update's writes in one record. Value, expiry and `cleared_at` (the time of deletion) are each
    /// restored from `found` if this update wrote them, and with the value the shares that it erased.
    fn before(&self, shown: &Arc<LwwRecord>, found: Option<&LwwRecord>) -> Arc<LwwRecord> {
        let owns = (
            self.has_stamped(shown.timestamp),
            self.has_stamped(shown.expiry.timestamp),
            self.has_cleared(shown.cleared_at),
        );
        if owns == (false, false, false) {
            return Arc::clone(shown);
        }
        let nothing = LwwRecord::default();
        let found = found.unwrap_or(&nothing);
        let mut before = LwwRecord::clone(shown);
        if owns.0 {
            before.timestamp = found.timestamp;
            before.payload = found.payload.clone();
            before.shares.merge(&found.shares);
            before.observed.clone_from(&found.observed);
        }
        if owns.1 {
            before.expiry = found.expiry;
        }
        if owns.2 {
            before.cleared_at = found.cleared_at;
        }
        Arc::new(before)
    }

    /// True if an earlier attempt issued this timestamp. Compares its counter, not its clock: when writing above a
    /// clock that is far ahead, a node may give two records the same reading.
    fn has_stamped(&self, timestamp: Timestamp) -> bool {
        let is_between = |(first, last): &(Timestamp, Timestamp)| (first.dot..=last.dot).contains(&timestamp.dot);
        self.stamped.iter().any(is_between)
    }

    fn has_cleared(&self, at: Hlc) -> bool {
        let is_between = |(first, last): &(Timestamp, Timestamp)| (first.hlc..=last.hlc).contains(&at);
        self.stamped.iter().any(is_between)
    }
}
