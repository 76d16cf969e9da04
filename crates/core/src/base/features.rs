//! Feature flags: what a release supports beyond its protocol version, as bits. A cluster turns a bit on once all
//! members have it, and from then on refuses nodes that lack it.

/// Redis databases 2 to 15 have buckets of their own (`cluster/databases.rs`).
pub const DATABASES: u64 = 1;
/// Batches of commands (jobs) for consistent buckets, their log entries and their replies may be longer than a usual
/// frame.
pub(crate) const LARGE_JOBS: u64 = 1 << 1;
/// Cursors of SCAN fit into a double in available buckets too.
pub const SHORT_CURSORS: u64 = 1 << 2;
/// The cluster state can hold users, and nodes answer relayed requests.
pub const ACCESS: u64 = 1 << 3;
/// DynamoDB's tables have a bucket, and nodes run its jobs (`cluster/tables_bucket.rs`).
pub const TABLES: u64 = 1 << 4;

/// A replica runs several `HSET`s of a pipeline as one update (`Update::HashSetEach`).
pub const JOINED_HSETS: u64 = 1 << 5;

/// In consistent buckets, streams may have consumer groups and the fields of hashes may expire.
pub const STREAM_GROUPS: u64 = 1 << 6;

/// Buckets may have a size limit, keyspace notifications can be set, and nodes serve CLIENT TRACKING, KILL and
/// memcached.
pub const KEYSPACE: u64 = 1 << 7;

/// Consistent buckets may have a change feed, and the cluster group keeps backups and restores.
pub const FEED: u64 = 1 << 8;

/// Consistent buckets may be split over several groups (`cluster/splits.rs`), and snapshot transfers compare
/// digests.
pub const SPLITS: u64 = 1 << 9;

/// The split of a Raft group is reassigned if it waits for a node (`cluster/splits.rs`), and the old group keeps a copy
/// of what it gave away, in case the new one loses its majority. Splits are dated, the change feeds of split buckets
/// have checkpoints, and nodes tell one another of lagging links.
pub const SPLIT_RECOVERY: u64 = 1 << 10;

/// Nodes know the messages and records that let background work keep up with clients, such as summaries of ranges,
/// reports of idle Raft groups, and the pacing of bulk requests. Members may name a machine.
pub const UPKEEP: u64 = 1 << 11;

/// In consistent buckets, the tree nodes of collections are stored in the row form, which is searched in place.
/// The separators of sorted sets may lack their members.
pub const ROW_NODES: u64 = 1 << 12;

/// No member goes back to a release before 0.4.0, so each store may raise its format to 8, in which a Raft entry is the
/// only logged copy of its records.
pub const APPLY_MARKERS: u64 = 1 << 13;

/// Replicas take several puts in one message, and acknowledge them in one (`Message::WriteBatch`).
pub const WRITE_BATCHES: u64 = 1 << 14;

/// Replicas answer several point reads in one message (`Message::ReadBatch`).
pub const READ_BATCHES: u64 = 1 << 15;

/// Buckets may merge counters and sets (`Conflict::Merge`), whose records have version 4.
pub const MERGING: u64 = 1 << 16;

/// Consistent buckets may serve etcd's API (`Api::Etcd`), and nodes run its jobs.
pub const ETCD: u64 = 1 << 17;

/// On once no member runs a release before 0.4.0. It guards additions to jobs that came without a bit of their own.
pub const RELEASE_0_4: u64 = SPLIT_RECOVERY;

/// On once the upgrade to 0.5.0 is final (`cluster/upgrade.rs`). Whatever 0.4.0 could not read, on disk or from a peer,
/// waits for this bit.
pub const RELEASE_0_5: u64 = 1 << 18;

/// On once the upgrade to 0.6.0 is final. Whatever 0.5.0 could not read, on disk or from a peer, waits for this bit.
pub const RELEASE_0_6: u64 = 1 << 19;

/// The features of release 0.3.0.
pub const OF_0_3: u64 =
    DATABASES | LARGE_JOBS | SHORT_CURSORS | ACCESS | TABLES | JOINED_HSETS | STREAM_GROUPS | KEYSPACE | FEED | SPLITS;

/// The features of release 0.4.0.
pub const OF_0_4: u64 =
    OF_0_3 | SPLIT_RECOVERY | UPKEEP | ROW_NODES | APPLY_MARKERS | WRITE_BATCHES | READ_BATCHES | MERGING | ETCD;

/// The features of release 0.5.0.
pub const OF_0_5: u64 = OF_0_4 | RELEASE_0_5;

/// The features of the previous release, which a held upgrade keeps in force.
pub const PREVIOUS: u64 = OF_0_5;

/// The features of this release.
pub const ALL: u64 = OF_0_5 | RELEASE_0_6;
