//! The limits of commands, each with its reason. A *job* is a pipeline or transaction, as the leader runs it; the
//! limits of all jobs are in [`torc_txn::limits`].

pub use torc_txn::scripts::SCRIPTS_KEPT_MAX;

/// Words (name and arguments) of one command, and watched keys of one transaction. Each takes 32 bytes while the
/// command runs.
pub(crate) const WORDS_MAX: usize = 1 << 20;
/// Words of a job that are searched for keys to prefetch. The search can't pause, so it must be short.
pub(crate) const PREFETCH_WORDS_MAX: usize = 4096;
/// Keys of a blocking command. The leader keeps each in memory while it waits, and reads all of them whenever it runs.
pub(crate) const WAITED_KEYS_MAX: usize = 1024;
/// A field of a hash and its value together. An import must carry both in one job.
pub(crate) const FIELD_BYTES_MAX: usize = 15 << 20;
/// Items in the replies of a job, nested ones included. An item of one byte on the wire takes 40 when it is decoded.
pub(crate) const REPLY_ITEMS_MAX: usize = 1 << 21;
/// How deep replies nest. Their codecs are recursive.
pub const REPLY_DEPTH_MAX: usize = 128;

/// A longer member or value gets a record of its own, and is not written again with its neighbours. Part of the format.
pub(crate) const SHORT_TEXT_BYTES_MAX: usize = 128;
/// Entries of a tree's node. Each change writes a node on each level, so small nodes cost fewer bytes and more reads.
/// Part of the format. Unit tests have tiny nodes, so that few elements make a deep tree.
pub(crate) const NODE_ENTRIES_MAX: usize = if cfg!(test) { 4 } else { 64 };
/// A leaf is split when its record is longer than this. Not part of the format: a longer one can be read.
pub(crate) const LEAF_BYTES: usize = 1024;
/// The same below the roots of a sorted set, where a new score rewrites three leaves. Smaller leaves need more parents,
/// and those are rewritten too.
pub(crate) const SORTED_SET_LEAF_BYTES: usize = 640;
/// Nodes that a command keeps loaded for one tree. Each takes up to 30 KB.
pub(crate) const LOADED_NODES_MAX: usize = if cfg!(test) { 16 } else { 1024 };
/// A command that removes nearly all elements copies the rest to a new tree instead, if the rest is at most this large.
pub(crate) const REBUILD_BYTES_MAX: usize = 4 << 20;
/// After the removal of a range with at least one in this many members of a sorted set, the background cleanup scans
/// all members instead of looking up the removed ones.
pub(crate) const MEMBERS_PER_TRIMMED_MAX: u64 = if cfg!(test) { 4 } else { 16 };
/// Expired fields that one command removes from a hash. Each may rewrite three nodes. If more are due, they stay hidden
/// until the expiry sweep reaches them.
pub(crate) const EXPIRED_FIELDS_MAX: usize = 2_000;
/// How long one `TORC.HOLDEXPIRY` suspends expiry. The client renews the hold, so it ends soon after that client dies.
pub(crate) const EXPIRY_HELD_MS_MAX: u64 = 600_000;
/// The name of a consumer group or a consumer. Each pending entry repeats that of its consumer.
pub(crate) const CONSUMER_NAME_BYTES_MAX: usize = 2048;
/// Up to this many members, hashes and sets are listed in the order of insertion, or sets of integers by value. Redis's
/// compact encodings end here too.
pub(crate) const ORDERED_MEMBERS_MAX: u64 = 512;
/// Up to this size, HSCAN and its kin ignore COUNT, as they do in Redis.
pub(crate) const ONE_PAGE_MEMBERS_MAX: u64 = 128;
/// A page of HSCAN and its kin ends here whatever COUNT says, so that every collection can be read.
pub(crate) const MEMBERS_PAGE_BYTES: usize = 4 << 20;
/// The product of the lengths that LCS compares: two strings of 8 KiB. The bucket's other jobs wait meanwhile.
pub(crate) const LCS_CELLS_MAX: usize = 1 << 26;
/// The text of a script or library. It is one record, which each call reads.
pub(crate) const SCRIPT_BYTES_MAX: usize = 4 << 20;
/// The first line of a script or library, if it begins with `#!`. Parsing it can't pause, so it must be short.
pub(crate) const SHEBANG_BYTES_MAX: usize = 1024;
/// The libraries of a bucket together: their texts, and the size of their functions in FUNCTION LIST. Within this limit
/// one job can list or dump them all, or delete them all and write as many.
pub(crate) const LIBRARIES_BYTES_MAX: usize = 8 << 20;
/// The name of a library or function is part of the name of a record.
pub(crate) const FUNCTION_NAME_BYTES_MAX: usize = 256;
/// The work, in estimated microseconds, that a library may do to register its functions: half a second, as in Redis.
pub(crate) const REGISTER_WORK_MAX: usize = 500_000;
