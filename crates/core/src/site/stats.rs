//! A node's counters, for metrics.

/// Plain counters, which the server reads when its metrics are scraped.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// Requests begun.
    pub requests: u64,
    /// Reads, writes and forwarded commands of peers, but for repairs and delivered hints.
    pub peer_requests: u64,
    /// Requests turned away because too many were in flight.
    pub busy: u64,
    /// Jobs (batches of commands for a consistent bucket) that this node has answered from its own records as a
    /// follower.
    pub stale_reads: u64,
    /// Jobs over several groups that this node has coordinated.
    pub transactions: u64,
    /// Keys that this node has deleted as a leader, because their ttl had ended.
    pub expired_keys: u64,
    /// Keys that this node has evicted as a leader, because their bucket was above its size limit.
    pub evicted_keys: u64,
    /// Records of change feeds and streams that this node has deleted early as a leader, because the disks were full.
    pub dropped_changes: u64,
    /// Reads given up because their long answers did not fit the memory budget.
    pub over_budget: u64,
    /// Writes of other replicas and repairs that were refused, because too much waited for the store.
    pub merges_refused: u64,
    /// Commits asked of the store.
    pub commits: u64,
    /// Replicas that a read found behind and sent what they lacked.
    pub read_repairs: u64,
    /// Reads that asked other nodes.
    pub remote_reads: u64,
    /// Reads that left out a slow replica.
    pub reads_held_back: u64,
    /// Slow replicas that a read had left out, and then had to ask after all.
    pub slow_replicas_called: u64,
    /// Strict reads that wrote back before they answered.
    pub write_backs: u64,
    /// Puts and updates that got a new timestamp, because they had lost to one that they had not seen.
    pub restamps: u64,
    /// Updates coalesced with another of the same key.
    pub updates_carried: u64,
    /// Commands sent to a replica.
    pub forwards: u64,
    /// Messages that were refused.
    pub refusals: u64,
    /// Messages dropped because their sender's ring differs.
    pub wrong_epoch: u64,
    /// Gossip messages received.
    pub gossip_messages: u64,
    /// Damaged records found, each once until it is repaired.
    pub damaged_records: u64,
    /// Damaged records replaced by what the other replicas hold.
    pub repaired_records: u64,
    /// Damaged records of which this node had the only copy, replaced by what a client wrote: what they held is lost.
    pub lost_records: u64,
    /// Corrupt store files that were discarded, so that their records are rebuilt.
    pub discarded_files: u64,
    /// Bytes read by scrubs.
    pub scrubbed_bytes: u64,
    /// Records verified by scrubs.
    pub scrubbed_records: u64,
    /// Completed scrubs.
    pub scrubs: u64,
    /// Records merged from a rebuild.
    pub rebuilt_records: u64,
    /// Bytes of records that came for moves.
    pub copied_bytes: u64,
    /// Hints stored for replicas that were down.
    pub hints_kept: u64,
    /// Puts that this node coordinated and kept as hints, since no replica of the key could.
    pub hints_stamped: u64,
    /// Hints refused for lack of space.
    pub hints_refused: u64,
    /// Hints examined to find those that can be sent.
    pub hints_looked_at: u64,
    /// Hints dropped because this node's disk was restored from an older copy, or the ring no longer names it for them.
    pub hints_dropped: u64,
    /// Anti-entropy exchanges, completed or aborted.
    pub entropy_exchanges: u64,
    /// Records merged here or at another replica because a comparison found them to differ.
    pub entropy_keys_repaired: u64,
    /// Bytes sent and read by the comparisons that this node began.
    pub entropy_bytes: u64,
    /// Records read to build Merkle trees.
    pub entropy_records_counted: u64,
    /// Records removed because all replicas had agreed to.
    pub collected_records: u64,
    /// Records quarantined because the other replicas had collected what this disk still held.
    pub quarantined_records: u64,
    /// Records whose contexts (version vectors) dropped the entries of writer ids that no node uses any more.
    pub folded_contexts: u64,
    /// How often the old shares of a counter were folded into one.
    pub folded_counters: u64,
    /// Entries dropped from contexts that had grown too long.
    pub context_entries_pruned: u64,
    /// Client puts that left a context above its bound.
    pub contexts_over_limit: u64,
    /// The largest context that a client put left, in entries.
    pub context_entries_max: u64,
}
