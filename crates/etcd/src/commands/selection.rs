//! Which keys of a range its response has, and in which order: filters, sorting and the limit. The leader filters, and
//! whoever collects the parts sorts them.

use std::cmp::Ordering;

use crate::job::Scan;
use crate::protocol::messages::kv::{KeyValue, RangeRequest, RangeResponse, sort_order, sort_target};
use crate::storage::history::Found;

impl RangeRequest {
    /// The scan of the whole range.
    pub(crate) fn scan(&self) -> Scan {
        Scan {
            request: self.clone(),
            wanted: self.wanted(),
            ..Scan::default()
        }
    }

    /// How many of the first keys that pass the filters decide the response.
    fn wanted(&self) -> u64 {
        match self.limit() {
            _ if self.count_only => 0,
            Some(limit) if self.is_in_key_order() => limit as u64 + u64::from(self.has_filters()),
            // Without an order, etcd sorts only the first keys by the target, and one more.
            Some(limit) if self.sort_order == sort_order::NONE && !self.has_filters() => limit as u64 + 1,
            _ => u64::MAX,
        }
    }

    fn limit(&self) -> Option<usize> {
        usize::try_from(self.limit).ok().filter(|limit| *limit > 0)
    }

    pub(crate) fn is_in_key_order(&self) -> bool {
        self.sort_target == sort_target::KEY && self.sort_order != sort_order::DESCEND
    }

    pub(crate) fn has_filters(&self) -> bool {
        [self.min_mod_revision, self.max_mod_revision] != [0; 2]
            || [self.min_create_revision, self.max_create_revision] != [0; 2]
    }

    pub(crate) fn passes(&self, found: &Found) -> bool {
        let is_within = |revision, min, max| revision >= min && (max == 0 || revision <= max);
        let modified = found.position.revision;
        let created = found.metadata.create_revision;
        is_within(modified, self.min_mod_revision, self.max_mod_revision)
            && is_within(created, self.min_create_revision, self.max_create_revision)
    }

    pub(crate) fn needs_values(&self) -> bool {
        !self.keys_only || self.sort_target == sort_target::VALUE
    }

    fn order(&self, a: &KeyValue, b: &KeyValue) -> Ordering {
        let ascending = match self.sort_target {
            sort_target::VERSION => a.version.cmp(&b.version),
            sort_target::CREATE => a.create_revision.cmp(&b.create_revision),
            sort_target::MOD => a.mod_revision.cmp(&b.mod_revision),
            sort_target::VALUE => a.value.cmp(&b.value),
            _ => a.key.cmp(&b.key),
        };
        match self.sort_order {
            sort_order::DESCEND => ascending.reverse(),
            _ => ascending,
        }
    }

    /// Sorts the keys that were collected so far, and drops those that can't be in the response. One beyond the limit
    /// stays, to tell that there are more. Equal ones stay in the order of their keys.
    pub(crate) fn narrow(&self, kvs: &mut Vec<KeyValue>) {
        if !self.is_in_key_order() {
            kvs.sort_by(|a, b| self.order(a, b));
        }
        kvs.truncate(self.limit().map_or(usize::MAX, |limit| limit.saturating_add(1)));
    }

    /// True if [`Self::narrow`] would drop at least half of so many keys.
    pub(crate) fn is_worth_narrowing(&self, keys: usize) -> bool {
        self.limit().is_some_and(|limit| keys / 2 > limit)
    }

    /// The response, without its header, from all keys that the scans have brought and not yet sent.
    pub(crate) fn response(&self, mut kvs: Vec<KeyValue>, count: u64) -> RangeResponse {
        self.narrow(&mut kvs);
        let limit = self.limit().unwrap_or(usize::MAX);
        let passed = if self.has_filters() { kvs.len() as u64 } else { count };
        kvs.truncate(limit);
        if self.keys_only {
            kvs.iter_mut().for_each(|kv| kv.value.clear());
        }
        RangeResponse {
            header: None,
            kvs,
            more: !self.count_only && passed > limit as u64,
            count: count as i64,
        }
    }
}
