//! Accounts: what this node's clients ask of each bucket and table.

use std::collections::BTreeMap;
use std::sync::Arc;

use torc_core::base::id::BucketId;
use torc_core::base::time::Time;
use torc_core::model::bucket::{Catalog, Stored, Tenant};

use crate::shell::measures::recent::Recent;

/// The most tables with an account. The requests of further ones count only for the tables' bucket.
const TABLES_MAX: usize = 1_000;
/// A table's account is closed after so many seconds without a request, since the table may be gone.
const TABLE_IDLE_SECONDS_MAX: u32 = 600;

#[derive(Clone, Copy, Debug, Default)]
pub struct Account {
    pub requests: u64,
    pub errors: u64,
    /// From each request's arrival to its answer, in microseconds.
    pub time_us: u64,
    pub bytes_in_flight: u64,
    /// The first three fields at the last [`Accounts::pass_second`].
    passed: [u64; 3],
    idle_seconds: u32,
}

#[derive(Debug, Default)]
pub struct Accounts {
    /// Sorted by id. Most requests are for the same bucket as the last, which is at `last`.
    buckets: Vec<(BucketId, Account)>,
    last: usize,
    tables: BTreeMap<Arc<str>, Account>,
    /// The requests, errors and microseconds.
    pub recent: Recent<Tenant, 3>,
    /// The sizes of tables, by name. Only the node that leads the tables' first group has them.
    pub table_sizes: BTreeMap<Arc<str>, Stored>,
}

impl Accounts {
    #[inline]
    pub fn of_bucket(&mut self, bucket: BucketId) -> &mut Account {
        if self.buckets.get(self.last).is_none_or(|(id, _)| *id != bucket) {
            self.last = self.buckets.partition_point(|(id, _)| *id < bucket);
            if self.buckets.get(self.last).is_none_or(|(id, _)| *id != bucket) {
                self.buckets.insert(self.last, (bucket, Account::default()));
            }
        }
        &mut self.buckets[self.last].1
    }

    /// `None` if too many others have one.
    pub fn of_table(&mut self, name: &Arc<str>) -> Option<&mut Account> {
        if self.tables.len() >= TABLES_MAX {
            return self.tables.get_mut(name);
        }
        Some(self.tables.entry(Arc::clone(name)).or_default())
    }

    pub fn all(&self) -> impl Iterator<Item = (Tenant, &Account)> {
        let buckets = self
            .buckets
            .iter()
            .map(|(id, account)| (Tenant::of_bucket(*id), account));
        buckets.chain((self.tables.iter()).map(|(name, account)| (Tenant::of_table(Arc::clone(name)), account)))
    }

    /// Brings the rates up to date, and closes the accounts of what is gone.
    pub fn pass_second(&mut self, catalog: &Catalog, now: Time) {
        let buckets = (self.buckets.iter_mut()).map(|(id, account)| (Tenant::of_bucket(*id), account));
        let tables = (self.tables.iter_mut()).map(|(name, account)| (Tenant::of_table(Arc::clone(name)), account));
        for (tenant, account) in buckets.chain(tables) {
            let totals = [account.requests, account.errors, account.time_us];
            let passed = std::mem::replace(&mut account.passed, totals);
            account.idle_seconds += 1;
            if totals != passed || account.bytes_in_flight > 0 {
                account.idle_seconds = 0;
                self.recent
                    .add(tenant, std::array::from_fn(|at| totals[at] - passed[at]), now);
            }
        }
        self.buckets.retain(|(id, _)| catalog.bucket(*id).is_some());
        self.tables
            .retain(|_, account| account.idle_seconds < TABLE_IDLE_SECONDS_MAX);
    }
}
