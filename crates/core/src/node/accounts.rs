//! Runs the [census](crate::site::census) and the [quotas](crate::site::quotas), and shows both to the driver.

use std::collections::BTreeMap;

use bytes::Bytes;
use torc_txn::Database;
use torc_txn::names::PLACES;
use torc_txn::slots::{SLOTS, SlotRange};

use crate::base::id::{BucketId, GroupId, NodeId, PartitionId, Place};
use crate::base::time::Time;
use crate::model::bucket::{Api, Bucket, Mode, StorageClass, Stored, TABLES_BUCKET_ID, Tenant};
use crate::model::key::RecordKey;
use crate::model::storage::StoreReply;
use crate::node::Node;
use crate::protocol::message::Message;
use crate::site::census::CountedRange;
use crate::site::quotas::QuotaView;

/// How often the census looks for ranges to read, in milliseconds.
const FOLLOW_MS: u64 = 1_000;
/// The least time between two reads of a range, in milliseconds: in an available bucket with a size limit, in one
/// without, and in a consistent bucket.
const LIMITED_REST_MS: u64 = 2_000;
const REST_MS: u64 = 60_000;
const CONSISTENT_REST_MS: u64 = 5_000;

#[derive(Debug, Default)]
pub(super) struct Counting {
    /// Buckets without a size limit are counted too.
    is_for_all: bool,
    follow_at: Time,
}

/// What a node has counted of a bucket.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Counted {
    pub stored: Stored,
    /// In how many partitions of an available bucket; 0 for the groups of a consistent one, which only their leaders
    /// count.
    pub partitions: u32,
}

impl Counted {
    /// Both nodes' counts together.
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        Self {
            stored: self.stored.plus(other.stored),
            partitions: self.partitions.saturating_add(other.partitions),
        }
    }

    /// What one copy of the bucket holds, in a ring of so many partitions.
    #[must_use]
    pub fn whole(self, partitions: u32) -> Stored {
        match self.partitions {
            0 => self.stored,
            counted => self.stored.times(f64::from(partitions) / f64::from(counted)),
        }
    }
}

impl Node {
    /// Counts the keys and bytes of all buckets from now on, and not only of those with a size limit.
    pub fn count_all_buckets(&mut self) {
        self.counting.is_for_all = true;
    }

    /// What this node has counted of each bucket, apart from the tables' bucket.
    #[must_use]
    pub fn counted(&self) -> BTreeMap<BucketId, Counted> {
        let sums = self.site.census.sums();
        let is_available = |id: &BucketId| {
            self.site
                .catalog
                .bucket(*id)
                .is_some_and(|it| it.mode == Mode::Available)
        };
        let available = sums.iter().filter(|(id, _)| is_available(id));
        let mut all =
            BTreeMap::from_iter(available.map(|(id, &(stored, partitions))| (*id, Counted { stored, partitions })));
        for (id, database) in self
            .consistent
            .led(&self.site)
            .filter(|(id, _)| *id != TABLES_BUCKET_ID)
        {
            let estimate = || {
                let keys = database.contents()?.keys;
                Some(Stored {
                    keys,
                    ..sums.get(&id)?.0
                })
            };
            if let Some(stored) = database.stored().or_else(estimate) {
                let sum = &mut all.entry(id).or_default().stored;
                *sum = sum.plus(stored);
            }
        }
        all
    }

    /// Takes the size of a table, for its quota. Only a job of the tables' language can tell that.
    pub fn set_table_bytes(&mut self, table: &str, bytes: u64) {
        self.quotas.set_bytes(&Tenant::of_table(table.into()), bytes);
    }

    /// What a consistent bucket would hold if all its groups were like the fullest that this node leads. Each group has
    /// its share of the size limit.
    #[must_use]
    pub fn bytes_by_fullest_group(&self, bucket: BucketId) -> Option<u64> {
        let own = self.consistent.led(&self.site).filter(|(id, _)| *id == bucket);
        let whole = |database: &Database| {
            let slots = database.group_slots().map_or(SLOTS, SlotRange::len);
            Some(database.stored()?.times(f64::from(SLOTS) / f64::from(slots)).bytes)
        };
        own.filter_map(|(_, database)| whole(database)).max()
    }

    /// True if this node leads the group.
    #[must_use]
    pub fn leads(&self, group: GroupId) -> bool {
        self.consistent.leads(group)
    }

    /// The quotas that this node enforces.
    #[must_use]
    pub fn quotas(&self) -> Vec<QuotaView> {
        self.quotas.views()
    }

    /// Takes a sample of the keys that jobs have used in the groups which this node leads.
    pub fn take_sampled_keys(&mut self) -> Vec<(BucketId, Bytes)> {
        self.site.census.take_sampled_keys()
    }

    pub(super) fn accounts_due(&self) -> Time {
        self.site.census.due().min(self.quotas.due())
    }

    pub(super) fn advance_accounts(&mut self) {
        let now = self.site.now;
        if now.time >= self.counting.follow_at {
            self.counting.follow_at = now.time.plus_ms(FOLLOW_MS);
            self.site.census.follow(self.ranges_to_count(), now);
        }
        if now.time >= self.site.census.due()
            && let Some(page) = self.site.census.next_page()
        {
            let token = self.site.ask_store(page);
            self.site.census.on_asked(token);
        }
        if now.time >= self.quotas.due() {
            self.report_quotas();
        }
    }

    pub(super) fn on_census_page(&mut self, reply: StoreReply) {
        let page = match reply {
            StoreReply::Page(page) => Some(page),
            _ => None,
        };
        let cleared_at = |key: &RecordKey| self.local_replica.cleared_at(key);
        self.site.census.on_page(page, cleared_at, self.site.now);
    }

    fn report_quotas(&mut self) {
        let counted = self.counted();
        let held = |bucket| {
            counted
                .get(&bucket)
                .map_or((0, 0), |it| (it.stored.bytes, it.partitions))
        };
        let partitions = self.site.routing.partitions().count();
        let reports = self.quotas.report(held, partitions, self.site.now.time);
        let peers: Vec<NodeId> = self.site.peers.connected().collect();
        if !peers.is_empty() {
            self.site.send(&peers, Message::Quotas(reports));
        }
    }

    fn ranges_to_count(&self) -> BTreeMap<Place, CountedRange> {
        let mut ranges = BTreeMap::new();
        if !self.counting.is_for_all && !self.quotas.are_set() {
            return ranges;
        }
        let partitions = self.site.routing.partitions();
        for place @ (partition, id) in self.site.routing.own_places() {
            let is_counted = |bucket: &Bucket| self.counting.is_for_all || bucket.size.bytes_max > 0;
            let Some(bucket) = self.site.catalog.bucket(id).filter(|bucket| is_counted(bucket)) else {
                continue;
            };
            let next = partitions
                .range(place)
                .end
                .and_then(|end| RecordKey::hash_from(id, &end));
            let range = CountedRange {
                hashes: partitions.first_hash(partition)..=next.map_or(u64::MAX, |hash| hash - 1),
                class: bucket.storage,
                rest_ms: if bucket.size.bytes_max > 0 {
                    LIMITED_REST_MS
                } else {
                    REST_MS
                },
                version: None,
            };
            ranges.insert(place, range);
        }
        for (id, database) in self.consistent.led(&self.site) {
            let has_heads = |bucket: &Bucket| bucket.api == Api::Keys && bucket.groups == 0 && id != TABLES_BUCKET_ID;
            let is_estimated = self.counting.is_for_all
                && self.site.catalog.bucket(id).is_some_and(|bucket| has_heads(bucket))
                && database.stored().is_none();
            if is_estimated && let Some(contents) = database.contents() {
                for (number, first) in (0..).zip(contents.spaces) {
                    let range = CountedRange {
                        hashes: first..=first + (PLACES - 1),
                        class: StorageClass::Disk,
                        rest_ms: CONSISTENT_REST_MS,
                        version: Some(contents.version),
                    };
                    ranges.insert((PartitionId(number), id), range);
                }
            }
        }
        ranges
    }
}
