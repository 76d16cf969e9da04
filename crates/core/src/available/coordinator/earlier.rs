//! What an update has written in attempts that were outbid. Some of it stands: at homes that had nothing greater, or in other records
//! of the same key. Computed anew on top of that, the update would take its own writes for somebody else's: HSET would find
//! its fields there, APPEND append twice. So it is computed on what it had found in their place.

use std::borrow::Cow;
use std::sync::Arc;

use crate::base::time::Hlc;
use crate::model::causality::{LwwRecord, Record, Stamp};
use crate::model::key::RecordKey;
use crate::model::keyspace::Gathered;

/// See the module.
#[derive(Debug, Default)]
pub struct Earlier {
    /// The first and the last stamp that each attempt signed with. Nothing else is signed by this node meanwhile.
    signed: Vec<(Stamp, Stamp)>,
    /// What the last attempt was computed on.
    found: Gathered,
    /// The records that the last attempt spread.
    pub records: Vec<(RecordKey, Arc<Record>)>,
}

impl Earlier {
    /// An attempt of this node, which read and spread these, was outbid.
    pub fn add(
        &mut self,
        signed: Option<(Stamp, Stamp)>,
        read: &[(RecordKey, Arc<Record>)],
        spread: &[(RecordKey, Arc<Record>)],
    ) {
        let mut found = Gathered::default();
        read.iter().for_each(|(key, record)| found.absorb(key, record));
        self.found = self.taken_back(&found).into_owned();
        self.signed.extend(signed);
        self.records = spread.to_vec();
    }

    /// What was gathered now, with what was there before wherever it shows what this update wrote.
    #[must_use]
    pub fn taken_back<'a>(&self, gathered: &'a Gathered) -> Cow<'a, Gathered> {
        if self.signed.is_empty() {
            return Cow::Borrowed(gathered);
        }
        let mut before = gathered.clone();
        before.head = before.head.map(|head| self.before(&head, self.found.head.as_deref()));
        for (name, field) in &mut before.fields {
            *field = self.before(field, self.found.fields.get(name).map(AsRef::as_ref));
        }
        Cow::Owned(before)
    }

    /// One record, likewise: register by register.
    fn before(&self, shown: &Arc<LwwRecord>, found: Option<&LwwRecord>) -> Arc<LwwRecord> {
        let owns = (
            self.has_signed(shown.stamp),
            self.has_signed(shown.expiry.stamp),
            self.has_cleared(shown.cleared_at),
        );
        if owns == (false, false, false) {
            return Arc::clone(shown);
        }
        let nothing = LwwRecord::default();
        let found = found.unwrap_or(&nothing);
        let mut before = LwwRecord::clone(shown);
        if owns.0 {
            (before.stamp, before.payload) = (found.stamp, found.payload.clone());
        }
        if owns.1 {
            before.expiry = found.expiry;
        }
        if owns.2 {
            before.cleared_at = found.cleared_at;
        }
        Arc::new(before)
    }

    /// By the counter: above a clock that is far ahead a node may sign two records with one reading.
    fn has_signed(&self, stamp: Stamp) -> bool {
        let is_between = |(first, last): &(Stamp, Stamp)| (first.dot..=last.dot).contains(&stamp.dot);
        self.signed.iter().any(is_between)
    }

    fn has_cleared(&self, at: Hlc) -> bool {
        let is_between = |(first, last): &(Stamp, Stamp)| (first.hlc..=last.hlc).contains(&at);
        self.signed.iter().any(is_between)
    }
}
