//! Limits: every bound of the system, with its reason. A request that hits one is told its name and value.
//!
//! A *hint* is a write that a *fallback* node keeps for an unreachable replica. *Siblings* are concurrent versions of a
//! key, and its *context* is its version vector. To *stamp* a write is to give it its version. A *session token* is
//! issued by a node and carried by writes to it, to show that they are recent. A *call* asks a consistent bucket to run
//! a *job*, a batch of commands. A *split* bucket is a consistent one with several Raft groups.

/// Bytes of hints that a node keeps for unreachable replicas; beyond this it refuses to act as a fallback.
pub const HINTS_BYTES_MAX: usize = 64 << 20;
/// How long a hint waits for an unreachable replica, in milliseconds: three hours. After that it is dropped as soon as
/// w other replicas hold the record, because anti-entropy then costs less than keeping it.
pub(crate) const HINT_AGE_MS_MAX: u64 = 3 * 60 * 60 * 1_000;

/// Default for the bytes of other nodes' writes that may wait for the store: what a fast disk takes in eight syncs. The
/// bounds of other unfinished work are derived from it.
pub const BACKLOG_BYTES_MAX: usize = 32 << 20;

/// Longest partition key, in bytes: long enough for URLs, short enough for an index block.
pub const PARTITION_KEY_BYTES_MAX: usize = 2_048;
/// Longest sort key, in bytes.
pub const SORT_KEY_BYTES_MAX: usize = 1_024;
/// Default for a bucket's longest value, in bytes. Torc is tuned for values under 10 KB.
pub const VALUE_BYTES_MAX: u32 = 1 << 20;
/// The most that a bucket may allow, in bytes: a frame between nodes has to hold the value and its siblings' names.
pub const VALUE_BYTES_MAX_MAX: u32 = 8 << 20;
/// The most siblings that a bucket may allow: every read and write of the key handles all of them.
pub const SIBLINGS_MAX_MAX: u32 = 10_000;
/// Most buckets of a cluster: a node keeps a state for each partition of each, and a move copies them one by one.
pub const BUCKETS_MAX: usize = 256;
/// Most tables that have a quota.
pub const TABLE_QUOTAS_MAX: usize = 1_000;
/// How many databases a Redis client can `SELECT`: as many as Redis has by default.
pub const DATABASES_MAX: u8 = 16;
/// Most placements of a cluster: each lists all partitions in the cluster's state, and has Merkle trees of its own.
pub(crate) const PLACEMENTS_MAX: usize = 32;
/// Highest capacity of a member: enough to give it in gigabytes.
pub const CAPACITY_MAX: u32 = 1_000_000;
/// Longest content type, in bytes.
pub const CONTENT_TYPE_BYTES_MAX: usize = 256;
/// A client put that would leave more siblings than this is refused.
pub(crate) const SIBLINGS_MAX: u32 = 100;
/// Bytes that the siblings of a key may have together, or two of the bucket's longest values. Replicas that stamp at
/// the same time each allow this much, and what they merge must still fit into a frame.
pub const SIBLINGS_BYTES_MAX: u64 = 8 << 20;
/// Context entries past which a key is reported and, on client puts only, pruned.
pub const CONTEXT_ENTRIES_MAX: usize = 50;
/// Entries that a pruned context may have beside those of live siblings, if these alone are near the limit.
pub(crate) const CONTEXT_ENTRIES_SPARE: usize = 10;
/// A context with more entries than this records when each last advanced. This is a fifth of the size at which pruning
/// needs those times, and far above what a key has whose nodes seldom crash.
pub(crate) const CONTEXT_ENTRIES_TIMED_FROM: usize = 10;
/// With more entries than this a context is *folded*: the entries of writers that have ended are removed, which takes
/// the agreement of all replicas.
pub(crate) const CONTEXT_ENTRIES_FOLDED_FROM: usize = 10;
/// Longest context token, in characters.
pub const CONTEXT_TOKEN_CHARS_MAX: usize = 4_096;
/// Client requests that a record remembers in full, besides those whose writes are still current: about 60 bytes each.
pub(crate) const REQUEST_RECORDS_MAX: usize = 16;
/// Older requests, of which a record remembers only that they were overwritten: about 10 bytes each.
pub(crate) const REPLACED_REQUESTS_MAX: usize = 128;
/// How long a repeated client request id answers the first result, in milliseconds.
pub(crate) const REQUEST_RECORD_AGE_MS_MAX: u64 = 10 * 60 * 1_000;
/// Deadline of a request that names none, in milliseconds.
pub(crate) const TIMEOUT_MS_DEFAULT: u32 = 5_000;
/// Deadline of a Redis command, in milliseconds. redis-py and go-redis give up after 5 s and send the command again, so
/// they must hear before then that it may have run. It lies above `JOB_MS_MAX`, so that a script that is stopped gets
/// its own error.
pub const TIMEOUT_MS_REDIS: u32 = 4_400;
/// Longest deadline a request may ask for: one session-token rotation, so that no write outlives the token that it
/// carries.
pub const TIMEOUT_MS_MAX: u32 = 60_000;
/// Longest time to live, in seconds: ten years.
pub const TTL_SECONDS_MAX: u64 = 315_360_000;
/// Most items of one page of a listing.
pub const PAGE_ITEMS_MAX: u32 = 1_000;
/// Items of a page when the client names no limit.
pub const PAGE_ITEMS_DEFAULT: u32 = 100;
/// Most payload bytes of one page.
pub const PAGE_BYTES_MAX: usize = 1 << 20;
/// A cursor of SCAN leaves out this many low bits of a key's hash. Keys that differ only in those are on one page.
pub const CURSOR_DROPPED_BITS: u32 = 24;
/// Most operations of one batch.
pub const BATCH_ITEMS_MAX: usize = 1_000;
/// Most bytes of one batch request.
pub const BATCH_BYTES_MAX: usize = 8 << 20;
/// Most bytes of one imported record: it fits comfortably into one frame between nodes.
pub const IMPORT_BYTES_MAX: usize = 24 << 20;
/// Most records that a step of a client's command reads or writes: some milliseconds' work at each of their replicas.
/// What is larger runs step by step, and others have their turn between the steps.
pub const STEP_RECORDS_MAX: u32 = 512;
/// The most updates in a chain.
pub const CHAIN_STEPS_MAX: usize = 32;
/// The most bytes of values and fields that a chain brings.
pub(crate) const CHAIN_BYTES_MAX: usize = 16 << 10;
/// The most bytes of a program's code, and of its reply.
pub const PROGRAM_BYTES_MAX: usize = 8 << 20;
/// The programs of one commit may work for about so many microseconds. They can't pause.
pub(crate) const PROGRAM_WORK_US_MAX: usize = 20_000;
/// Most records of a range that a replica summarizes for a listing or a count: a full page, in about a millisecond.
pub const SUMMARY_RECORDS_MAX: u32 = 1_024;
/// Most stored bytes of the fields that one step of a client's command names. A link takes an answer of this length
/// beside other messages.
pub(crate) const FIELDS_BYTES_MAX: usize = 4 << 20;
/// Most bytes of a replica's reply to a read that has reserved no memory budget: as many as a client's connection may
/// always hold.
pub const SHORT_ANSWER_BYTES_MAX: usize = 16 << 10;
/// Bytes of a typical record, for estimating the size of replies to reads of many.
pub(crate) const RECORD_BYTES_EXPECTED: usize = 256;
/// How long a read waits for memory budget for long replies, in milliseconds: as long as a request waits for admission.
pub(crate) const BUDGET_WAIT_MS_MAX: u64 = 500;
/// How often a waiting read checks whether some memory budget has been released, in milliseconds.
pub(crate) const BUDGET_WAIT_MS: u64 = 20;
/// Most payload bytes of the reply to one command that returns a whole key or bucket (HGETALL, KEYS).
pub const GATHER_BYTES_MAX: usize = 64 << 20;
/// A node whose clock is further than this off the median of its peers stamps no writes, in milliseconds.
pub(crate) const CLOCK_SKEW_MS_MAX: u64 = 10_000;
/// A clock reading further ahead than this is merged but does not advance the local clock, in milliseconds.
pub const CLOCK_AHEAD_MS_MAX: u64 = 60_000;
/// How often one put may be stamped again above a winning timestamp that it had not seen. Beyond this, others write
/// faster than it can overtake them.
pub(crate) const RESTAMPS_MAX: u16 = 8;
/// Delay before retrying a replica whose ring is older or newer than the coordinator's, in milliseconds.
pub(crate) const RING_WAIT_MS: u64 = 20;
/// Operations in flight that one node coordinates; one more is answered `busy`.
pub const OPERATIONS_MAX: usize = 65_536;
/// Like [`OPERATIONS_MAX`], but counting the parts of batches: as many as ids can tell apart. One part more is answered
/// `busy`.
pub(crate) const PARTS_MAX: usize = 1 << 24;
/// Default for the client requests that a node runs at a time: enough to fill every sync of a fast disk, few enough
/// that each is answered in time. Further ones wait for admission.
pub const RUNNING_MAX_DEFAULT: usize = 4_096;
/// Default for the longest wait for admission, in milliseconds: a tenth of the default deadline, so that a rejected
/// client can still try another node.
pub const WAITING_MS_MAX_DEFAULT: u64 = 500;
/// A queue that has not been empty for this long is a standing queue rather than a burst, in milliseconds.
pub(crate) const STANDING_QUEUE_MS: u64 = 2_000;
/// The longest wait in a standing queue, in milliseconds: throughput stays the same, and latency falls.
pub(crate) const WAITING_MS_STANDING: u64 = 100;
/// Client requests that may wait for admission. Their bytes are bounded by the shell.
pub(crate) const WAITING_MAX: usize = 16_384;
/// Initial limit of reads in flight to one peer. The limit then adapts to the peer's latency.
pub(crate) const PEER_READS_START: f64 = 256.0;
/// The lowest limit of reads in flight to one peer.
pub(crate) const PEER_READS_MIN: f64 = 8.0;
/// The highest limit of reads in flight to one peer.
pub(crate) const PEER_READS_MAX: f64 = 16_384.0;
/// A peer that answers none of several reads for this long is stalled, in milliseconds: long for a network, short for a
/// person.
pub(crate) const PEER_STALL_MS: u64 = 250;
/// A read that still has too few replies after this long also asks the replicas that it held back, in milliseconds. It
/// equals the stall time, so that replicas which are merely busy don't make every read ask a stalled one.
pub const HOLD_BACK_MS_MAX: u64 = 250;

/// A pass of the scrub begins this long after the one before began, in milliseconds.
pub const SCRUB_PERIOD_MS: u64 = 24 * 60 * 60 * 1_000;
/// Most gaps in the sequence numbers of a peer's forwarded commands that a node tracks, in one rotation of session
/// tokens. Each gap is a message that was lost or is late. With more the lowest is closed, and its commands are not run
/// any more.
pub(crate) const FORWARD_GAPS_MAX: usize = 1 << 14;
/// How often a receiver rotates the session token that writes must carry, in milliseconds. A write older than two
/// rotations can't resurrect what tombstone GC has collected since.
pub(crate) const SESSION_ROTATION_MS: u64 = 60_000;
/// Largest frame between nodes, in bytes: a batch of whole records fits.
pub const FRAME_BYTES_MAX: usize = 32 << 20;
/// Largest frame for consistent buckets, in bytes: the largest job, entry or reply fits.
pub(crate) const GROUP_FRAME_BYTES_MAX: usize = 128 << 20;
/// Records of a page that one replica pulls from another: the node's thread merges so many in about a millisecond.
pub(crate) const PULL_RECORDS_MAX: u32 = 250;
/// Payload bytes of a page that one replica pulls from another.
pub const PULL_BYTES_MAX: usize = 1 << 20;
/// Pages that a node has asked for and that are not durable yet: enough to keep network and disk busy.
pub(crate) const PULLS_MAX: usize = 8;
/// Like [`PULLS_MAX`], during a rebuild. The node counts for no read quorum meanwhile, and even an empty partition
/// takes a round trip.
pub(crate) const PULLS_MAX_REBUILDING: usize = 16;
/// Pages that a node reads for other nodes at a time. One more is refused, and asked for again.
pub(crate) const PULLS_GIVEN_MAX: usize = 32;
/// Fewest partitions of a ring.
pub const PARTITIONS_MIN: u32 = 1;
/// Most partitions of a ring: the partition is two bytes of the key on disk.
pub const PARTITIONS_MAX: u32 = 16_384;
/// Default number of partitions.
pub const PARTITIONS_DEFAULT: u32 = 256;
/// Highest replication factor.
pub const REPLICAS_MAX: u8 = 9;
/// A counter with so many shares takes no increment until they are folded. It gains one when its coordinator crashes,
/// and can't be folded only while a node is away.
pub const SHARES_MAX: usize = 1_000;
/// Bytes of entries in one message of a Raft leader, unless a single entry has more: few enough that the next heartbeat
/// is not late.
pub const RAFT_APPEND_BYTES_MAX: u64 = 1 << 20;
/// Bytes of entries in flight to one member of a Raft group: what a fast disk takes in a few syncs.
pub(crate) const RAFT_IN_FLIGHT_BYTES_MAX: u64 = 8 << 20;
/// Bytes of entries that a Raft leader has proposed and that are not committed; with more it is busy. One entry may
/// reach beyond.
pub(crate) const RAFT_UNCOMMITTED_BYTES_MAX: u64 = 32 << 20;
/// Most voters of a Raft group: nine replicas, and as many successors that join before these leave.
pub(crate) const RAFT_VOTERS_MAX: usize = 18;
/// Bytes of entries that the consistent buckets of a node keep in memory for lagging members. One that lags further
/// needs a snapshot transfer. As much again may wait for the disk, and as much again as jobs.
pub(crate) const GROUP_LOG_BYTES_MAX: u64 = 64 << 20;
/// [`GROUP_LOG_BYTES_MAX`] is lowered to `memory_max` divided by this, if that is less.
pub(crate) const GROUP_MEMORY_PARTS: u64 = 4;
/// The bytes of old Raft entries that stay on disk are the limit in memory divided by this. That is a small share of a
/// segment of the store, which rewrites these entries with each segment.
pub(crate) const GROUP_LOG_DISK_PARTS: u64 = 16;
/// Calls of one node to one consistent bucket that have no answer yet; one more is answered `busy`.
pub(crate) const CALLS_MAX: usize = 16_384;
/// Like [`CALLS_MAX`], for blocking calls, such as BLPOP.
pub(crate) const WAITERS_MAX: usize = 65_536;
/// The longest that a job may run by default, in milliseconds. All other jobs of its bucket wait meanwhile, and still
/// meet the default deadline.
pub(crate) const JOB_MS_MAX: u64 = 4_000;
/// The values of a bucket's `script_seconds_max`, the default first. A script's deadline stays below `TIMEOUT_MS_MAX`.
pub const SCRIPT_SECONDS: std::ops::RangeInclusive<u32> = (JOB_MS_MAX / 1_000) as u32..=55;
/// The most groups of all split buckets together. Each costs heartbeats, and a place in the cluster state.
pub const GROUPS_MAX: u16 = 4_096;
/// By default a consistent bucket's group is split above this size, so that moving one takes minutes.
pub const GROUP_BYTES_MAX: u64 = 4 << 30;
/// Most members of a cluster: its state still fits one message, and a plan for all of them takes seconds.
pub const CLUSTER_MEMBERS_MAX: usize = 4_096;
/// Longest name or address of a member, data centre, rack or machine, in bytes: the longest host name there can be.
pub const MEMBER_TEXT_BYTES_MAX: usize = 253;

/// How long all replicas must have held a record before tombstone GC may collect it, in milliseconds. An operation that
/// has read something older ends within its deadline, and by now what it sent carries a session token that is two
/// rotations old. Some seconds are added for clock drift.
pub const GC_GRACE_MS: u64 = TIMEOUT_MS_MAX as u64 + 2 * SESSION_ROTATION_MS + 5_000;

/// A follower answers stale reads only if it has what a leader called committed at most this long ago, in milliseconds.
/// That outlasts an election, so stale reads go on while a dead leader is replaced.
pub const STALE_MS_MAX: u64 = 3_000;
