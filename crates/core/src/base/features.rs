//! Feature flags: what a release supports beyond its protocol version, as bits. A cluster turns a bit on once all
//! members have it, and from then on refuses nodes that lack it.
//!
//! Only the newest bit decides what a node sends or writes. The older ones are stored data: a start replays the cluster
//! group's log, whose commands must be accepted or refused as they were then. So they come on only through that log,
//! and only `cluster` tests them.

/// Redis databases 2 to 15 have buckets of their own.
pub(crate) const DATABASES: u64 = 1;
/// The cluster state can hold users.
pub(crate) const ACCESS: u64 = 1 << 3;
/// DynamoDB's tables have a bucket.
pub(crate) const TABLES: u64 = 1 << 4;
/// Buckets may have a size limit, and keyspace notifications can be set.
pub(crate) const KEYSPACE: u64 = 1 << 7;
/// The cluster group keeps backups and restores.
pub(crate) const FEED: u64 = 1 << 8;
/// Consistent buckets may be split over several groups.
pub(crate) const SPLITS: u64 = 1 << 9;
/// Split buckets may have a size limit and an order by key, and a founding counts earlier rescues.
pub(crate) const SPLIT_RECOVERY: u64 = 1 << 10;
/// Buckets may merge counters and sets.
pub(crate) const MERGING: u64 = 1 << 16;
/// Consistent buckets may serve etcd's API.
pub(crate) const ETCD: u64 = 1 << 17;
/// The upgrade to 0.5.0 is final.
pub(crate) const RELEASE_0_5: u64 = 1 << 18;

/// On once the upgrade to 0.6.0 is final. Whatever 0.5.0 could not read, on disk or from a peer, waits for this bit.
pub const RELEASE_0_6: u64 = 1 << 19;

/// The features of release 0.3.0: all bits up to its last one.
pub(crate) const OF_0_3: u64 = 2 * SPLITS - 1;
pub(crate) const OF_0_4: u64 = 2 * ETCD - 1;
pub const OF_0_5: u64 = 2 * RELEASE_0_5 - 1;

/// The features of the previous release, which a held upgrade keeps in force.
pub const PREVIOUS: u64 = OF_0_5;

/// The features of this release.
pub const ALL: u64 = OF_0_5 | RELEASE_0_6;
