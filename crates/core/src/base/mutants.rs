//! Planted bugs for the simulator to catch: a checker counts only once it has been seen to fail. Without the feature
//! `mutants`, which only the simulator turns on, and outside unit tests, `active` is `false` and the bugs are not
//! compiled.
//!
//! Each row gives a bug's wrong behaviour, its name and who hunts it. To see the rule that it breaks, search for the
//! name: the bug is planted at the code that keeps the rule. `docs/reference/glossary.md` defines the terms.

torc_txn::planted_bugs! {
    [GENERAL]
    /// Merging drops concurrent siblings.
    MergeDropsSiblings: Run("available"),
    /// Overwriting a request that two replicas have stamped covers only one of its dots.
    ReplacedUnderOneName: Run("available"),
    /// A context covers one counter more than it has seen.
    CoversOffByOne: Run("available"),
    /// The keys of one replica are taken for a quorum's, whatever digests the others send.
    DigestsUncompared: Scenario("listings::the_lister_has_missed_a_put"),
    /// The digest of a range covers only the names of its records.
    SummaryOfNamesAlone: Scenario("listings::the_lister_has_missed_a_delete"),
    /// A listing reads no further than a hash's first field, although a `DEL` has hidden that one.
    SummaryEndsAtHiddenField: Scenario("listings::a_hash_is_deleted_and_written_again"),
    /// `EXISTS` takes the summary of a hash's first fields for that of the whole hash.
    OutlinesTakenForWholeKey: Scenario("outlines::the_first_fields_of_a_hash_are_deleted"),
    /// A strict `EXISTS` answers from summaries, and so writes nothing back.
    StrictReadByOutlines: Scenario("outlines::a_strict_read_writes_back"),
    /// A request that does not say whether it is strict is sloppy, although its bucket is strict.
    StrictBucketIgnored: Scenario("strict_buckets::two_replicas_are_down"),
    /// A summary of a range shows writes that are not durable.
    SummaryUndurable: Scenario("listings::a_put_waits_for_the_disk_of_one_replica"),
    /// A listing waits for the replicas that it has asked first, although others could answer.
    SummarySparesUnasked: Scenario("listings::a_replica_hears_nothing"),
    /// One answer is taken for a quorum.
    QuorumOfOne: Run("available"),
    /// Operation ids start at the same number at every boot.
    OperationIdsRestart: Scenario("fences::an_answer_outlasts_a_restart"),
    /// A local quorum is formed in whichever data centre the stamping replica is.
    LocalQuorumElsewhere: Run("available"),
    /// A fallback counts as a further copy although a node of its machine has acknowledged the write.
    FallbackBesideHolderCounts: Scenario("machines::only_one_machine_is_left"),
    /// A repeated acknowledgement counts again.
    DuplicateAcksCount: Run("available"),
    /// A node whose disk was lost stamps with its old actor epoch.
    ActorReused: Run("available"),
    /// A write is acknowledged before it is durable.
    AcknowledgeBeforeDurable: Run("available"),
    /// A coalesced update is answered before the write that carries it is durable.
    CoalescedAnsweredEarly: Run("available"),
    /// A coalesced update is applied to what was read, not to the result of the update that carries it.
    CoalescedSeesOld: Run("available"),
    /// A step of a chain runs although the fields that were read don't show whether the key exists.
    ChainRunsUndecided: Run("available"),
    /// A chain that is computed again answers fewer steps than its first attempt has written.
    ChainShrinks: Scenario("chains::a_chain_is_cut_short_when_it_is_computed_again"),
    /// New fields of an expired hash hide all others up to the present.
    HashClearedAtPresent: Scenario("cleared_hashes::two_replicas_fill_an_expired_hash_again"),
    /// New fields of an expired hash hide all others up to the last `HDEL`.
    HashClearedUpToTombstone: Scenario("cleared_hashes::two_replicas_fill_an_expired_hash_again"),
    /// A delete in an `lww` bucket writes no tombstone for a key or a field that it has not found.
    UnseenNotDeleted: Run("available") + Scenario("cleared_hashes::a_delete_misses_an_earlier_write"),
    /// New fields of an expired hash hide the old ones only up to its expiry, although one has a later clock.
    ExpiredFieldsUnscanned: Scenario("cleared_hashes::a_fast_clock_has_written_a_field"),
    /// The fields of an expired hash are cleared although its next life has arrived since its head was read.
    ScanTakesNextLife: Scenario("cleared_hashes::the_next_life_of_a_hash_arrives_during_a_write"),
    /// A `DEL` is stamped above a hash's first fields only, although their clock is far ahead.
    DeleteIgnoresFastClock: Scenario("cleared_hashes::a_fast_clock_has_written_a_field"),
    /// A program that fails or is cut short keeps what it has written.
    FailedProgramWrites: Scenario("programs::a_transaction_needs_more_than_it_has_read"),
    /// A program takes a field that was not read for one that is absent.
    ProgramRunsUndecided: Scenario("programs::a_transaction_needs_more_than_it_has_read"),
    /// A transaction reads one of a key's siblings, and deletes them all.
    ProgramOverlooksSiblings: Scenario("programs::a_transaction_meets_siblings"),
    /// A transaction that resets what it has read runs in its client's data centre, and not at the key's primary.
    DrainRunsAnywhere: Scenario("programs::two_data_centres_drain_a_counter"),
    /// A `DEL` or `GETSET` erases all shares and fields that began before it.
    ResetRaisesFloor: Scenario("resets::resets_spare_what_they_have_not_seen"),
    /// The update that ends an expiry erases all that began before its time.
    ExpiryRaisesFloor: Scenario("resets::a_renewal_is_cut_off"),
    /// An expiry hides the writes that it covers, although a newer one has renewed them.
    OlderExpiryOverrules: Scenario("resets::a_renewal_is_cut_off"),
    /// A running expiry is not extended to the writes that arrive before its time.
    ExpiryNotSpread: Scenario("resets::a_key_is_created_on_both_sides"),
    /// A running expiry is extended to writes that have expired, and brings them back.
    ExpirySpreadsToExpired: Scenario("resets::a_key_is_created_on_both_sides"),
    /// The head of a new hash ends an expiry that its writer has not seen.
    HeadEndsUnseenExpiry: Scenario("resets::a_key_is_created_on_both_sides"),
    /// A `DEL` takes the time to live from the writes that outlive it.
    LackOfExpirySpreads: Scenario("resets::writes_outlive_a_del_and_still_expire"),
    /// The next write of a key whose writes have outlived a `DEL` takes their time to live.
    SurvivorsLoseExpiry: Scenario("resets::writes_outlive_a_del_and_still_expire"),
    /// An update leaves the expired writes of its key, which its own lifetime then covers.
    ExpiredLeftUntaken: Scenario("resets::a_key_begins_its_next_life"),
    /// A replica stores a field without telling its head.
    FieldUnknownToHead: Scenario("resets::a_field_arrives_without_its_head"),
    /// A step of a field's share replaces the one that its head hides, whose sum then counts again.
    HiddenCountOverwritten: Scenario("resets::resets_spare_what_they_have_not_seen"),
    /// A node extends a share that a reset has wholly taken.
    TakenShareExtended: Scenario("resets::a_set_comes_between_a_reset_and_an_increment"),
    /// A transaction that drains a hash takes writes that its head has, and that it has not read.
    DrainTakesUnread: Scenario("resets::a_head_arrives_without_its_field"),
    /// An import of a hash brings back the expired fields that the export lacks.
    ImportRevivesExpired: Scenario("resets::an_export_is_older_than_an_expiry"),
    /// All buckets and tables wait in one line.
    TenantsShareOneLane: Scenario("neighbours::a_bucket_floods_a_node"),
    /// A costly job counts as one turn, like a cheap one.
    TurnsIgnoreCost: Scenario("neighbours::a_table_has_costly_jobs"),
    /// A bucket waits for a slot although another holds them all, and queues for more.
    NoSlotsBeside: Scenario("neighbours::a_bucket_floods_a_node"),
    /// The renewal of a lease waits for its timeout at a node that has lost its leader.
    CutOffNodeHoldsCalls: Scenario("etcd::a_follower_is_cut_off"),
    /// A serializable read of an etcd bucket fails at a node that has long had no leader.
    EtcdReadsNeedLeader: Scenario("etcd::a_follower_is_cut_off"),
    /// All long writes of a bucket begin at once.
    WriteWindowUnbounded: Scenario("neighbours::a_bucket_writes_long_values"),
    /// A read passes a write that waits for room in its bucket's window.
    HeldWriteOvertaken: Scenario("neighbours::a_bucket_writes_long_values"),
    /// Writes that wait for slow replicas keep the later ones from beginning.
    SlowWriteKeepsWindow: Scenario("neighbours::a_bucket_writes_long_values"),
    /// A bucket keeps its wide window while another is in use.
    SharedWindowStaysWide: Scenario("neighbours::another_bucket_narrows_the_window"),
    /// The empty entries of an idle group narrow the windows of other buckets.
    IdleGroupNarrowsWindow: Scenario("neighbours::an_idle_bucket_leaves_the_window_wide"),
    /// An entry is proposed while it has only some writes of a large job.
    EntryHasPartOfJob: Scenario("neighbours::a_large_transaction_is_one_entry"),
    /// The next job runs before the store has applied a large entry.
    LargeEntryNotAwaited: Scenario("neighbours::a_large_transaction_is_one_entry"),
    /// Each node allows a whole quota of requests.
    QuotaForEachNode: Scenario("neighbours::all_nodes_meet_a_quota_of_requests"),
    /// A node judges a bucket's size by its own replicas alone.
    SizeOfOwnReplicas: Scenario("neighbours::a_bucket_fills_up_and_is_emptied"),
    /// A partition is not counted again after a write that may hide other records.
    HiddenRecordsCount: Scenario("neighbours::a_bucket_fills_up_and_is_emptied"),
    /// A fold joins shares that expire at different times.
    FoldIgnoresExpiry: Scenario("resets::a_fold_meets_an_expired_share"),
    /// A fold goes ahead while a reset has read the counter, and has not yet written.
    FoldPassesReset: Scenario("resets::a_fold_meets_a_reset"),
    /// A node extends its share of a counter although it has lost the record since, and got it back from elsewhere.
    ShareExtendedAfterMove: Scenario("counters::a_share_comes_back_without_its_last_step"),
    /// Tombstone GC removes an expired counter without first making it a tombstone.
    CounterCollectedAtOnce: Scenario("tombstones::a_replica_keeps_an_expired_counter"),
    /// An increment that was superseded is computed again.
    IncrementRecomputed: Run("merging"),
    /// A share that began after a reset's timestamp does not supersede the reset.
    ShareDefeatsReset: Scenario("counters::a_reset_follows_the_share_of_a_fast_clock"),
    /// A node extends a share that a fold may take for finished.
    ClosedShareExtended: Scenario("counters::the_owner_of_a_share_misses_its_fold"),
    /// A fold of shares does not read the hints.
    FoldMissesHints: Scenario("counters::a_fold_meets_a_step_in_a_hint"),
    /// A read answers a state that is not durable.
    ReadUndurable: Run("available"),
    /// A put answers the record's context.
    PutAnswersRecordContext: Run("available"),
    /// A dot that is handed out is rounded up to a vector.
    ContextRoundedUp: Run("available"),
    /// Only the new version is sent to the other replicas.
    OnlyNewVersionSent: Run("available"),
    /// Each node breaks ties between equal clocks its own way.
    TieBreakDiffers: Run("available"),
    /// Read repair writes an expired value back as a live one.
    ExpiredResurrected: Run("available"),
    /// A put that reads first replaces what its replica holds, read or not.
    UnreadReplaced: Run("available"),
    /// A message of another ring epoch is accepted.
    StaleEpochAccepted: Run("available"),
    /// A rebuilding replica's answer counts for r.
    RebuildingCounts: Run("available"),
    /// A rebuild replaces a damaged record with its last source's copy, and does not read the earlier sources again.
    RebuildForgetsDamage: Scenario("rebuilds::a_record_is_damaged_between_two_sources"),
    /// A forwarded put is tried at another replica although the first may have run it.
    ForwardStampedTwice: Run("available"),
    /// A member is called dead when this node alone fails to reach it.
    DeadOnOneSource: GossipSimulation,
    /// A node that was paused mistakes its own pause for the others' silence.
    PauseIsSilence: GossipSimulation,
    /// A node that is declared dead does not refute it.
    NeverRefutes: Run("available"),
    /// A damaged record is taken for an absent one.
    DamagedIsAbsent: Run("available"),
    /// A record that could not be read this time is taken for an absent one.
    UnreadableIsAbsent: Run("available"),
    /// A read from the cache shows whatever the store has, although a write of the record is in flight.
    AtOnceUndurable: Run("available"),
    /// A write that joins an open commit is acknowledged before that is durable.
    BatchAcknowledgedEarly: Run("available"),
    /// A comparison with several peers ends at the first reply.
    ComparedWithOnePeer: Scenario("batches::one_of_two_peers_differs"),
    /// A node that has stalled runs a forwarded command which its sender has given up meanwhile.
    ForwardOutlivesStall: Scenario("stalls::a_forward_is_given_up"),
    /// A comparison waits for ever for a peer that stays silent.
    ComparisonOutwaited: Scenario("batches::a_replica_hears_no_reads"),
    /// A comparison confirms a read whatever digests the peers send.
    CopiesUncompared: Scenario("batches::the_reader_has_missed_a_put"),
    /// The digest of a compared read leaves out the partition's clear.
    DigestWithoutClears: Scenario("batches::the_reader_has_missed_a_clear"),
    /// A range read that the cache answers shows writes that are not durable.
    CachedPageUndurable: Scenario("batches::a_field_waits_for_its_sync"),
    /// Replicas compare only how many fields a key has, and not which.
    FieldsUncompared: Scenario("field_counts::each_replica_has_missed_another_member"),
    /// A count of fields leaves out what is written while its page is read.
    FieldCountMissesWrites: Scenario("field_counts::members_come_while_a_set_is_counted"),
    /// A count of fields is kept although a DEL hides them.
    FieldCountOutlivesDel: Scenario("field_counts::a_counted_set_is_deleted_and_begun_again"),
    /// A count of fields shows writes that are not durable.
    FieldCountUndurable: Scenario("field_counts::a_counted_member_waits_for_its_sync"),
    /// A relay puts its own session tokens into a write, in place of the coordinator's.
    RelayRenewsTokens: Scenario("relays::a_write_reaches_its_relay_minutes_late"),
    /// Replicas that never acknowledge a relayed write are not noted as having missed it.
    UnrelayedWritesUnnoted: Scenario("relays::a_write_is_lost_on_its_way_to_the_relay"),
    /// The clocks of another data centre decide whether this node's is healthy.
    RemoteClocksJudge: Scenario("data_centres::each_site_has_its_own_clock"),
    /// A put with local quorums fails if another data centre is slow to look up its request id.
    LookupWaitsForRemote: Scenario("data_centres::a_link_is_too_narrow_for_the_writes"),
    /// A data centre counts as up to date once the comparison with it has begun.
    CaughtUpBeforeRepair: Scenario("data_centres::a_site_catches_up_over_a_narrow_link"),
    /// A node that restarts takes the other data centres for up to date.
    LagForgottenAtRestart: Scenario("data_centres::a_node_restarts_during_a_cut"),
    /// A rebuild under a local write quorum waits for the replicas of other data centres.
    RebuildWaitsForRemote: Scenario("data_centres::a_disk_is_lost_while_a_far_node_is_down"),
    /// A rebuild under a local write quorum ends with one local copy.
    RebuildFromOneLocalCopy: Scenario("data_centres::a_disk_is_lost_while_a_far_node_is_down"),
    /// A late primary replica steps aside while its updates are under way.
    AsideWithoutDrain: Scenario("late_primaries::a_primary_steps_aside_during_an_update"),
    /// A primary replica that returns runs updates before its successor has handed them back.
    BackWithoutHandover: Scenario("late_primaries::a_primary_is_late_for_a_while"),
    /// A primary replica that returns does not wait for the updates that it has forwarded itself.
    BackBeforeOwnForwards: Scenario("late_primaries::a_primary_returns_before_its_forwards_arrive"),
    /// A primary replica that stands aside runs the updates of peers that have not heard of that.
    AsideRunsForwarded: Scenario("late_primaries::a_primary_is_late_for_a_while"),
    /// An `APPEND` that a busy primary replica has refused is tried at the next replica.
    BusyPrimaryPassed: Scenario("late_primaries::a_primary_is_too_busy_for_some_appends"),
    /// A read never asks its spare replicas, although one that it has asked stays silent.
    SparesUnasked: Scenario("batches::a_replica_hears_no_reads"),
    /// A Merkle leaf is not updated when a record becomes a tombstone.
    LeafForgetsDeletes: Run("available"),
    /// The records of a dropped bucket stay in the Merkle trees when cleanup removes them.
    DroppedStaysInTree: Scenario("repairs::buckets_are_dropped_beside_writes"),
    /// Anti-entropy does not send what one side lacks altogether.
    AbsentIsNotSent: Run("available"),
    /// A coordinator does not note the writes that a replica has missed.
    MissedWritesUnnoted: Scenario("repairs::a_replica_returns_without_trees"),
    /// Anti-entropy sends repairs without waiting for earlier ones to become durable.
    RepairsUnawaited: Scenario("repairs::a_replica_returns_with_a_slow_disk"),
    /// Anti-entropy waits for ever for the records of a page, and merges them however late they are.
    LateAnswerMerged: Scenario("repairs::a_page_outlasts_tombstone_gc"),
    /// A hint is dropped when it is sent, not when its replica holds it.
    HintDroppedWhenSent: Run("available"),
    /// A hint that a newer write has changed is dropped when the older one is delivered.
    NewerHintDropped: Run("available"),
    /// A replica that rebuilds after a loss confirms a hint without merging it, if it has the record again.
    RebuiltRecordSkipsHint: Run("available"),
    /// Tombstones are collected although what was read before the delete may still be in flight.
    GcEarly: Scenario("tombstones::a_tombstone_reaches_a_replica_late"),
    /// Tombstones are collected although a node keeps an older hint for a replica.
    GcWithHint: Scenario("tombstones::a_hint_outlasts_the_wait"),
    /// Tombstones are collected although a replica is unreachable.
    GcWithoutAReplica: Scenario("tombstones::a_replica_misses_a_delete_for_long"),
    /// A record with an old timestamp counts as held for long, although it has just arrived.
    OldTimestampIsAge: Scenario("tombstones::a_tombstone_reaches_a_replica_late"),
    /// Only the primary replica looks how long it has held a tombstone.
    AgeAtPrimaryAlone: Scenario("tombstones::a_tombstone_reaches_a_replica_late"),
    /// The wait of tombstone GC does not start over when a partition has moved.
    AgeOutlastsMove: Scenario("tombstones::a_former_replica_cleans_up_late"),
    /// The head of a hash is collected as soon as its fields are.
    HeadGoesWithFields: Scenario("tombstones::a_hash_is_deleted"),
    /// Only the primary replica looks whether the head of a hash hides a field.
    FieldJudgedByPrimary: Scenario("tombstones::the_primary_misses_a_persist"),
    /// Writes don't tell tombstone GC where to scan.
    DeathUnexpected: Scenario("tombstones::a_key_is_deleted_after_the_first_walk"),
    /// A node collects expired records by its own clock alone.
    ExpiryDecidedLocally: Scenario("tombstones::a_tombstone_reaches_a_replica_late"),
    /// A node on an older disk keeps what the other replicas have collected.
    NoQuarantine: Run("tombstone-gc"),
    /// A node on an old disk removes no records of `lww` buckets.
    OldLwwRecordsStay: Run("tombstone-gc"),
    /// What a fallback has stamped counts before it is durable there.
    FallbackCountsUndurable: Run("available"),
    /// Pruning drops the entries of live siblings too.
    PruneLiveActor: Run("available"),
    /// Every merge prunes the context.
    PruneInMerge: Run("available"),
    /// The entries of dead actors go before the other replicas were asked.
    FoldAlone: Run("tombstone-gc"),
    /// A node's clock follows whatever clients say that they have seen.
    ClockFollowsClients: ContextFuzzer,
    /// A replica accepts a request that was planned before the ring changed.
    StalePlanTaken: Run("ring-only"),
    /// A request names the newest epoch that the node knows, not the one under which it was planned.
    EpochOfNode: Run("ring-only"),
    /// The epoch of a write is checked when it comes, not again once its record is loaded.
    CheckedOnce: Run("ring-only"),
    /// An update goes on with what it has read before the ring changed.
    ReadOfOldRing: Run("ring-only"),
    /// A node goes on serving what changes between hearing of the change and acting on it.
    ServesWhileChanging: Run("queued-writes"),
    /// The only replica of a key answers alone while it is being replaced.
    AloneWhileMoving: Run("ring-only"),
    /// While a replica changes, a write asks only those replicas that reads ask.
    OldSideAlone: Run("ring-only"),
    /// While a replica changes, w of the replicas before and after it together are taken for a quorum.
    UnionCounts: Run("ring-only"),
    /// While a replica changes, what a strict read returns is written back to those replicas alone that reads ask.
    WriteBackOneSide: Scenario("fences::a_strict_read_comes_just_before_the_switch"),
    /// A move's target reads the source's records before the source knows of the change.
    ComparedEarly: Run("ring-only"),
    /// Another node confirms, on behalf of a leaving replica, that this replica knows of the change.
    LeaverNotTold: Scenario("fences::a_late_reader_asks_the_source"),
    /// A node acts on a decision before its disk says that it was taken.
    DecisionForgotten: Run("available"),
    /// A node without a vote in the cluster group never asks what it has decided.
    NewsUnasked: Run("available"),
    /// Nodes don't compare their cluster states.
    StatesUncompared: Scenario("old_disks::the_cluster_group_loses_an_entry"),
    /// A follower does not compare the leader's entries with those that it has committed.
    CommittedUncompared: Scenario("old_disks::a_bucket_loses_a_write"),
    /// A leader that has committed nothing in its term vouches for stale reads.
    NewLeaderVouches: Scenario("stale_reads::all_members_lose_power"),
    /// The records of a cancelled move stay on the target's disk.
    CopyKept: Run("moves"),
    /// Tombstones are collected while a target copies their partition.
    GcUnderGoal: Scenario("tombstones::a_copy_stands_still"),
    /// Tombstones are collected before a former replica or fallback has cleaned up.
    GcBesideFormer: Scenario("copies::a_key_is_deleted_beside_an_aborted_copy"),
    /// A former fallback reports that it has cleaned up while it keeps a hint.
    HintsStray: Run("moves"),
    /// A new replica does not take over what was promised to tombstone GC.
    NewReplicaIsOld: Run("moves-with-gc"),
    /// A second change of a partition begins before the first has ended.
    TwoAtOnce: Run("moves"),
    /// A page without records does not count for a first copy.
    EmptyNeverArrives: Run("moves"),
    /// A source that is merely unreachable is treated as removed.
    GoneUnsaid: Scenario("copies::the_source_alone_has_a_write_and_is_away"),
    /// Without a complete source, a target reads only one replica.
    LostSourceUnread: Scenario("copies::the_source_is_lost"),
    /// Replicas that stay do not read the one that goes without a successor.
    ShrinkUnread: Run("moves"),
    /// A node without a vote names its last leader for ever.
    LostLeaderNamed: Run("moves"),
    /// A node that has cleaned up merges a late anti-entropy reply.
    FormerTakesWrites: Scenario("repairs::a_page_outlasts_a_move"),
    /// A write that is planned anew counts the acknowledgements from before the change.
    OldAckCounts: Scenario("fences::a_replica_leaves_and_returns_within_a_put"),
    /// A former replica returns before it has cleaned up, and mistakes its old records for the new ones.
    FormerJoins: Scenario("copies::the_source_is_wanted_back_at_once"),
    /// A removed node stays a peer.
    BannedAccepted: Scenario("members::a_removed_node_returns"),
    /// A change whose source was removed ends before the replicas that stay know of it.
    StayersNotTold: Scenario("fences::a_late_reader_asks_a_removed_source"),
    /// A new replica goes on counting with the actor under which it stamped as a fallback.
    OwnDotAgain: Scenario("copies::a_fallback_that_has_stamped_becomes_the_replica"),
    /// A step that is repeated late counts for the partition's next change.
    ArrivedTwice: Scenario("fences::the_leader_dies_and_a_step_comes_again"),
    /// A rescue starts from the rescuer's ring although a survivor knows a newer one.
    RescueTrustsRing: Scenario("members::the_voters_are_lost_while_a_replica_leaves"),
    /// A source leaves a damaged record out of its page, and calls the page complete.
    DamageUnsaid: Scenario("copies::a_record_of_the_source_is_damaged"),
    /// The rebuild of a damaged range leaves its last record out.
    HoleEndsEarly: Scenario("damage::a_damaged_file_ends_with_the_record"),
    /// The keys of a range that all replicas have lost read as absent.
    LostRangeReadsAsAbsent: Scenario("losses::a_block_is_corrupt_at_all_replicas"),
    /// A snapshot transfer leaves a lost record out, so that it reads as absent at the member that pulls.
    LostRecordLeftOut: Scenario("losses::a_lost_record_is_transferred"),
    /// After a rescue, the keys of a block that all members have lost read as absent.
    RescueHidesLoss: Scenario("losses::a_group_is_rescued_without_a_block"),
    /// A snapshot transfer does not pass on the lost ranges.
    LostRangeNotTransferred: Scenario("losses::a_group_is_rescued_without_a_block"),
    /// The keys of a partition whose replicas were all removed read as absent.
    RemovedReplicasLoseNothing: Scenario("losses::all_replicas_are_removed"),
    /// A restart forgets the lost ranges.
    LostRangeUnsaved: Scenario("losses::a_block_is_corrupt_at_all_replicas"),
    /// A restart forgets that a replica which is being rebuilt was wiped.
    WipeForgotten: Scenario("losses::all_replicas_are_wiped_and_one_restarts"),
    /// The target of a move does not take over the lost ranges of its source.
    LostRangeNotInherited: Scenario("losses::a_block_is_corrupt_at_all_replicas"),
    /// A walk over a bucket's keys passes a lost range without an error.
    ScanSkipsLostRange: Scenario("losses::a_block_is_corrupt_at_all_replicas"),
    /// A hash of which only fields are lost reads as whole.
    LostFieldsUnnoticed: Scenario("losses::a_field_is_corrupt_at_all_replicas"),
    /// Tombstone GC collects the only proof that a key in a lost range was deleted since.
    LostRangeCollected: Scenario("losses::a_lost_key_is_deleted"),
    /// A restored disk deletes its outdated records before it has fetched anything.
    OutdatedDeletedFirst: Scenario("losses::an_old_disk_waits_for_its_replacement"),
    /// A replica answers reads with the outdated records of its restored disk.
    OutdatedRecordsShow: Scenario("losses::an_old_disk_waits_for_its_replacement"),
    /// A restored disk merges its outdated records with their replacements.
    OutdatedRecordMerged: Scenario("losses::an_old_disk_waits_for_its_replacement"),
    /// A target goes on copying onto a full disk.
    FullStillCopies: Scenario("copies::the_disk_of_the_target_fills"),
    /// The budget of background work is never cut.
    NeverYields: Scenario("pacing::a_move_shares_a_narrow_disk"),
    /// The budget of background work never grows.
    BudgetStaysLow: Scenario("pacing::a_move_meets_busy_threads"),
    /// Transfers have no floor.
    NoFloor: Scenario("pacing::a_move_ends_although_clients_always_wait"),
    /// A target ignores the rate that its source can bear.
    SourceNotSpared: Scenario("pacing::a_move_meets_busy_threads"),
    /// A target ignores that its pages queue in the network.
    LinkFlooded: Scenario("pacing::a_move_shares_a_narrow_link"),
    /// A member gives the pages of a snapshot as fast as they are asked for.
    SnapshotSourceNotSpared: Scenario("paced_groups::a_snapshot_comes_from_busy_members"),
    /// A split takes no pause between its pieces.
    SplitUnpaced: Scenario("paced_groups::a_split_meets_busy_threads"),
    /// Balancing moves the leader of a group that is being split.
    BalanceRestartsSplit: Scenario("paced_groups::a_split_meets_busy_threads"),
    /// Bulk requests ignore the controllers' budgets.
    BulkUnpaced: Scenario("bulk::an_import_meets_a_busy_replica"),
    /// Any number of bulk requests run at once beside clients.
    BulkFloods: Scenario("bulk::an_import_shares_a_narrow_link"),
    /// Bulk requests wait for their window, however long a round trip takes.
    BulkHasNoFloor: Scenario("bulk::an_import_waits_for_slow_syncs"),
    /// The floor lets bulk requests past the window although those in flight queue.
    BulkFloorQueues: Scenario("bulk::an_import_shares_a_link_below_its_floor"),
    /// Bulk requests yield only to the clients of their coordinator.
    BulkIgnoresPeers: Scenario("bulk::an_import_meets_a_busy_replica"),
    /// Bulk requests count as those of clients.
    BulkIsItsOwnClient: Scenario("bulk::an_import_meets_a_busy_replica"),
    /// A bulk request waits for its turn beyond its deadline.
    BulkWaitsUntilItFails: Scenario("bulk::an_import_meets_a_busy_replica"),
    /// A new bucket gets the id of a dropped one.
    BucketIdReused: Scenario("copies::a_bucket_is_dropped_and_made_again"),
    /// A node with a member's name and another address is taken for that member.
    NameTaken: Scenario("members::two_nodes_join_under_one_name"),
    /// Placement takes each node for a machine of its own.
    ReplicasShareMachine: Scenario("machines::each_machine_crashes"),
    /// The cluster group's voters are chosen without regard to their machines.
    VotersShareMachine: Scenario("machines::the_machine_of_the_founder_crashes"),
    /// A member that is given a machine causes no plan.
    MachineUnplanned: Scenario("machines::the_nodes_name_other_machines"),
    /// A bucket that has all its copies spreads over a data centre that joins.
    NewDataCentreTakesData: Scenario("data_centres::a_further_site_joins_and_is_cut_off"),
    /// The autoscaler removes nodes as quickly as it adds them.
    NoRest: Scenario("members::the_load_swings_across_the_thresholds"),
    /// A replica takes other replicas' writes however much waits for its disk.
    MergesUnbounded: Scenario("slow_disks::one_replica_of_three_is_slow"),
    /// A node stamps writes however much waits for its disk.
    StampsUnbounded: Scenario("slow_disks::the_only_replica_is_slow"),
    /// Commits are bounded by their number, not by the bytes of their records.
    GrowthUncharged: Scenario("slow_disks::short_puts_make_long_records"),
    /// A fallback takes hints however much waits for its disk.
    HintsUnbounded: Scenario("slow_disks::the_fallback_is_slow"),
    /// A write gives up a replica that was busy for a moment.
    BusyReplicaLost: Scenario("slow_disks::a_burst_meets_healthy_disks"),
    /// A move is called off although all replicas were removed.
    LastCopyCalledOff: Scenario("members::the_only_replica_is_removed_in_a_move"),
    /// A former fallback drops a hint for removed replicas before they have a successor.
    LastHintDropped: Scenario("members::the_only_replica_is_removed_while_a_hint_waits"),
    /// A former fallback that has cleaned up drops the only hint for removed replicas.
    FormerDropsLastHint: Scenario("members::a_dismissed_fallback_has_the_last_hint_and_no_successor"),
    /// Such a node does not become a fallback again, so another successor does not wait for its hint.
    FormerNotRecalled: Scenario("members::a_dismissed_fallback_has_the_last_hint_and_no_successor"),
    /// A node delivers a hint from a restored disk, although it has left the partition since.
    StrayHintDelivered: Scenario("tombstones::a_former_fallback_is_restored_just_before_a_collection"),
    /// A partition has no living replica. The removal of one target dismisses the others.
    HeirsGoTogether: Scenario("members::all_replicas_and_a_target_are_removed"),
    /// The source switches on the report of a target that has lost its disk since.
    OldReadyCounts: Scenario("copies::the_target_is_ready_and_loses_its_disk"),
    /// A node that has just started acknowledges writes alone before it has heard a peer.
    WritesOnOldRing: Scenario("fences::a_former_replica_starts_on_a_restored_disk"),
    /// A partition that is to have fewer replicas loses its fallbacks first.
    FallbacksGoFirst: Scenario("copies::n_is_lowered_while_replicas_are_down"),
    /// The bucket of a database that was dropped comes back under its old id.
    DatabaseIdReused: Scenario("redis_port::a_database_is_used_and_dropped"),
    /// A node applies a change of a peer's client registry although it has missed the one before.
    LostChangeSkipped: Scenario("redis_port::registry_changes_on_a_bad_network"),
    /// Nothing shows a node that it has missed the last change of a peer's client registry.
    LastChangeUnnoticed: Scenario("redis_port::registry_changes_on_a_bad_network"),
    /// A node does not notice that a number is missing among a peer's published messages.
    SkippedMessageUnnoticed: Scenario("pubsub::messages_are_lost_between_nodes"),
    /// A node does not count with the messages of a peer that stays out of reach.
    AbsentPublisherUnnoticed: Scenario("pubsub::a_publisher_goes"),
    /// A node does not count with the last messages of a peer that has crashed and is back at once.
    PublisherRestartUnnoticed: Scenario("pubsub::a_publisher_goes"),
    /// A deposed leader tells nobody of the messages of its last entries.
    UnpublishedUnreported: Scenario("pubsub::a_leader_is_deposed_before_it_publishes"),
    /// A primary that is gone is named until its successor is steady.
    DeadPrimaryNamed: Scenario("redis_port::the_primary_dies"),
    /// A follower answers stale reads however long ago it has heard a leader.
    StaleForEver: Run("flushes") + Scenario("stale_reads::a_follower_is_cut_off"),
    /// The members of a quiescent group save its time only with the leader's entries.
    QuiescentTimeUnsaved: Scenario("idle_groups::all_nodes_of_an_idle_group_crash"),
    /// The followers of a quiescent group are not told that they are still up to date.
    QuiescenceUnreported: Scenario("idle_groups::the_leader_of_an_idle_group_is_cut_off"),
    /// A quiescent leader that has lost its majority goes on telling a follower that it is up to date.
    ReportsWithoutMajority: Scenario("idle_groups::an_idle_leader_is_left_with_one_follower_of_four"),
    /// A follower trusts the reports of quiescence that have waited while it was paused.
    StalledReportTrusted: Scenario("idle_groups::a_follower_of_an_idle_group_is_paused"),
    /// Later waiters take the element of a blocked client that a lock holds up.
    ClaimsUnranked: Scenario("locks::a_lock_holds_up_the_first_waiter"),
    /// The locks of a node whose connection has broken stay until they expire.
    LocksOutlastConnection: Scenario("locks::a_coordinator_dies_with_its_locks"),
    /// A secured cluster tells a removed node of its removal by a snapshot, with all its secrets.
    RemovedGetsSnapshot: Run("access"),
    /// A cluster is secured while a member still takes plain links.
    SecuredTooSoon: Run("access"),
    /// A node that has peers secures its cluster without an operator's order.
    SecuredUnasked: Run("access"),
    /// Only the first operation of a batch is checked against the client's grants.
    BatchCheckedOnce: Run("access"),
    /// A proposal, an entry or a snapshot with the cluster's secrets is sent over any link.
    SecretsOnAnyLink: Run("access-with-downgrades"),
    /// A leader drops the change feed as soon as its own disk is full.
    OneFullDiskDropsFeed: Scenario("full_disks::disks_fill_in_turn_and_then_together"),
    /// A peer whose messages wait behind a large one is taken for silent.
    LagIsSilence: Scenario("slow_links::a_large_write_and_its_read_take_long"),
    /// A leader is excused for as long as its link lags, even if its later messages have no heartbeat among them.
    LagExcusesForEver: Scenario("slow_links::a_leader_falls_silent_on_busy_links"),
    /// A page of a snapshot transfer is given up while it arrives.
    SlowPageGivenUp: Scenario("slow_links::each_page_of_a_snapshot_takes_long"),
    /// A peer whose clock has stepped back is taken for one whose messages are late.
    StepBackUnnoticed: Scenario("clock_steps::all_clocks_step"),
    /// A hybrid clock ignores readings that are far ahead of the wall clock, even those of a majority.
    MajorityClockIgnored: Scenario("clock_steps::a_node_crashes_after_a_step_back"),
    /// Hybrid clocks that are ahead of the wall clocks only count events.
    ClockAheadStandsStill: Scenario("clock_steps::the_network_parts_after_a_step_back"),
    /// A node that starts forgets its last hybrid clock reading if the wall clock has stepped back meanwhile.
    StoppedClockForgotten: Scenario("clock_steps::all_nodes_restart_with_earlier_clocks"),
    /// A commit is stored although its timestamps are above the clock's mark on disk.
    CommitPassesClockMark: Scenario("clock_steps::all_nodes_crash_and_start_with_earlier_clocks"),
    /// A node that commits nothing never renews its clock's mark.
    ClockMarkOnlyWithCommits: Scenario("clock_steps::all_nodes_crash_after_a_write_to_one"),
    /// A scrub goes no faster for having much to read.
    ScrubAtLeisure: Scenario("scrubs::clients_leave_no_time"),
    /// A node that starts forgets how far its scrub has come.
    ScrubBeginsAnew: Scenario("scrubs::a_node_restarts_in_every_pass"),
    /// A replica of a consistent bucket is removed at full speed, whatever clients feel.
    ClearingUnpaced: Scenario("paced_groups::a_bucket_is_dropped_beside_busy_threads"),
    /// After one long stall the budget grows back as slowly as after many.
    StallNotMadeUp: Scenario("pacing::a_node_stalls_once"),
    /// A former replica removes siblings without noting which of its dots they had.
    ClearedDotsForgotten: Scenario("copies::a_former_replica_returns_and_stamps"),
    /// A pull is answered without the records that the asking node lacks.
    FingerprintIgnored: Scenario("copies::the_source_alone_has_a_sibling"),
    /// A record counts as aged if it is expired now, even if it was not when the wait began.
    DeadByTheClockNow: Scenario("tombstones::the_clocks_jump_within_the_wait"),
    /// A head is collected although another replica has fields under it.
    HeadGoesBeforeFields: Scenario("tombstones::the_primary_misses_a_field"),
    /// A record that tombstone GC has had to skip waits for the next daily walk.
    SkippedNotRevisited: Scenario("tombstones::the_replicas_differ_at_the_first_try"),
    /// Anti-entropy brings back a tombstone that was collected a moment ago.
    CollectedRepaired: Scenario("tombstones::a_replica_misses_the_agreement"),
    /// A replica ignores repairs of a collected record for ever.
    CollectedForEver: Scenario("tombstones::a_replica_misses_the_agreement"),
    /// The answer to one batch of hints confirms all batches for that replica.
    HintsConfirmedTogether: Run("available"),
    /// The slower of two clocks dates request ids while absent members may still outvote it.
    DisputedClockDatesRequests: Scenario("clock_ties::a_slow_clock_wins_a_tie_and_is_outvoted"),
    /// An order does not repeat a proposal that was lost.
    ProposedOnce: Scenario("orders::the_first_proposal_is_lost"),
    /// An order is answered before the other members know of its decision.
    AnsweredBeforeKnown: Scenario("orders::a_member_hears_late_of_the_decision"),
    /// An order without a verdict is reported as never proposed.
    UndecidedIsNotApplied: Scenario("orders::the_verdict_is_lost"),
    /// An order fails if another decision comes first, although its command could be built again.
    StaleNotRebuilt: Scenario("orders::another_decision_comes_first"),
    /// The refusal of a repeated proposal is taken for proof that its first copy was not applied.
    RefusedRepeatIsNotApplied: Scenario("orders::only_a_repeat_gets_a_verdict"),
    /// The creation of a bucket on its first use is proposed again at every check.
    CreationFloodsLog: Scenario("redis_port::a_database_is_first_used_on_slow_disks"),
    /// The time that a bucket's creation takes counts as a wait for its replicas, so its group is founded without one.
    CreationUsesUpFoundingWait: Scenario("redis_port::a_database_is_first_used_on_slow_disks"),
    /// A node announces the new release although the upgrade is held.
    HoldIgnored: Scenario("upgrade_hold::a_hold_races_with_the_last_restart"),
    /// A hold is acknowledged while members' records still have the new release's feature.
    HoldLeavesRecords: Scenario("upgrade_hold::the_last_old_node_is_removed_right_after_a_hold"),
    /// The setting `upgrade_hold` holds the upgrade only while a node has it.
    HoldSettingUnrecorded: Scenario("upgrade_hold::all_nodes_go_back_and_are_upgraded_again"),
    /// The setting `upgrade_hold` still holds an upgrade that an operator has finalized.
    SettingOutlastsFinalize: Scenario("upgrade_hold::a_hold_ends_after_a_node_has_gone_back"),

    [OF_CONSISTENT_BUCKETS]
    /// A member of a Raft group takes the range of a discarded block for intact when it pulls.
    HoleSkipped: Run("consistent"),
    /// A vote is sent before it is on disk.
    VoteNotDurable: Run("consistent"),
    /// A candidate asks for votes before its own is on disk.
    AsksBeforeOwnVote: Run("consistent"),
    /// A member votes twice in a term.
    VotesTwice: Run("consistent"),
    /// A member votes for a log that is behind its own.
    ShortLogWins: Run("consistent"),
    /// A follower acknowledges entries that are not on its disk.
    AckNotDurable: Run("consistent"),
    /// A leader counts itself before its disk is done.
    CountsSelfEarly: Run("consistent"),
    /// The conflict hint in a refusal counts as an acknowledgement.
    HintAcknowledges: Run("consistent"),
    /// A follower commits entries that it has not compared with the leader's.
    CommitWithoutTerm: Run("consistent"),
    /// A learner counts for the majority.
    LearnerCounts: Run("consistent"),
    /// A node that has lost or cleaned up its replica reuses its old member id.
    MemberIdReused: Run("consistent"),
    /// A node on an older disk keeps its member id.
    OldDiskKeepsMemberId: Run("consistent"),
    /// A node gives up its member id for a peer that remembers only boots from before that member id.
    OldMemoryTakesMemberId: Run("consistent") + Scenario("old_disks::a_peer_returns_that_remembers_a_wiped_disk"),
    /// A call is sent again under a new number.
    RunsAgain: Run("consistent"),
    /// A leader does not find the answers of earlier terms.
    LeaderForgetsAnswers: Run("consistent"),
    /// A node names its calls alike in every boot.
    CallerReused: Run("consistent"),
    /// A write without an answer is called not applied.
    SilenceIsRefusal: Run("consistent"),
    /// The answer of a write that changes nothing is not stored.
    RefusalUnlogged: Run("consistent"),
    /// A read that finds a key expired does not log its deletion.
    ExpiryUnlogged: Run("consistent"),
    /// The answer to an earlier call of a lane ends the present one.
    EarlierCallCounts: Run("consistent"),
    /// A leader runs jobs before its records show the earlier terms.
    ServesEarly: Run("consistent"),
    /// A read waits for no majority.
    ReadUnconfirmed: Run("consistent"),
    /// A heartbeat from before a read confirms it.
    EarlierHeartbeatConfirms: Run("consistent"),
    /// A read is answered before what it shows is committed.
    UncommittedShown: Run("consistent"),
    /// The same for a read whose call needs no heartbeat.
    ConfirmedReadShowsUncommitted: Scenario("reads::a_followers_read_shows_nothing_uncommitted"),
    /// Such a read fails at once if the leader's record is corrupt, although the followers have it.
    ConfirmedReadShowsDamage: Scenario("reads::a_followers_read_meets_a_corrupt_record"),
    /// A follower's call needs no heartbeat, even if that follower and the leader are no majority.
    AnyFollowerConfirms: Scenario("reads::a_deposed_leader_keeps_one_of_four_followers"),
    /// A read asks no other follower when the quickest one is silent.
    ReadWaitsForSilentFollower: Scenario("reads::a_read_takes_one_round_trip_and_outlasts_a_silent_follower"),
    /// A leader forgets what it has written before the store shows it.
    UnpinnedEarly: Run("consistent"),
    /// A long wait ends with its first call.
    WaitEndsEarly: Run("consistent"),
    /// A follower never sets the group's time back.
    HighestClockWins: Run("consistent"),
    /// Each member counts the group's time for itself.
    LogTimeIgnored: Run("consistent"),
    /// TTLs expire by the leader's wall clock.
    ByCalendar: Run("consistent"),
    /// A new leader sets the group's time by its wall clock.
    CalendarAtTermStart: Run("consistent"),
    /// The group's time stands still while its members are down.
    OutageUncounted: Scenario("outages::all_nodes_are_down"),
    /// After an outage, clients are served before the sweep has deleted what has expired.
    ServesBeforeSweep: Scenario("outages::all_nodes_are_down"),
    /// A member that has restarted saves the present date with a time that lacks the outage.
    SaveForgetsOutage: Scenario("outages::nodes_start_and_stop_without_a_majority"),
    /// A new leader counts an outage by its own clock alone.
    OutageByOwnClock: Scenario("outages::one_clock_is_wrong_after_the_outage"),
    /// A candidate whose clock disagrees with one voter's does not wait for the other's.
    ThirdClockUnawaited: Scenario("outages::one_clock_is_wrong_after_the_outage"),
    /// The estimate of a voter counts although it has missed an outage that was not counted.
    OldTimelineCounts: Scenario("outages::a_voter_misses_an_uncounted_outage"),
    /// After a step of the wall clock, the date from before it stays on the disk.
    ClockStepUnsaved: Scenario("outages::all_clocks_step_just_before_the_outage"),
    /// A sole voter counts an outage by a clock that the other nodes outvote.
    OutvotedClockCounts: Scenario("outages::the_clock_of_a_sole_voter_is_wrong"),
    /// An outage is counted by clocks that their time services have not set yet.
    UnsetClockCounts: Scenario("outages::the_time_services_are_late"),
    /// The change feed ages in an outage.
    FeedAgesInOutage: Scenario("outages::the_outage_is_longer_than_the_feed"),
    /// A stale read shows an expired key until its deletion is logged.
    StaleReadShowsExpired: Scenario("outages::a_follower_misses_an_expiry"),
    /// In available buckets, a node judges expiry by its own clock although the others differ.
    ExpiresByOwnClock: Scenario("outages::a_clock_is_some_seconds_off"),
    /// In available buckets, a node counts a ttl from its own clock although that is some seconds off.
    TtlFromOwnClock: Scenario("outages::a_clock_is_some_seconds_off"),
    /// The head of the log calls records stored that follow it.
    MarkerBeforeRecords: Run("consistent"),
    /// Entries are trimmed before their records are stored.
    TrimsUnstored: Run("consistent"),
    /// A snapshot transfer leaves records behind that its page does not have.
    NotEmptied: Run("consistent"),
    /// A restart forgets that records are lacking.
    LackNotDurable: Run("consistent"),
    /// Entries are applied while a page is in flight, and not again on top of it.
    AppliesDuringPull: Run("consistent"),
    /// A member counts as caught up before it has applied the entries that its snapshot's pages reflect.
    CaughtUpAfterPages: Run("consistent"),
    /// A page reflects fewer entries than the requesting member has applied.
    OldPageGiven: Run("consistent"),
    /// The answer to an earlier pull is taken.
    LatePageTaken: Run("consistent"),
    /// A member keeps its old record, since the digest does not cover the value.
    DigestOfNameAlone: Run("split"),
    /// A call without an answer is routed anew when the map changes.
    RepeatRerouted: Run("split"),
    /// A divided pipeline is answered when its first part is.
    PartsUnawaited: Run("pipelines"),
    /// A pipeline is divided although it must keep the order of its connection.
    OrderIgnored: Run("pipelines"),
    /// The new group of a split is founded without a replica that is down.
    ChildLacksVoter: Run("split"),
    /// A split is reassigned although its child is founded, and may have the only records of its slots.
    FoundedChildReplaced: Scenario("splits::a_reassignment_comes_too_late"),
    /// A member serves pages of records that it lacks.
    GivesWhatItLacks: Run("consistent"),
    /// A leader runs jobs although it lacks records.
    ServesWhileLacking: Run("consistent"),
    /// A member takes entries, and a leader runs writes, however much waits for its disk.
    IgnoresBackpressure: Scenario("slow_disks::a_follower_is_slow"),
    /// A member whose log restarts forgets the entries that still wait for its disk.
    DroppedLogUncounted: Scenario("slow_disks::a_slow_follower_loses_the_log_again_and_again"),
    /// A job takes a record that can't be read for absent.
    UnreadIsNil: Run("consistent"),
    /// A former replica cleans up before the leader has dismissed it.
    LeavesUndismissed: Run("consistent"),
    /// Cleanup does not resume after a restart.
    ClearingForgotten: Run("consistent"),
    /// A move does not wait for the group.
    MovesWithoutGroup: Run("consistent"),
    /// A second founding replaces the first.
    FoundedTwice: Run("consistent"),
    /// A follower applies entries while a stale read runs.
    StaleReadMeetsCommit: Run("consistent"),
    /// A follower answers stale reads although it lacks records.
    StaleWhileLacking: Run("consistent"),
    /// A stale read hides a key whose ttl has ended, before its deletion is logged.
    StaleReadExpires: Run("consistent"),

    // The bugs that need a rare order of events, which a unit test stages.
    [OF_RARE_ORDERS]
    /// An entry of an earlier term is committed by counting.
    OldTermCounted: UnitTest,
    /// A follower truncates its log at an entry that does not conflict.
    LateAppendCuts: UnitTest,
    /// Voters change while the last change is not committed.
    TwoChanges: UnitTest,
    /// Voters change before an entry of the term is committed.
    ChangeBeforeOwnEntry: UnitTest,
    /// The log is trimmed although a snapshot transfer needs it.
    TrimsWhileCopying: UnitTest,
    /// A snapshot transfer restarts the log although the log could continue.
    CopiesNeedlessly: UnitTest,
    /// A member that lacks records is treated as caught up.
    PromotedTooEarly: UnitTest,

    [OF_GROWTH]
    /// A group splits although much of its work would then need two.
    CrossingIgnored: Scenario("growth::a_bucket_that_a_split_would_hurt_stays_whole"),
    /// A new leader splits a bucket before it has seen its work.
    SplitBeforeSamples: Scenario("growth::a_bucket_that_a_split_would_hurt_stays_whole"),
    /// A group splits by load although no node could take work over.
    LoadSplitWithoutIdleNode: Scenario("growth::a_busy_leader_shares_its_work"),
    /// A bucket splits by load again before the last split has shown its effect.
    LoadSplitsWithoutRest: Scenario("growth::a_busy_leader_shares_its_work"),

    [OF_FOLLOWING]
    /// A converted bucket takes a cursor of the retired one for its own.
    OldCursorTaken: Scenario("conversion::a_bucket_is_converted_under_load"),
    /// A call that a retired bucket has refused is not sent to the converted one.
    CallStaysWithRetired: Scenario("conversion::a_bucket_is_converted_under_load"),

    [OF_READ_ONLY]
    /// An available bucket counts as closed although a member has not answered.
    ClosedWithoutAbsent: Scenario("read_only::an_available_bucket_is_closed_once_its_replicas_have_all_writes"),
    /// An available bucket counts as closed while a write is under way.
    ClosedWhileWriting: Scenario("read_only::an_available_bucket_is_closed_once_its_replicas_have_all_writes"),
    /// An available bucket counts as closed while a node keeps hints for it.
    ClosedWithHints: Scenario("read_only::an_available_bucket_is_closed_once_its_replicas_have_all_writes"),

    // Real bugs that a search has found, planted again.
    [REGRESSIONS]
    /// Damage starts no scrub while the last pass lies in the future of a clock that was set back.
    FutureScrubIsRecent: Scenario("damage::the_clock_is_set_back_after_a_scrub"),
    /// A damaged record of `FLUSHDB` is not repaired while its node still knows the flush.
    DamagedClearStays: Scenario("damage::the_only_record_of_a_flush_is_damaged"),
    /// The lookup of a retry does without a replica's long record, once a fallback has completed the quorum.
    RetrySkipsLongRecord: Scenario("retries::a_fallback_answers_before_the_replica"),
    /// A disk that was booted before counts as complete, although it has stored no replica state.
    SecondBootIsComplete: Scenario("starts::a_wiped_node_dies_in_its_first_moment"),
    /// A starting node compares its clock with its peers' only at the next periodic check.
    ClockJudgedLate: Scenario("starts::a_node_starts_with_a_wrong_clock"),
    /// A command waits for a new ring beyond its deadline.
    PostponedPastDeadline: Scenario("starts::the_ring_comes_after_the_deadline"),
    /// A node with an empty disk answers alone, by whatever ring a peer has given it.
    NewDiskTrustsRing: Scenario("starts::a_wiped_node_is_given_an_old_ring"),
    /// A node on an old disk forgets the newer ring of a peer whose connection has broken.
    SettlesOnOldRing: Scenario("starts::an_old_disk_loses_the_peers_that_know_better"),
    /// A node on an old disk does not ask what was collected in memory buckets.
    OldMemoryHintKept: Scenario("tombstones::an_old_disk_has_a_hint_of_a_memory_bucket"),
    /// A node on an old disk removes no records of memory buckets.
    OldRecordsStayInMemory: Scenario("tombstones::an_old_disk_delivers_a_hint_to_itself"),
    /// A late copy of a greeting makes its sender's disk look old.
    LateGreetingJudged: Scenario("tombstones::a_greeting_outlasts_a_collection"),
    /// A node that has just taken the snapshot of a rescue offers another rescue.
    RescuedTwice: Scenario("members::a_node_hears_of_a_rescue_and_of_no_leader"),
    /// The last replica refuses a hint for its damaged record, although a move waits for that hint.
    DamageHoldsUpMove: Scenario("damage::a_hint_meets_the_only_copy"),
    /// The repair of a damaged record of `FLUSHDB` stores an older flush than the node knows.
    RepairUndoesClear: Scenario("damage::the_only_record_of_a_flush_is_damaged"),
    /// A retry is stamped again on a fallback's answer, although a replica has yet to answer.
    RetryTrustsFallback: Scenario("retries::a_fallback_answers_before_the_replica"),
    /// With nobody to ask, a node waits three suspicion times for a death, however long those are.
    AloneWaitsUnbounded: Scenario("members::a_survivor_has_had_a_bad_network"),
    /// A leader that a move takes away steps down although a transaction has locked all its slots.
    LeavesWithWideLock: Scenario("locks::a_leader_moves_away_among_wide_locks"),
    /// A cluster group that shrinks may take a living member's vote before a removed node's.
    RemovedVoterGoesLast: Scenario("orders::a_voter_of_three_is_removed_just_after_its_death"),
    /// A snapshot transfer that begins again forgets the page that is being written.
    LastPageUnawaited: Scenario("snapshots::a_late_status_meets_the_last_page"),
    /// The jobs that background work asks for start before its own writes are committed.
    FollowUpBeforeCommit: Scenario("tables::the_deletion_of_items_is_not_committed"),
    /// A rebuild takes the copy of another rebuilding replica for a complete one.
    PartialSourceCounts: Scenario("rebuilds::the_only_complete_replica_is_unreadable"),
    /// A rebuild asks a replica whose disk fails again without a pause.
    FailedSourceAskedAtOnce: Scenario("rebuilds::the_only_complete_replica_is_unreadable"),
    /// A node with other backup settings fails the job as soon as the worker of a long task dies.
    DeadWorkerFailsJob: Scenario("backup_tasks::the_worker_of_a_long_task_dies"),

    // The bugs of the orders that a node gives itself, and of the commands that they propose.
    [OF_OWN_ORDERS]
    /// A lost claim on a task of a backup is not repeated.
    TaskClaimedOnce: Scenario("backup_tasks::a_claim_is_lost_and_the_leader_dies"),
    /// A node claims a task whose worker is alive.
    LiveWorkerLosesTask: Scenario("backup_tasks::two_nodes_claim_one_task"),
    /// A claim is accepted although the task has got another worker since.
    LateClaimWins: Scenario("backup_tasks::two_nodes_claim_one_task"),
    /// Nobody takes over the task of a dead node.
    DeadWorkerKeepsTask: Scenario("backup_tasks::a_worker_dies_and_its_result_comes_late"),
    /// The result of a node that has lost its task is accepted.
    FormerWorkerReports: Scenario("backup_tasks::a_worker_dies_and_its_result_comes_late"),
    /// Nobody takes over the task of a removed node.
    RemovedWorkerKeepsTask: Scenario("backup_tasks::a_worker_is_removed"),
    /// A late command for one backup job changes the next.
    JobNumberUnchecked: Scenario("backup_tasks::a_claim_outlasts_its_job"),
    /// A node takes the next backup job for the one that it follows.
    DutyOutlastsJob: Scenario("backup_tasks::a_claim_outlasts_its_job"),
    /// A draining node claims a task.
    DrainingNodeClaims: Scenario("backup_tasks::a_node_drains_after_a_lost_claim"),
    /// A node claims a task although it has another backup target or key.
    OtherSettingsClaim: Scenario("backup_tasks::nobody_follows_a_long_task"),
    /// The time for which a task has been free counts from the job's beginning.
    IdleSinceJobBegan: Scenario("backup_tasks::nobody_follows_a_long_task"),
    /// A node whose join was lost is never told to ask again.
    JoinAwaitedForEver: Scenario("joins::a_join_is_lost_and_the_leader_dies"),
    /// A joining node is answered before the decision.
    JoinAnsweredAtOnce: Scenario("joins::two_nodes_are_proposed_for_one_id"),
    /// A join is still awaited after another node has got its id.
    JoinAwaitsTakenId: Scenario("joins::two_nodes_are_proposed_for_one_id"),
    /// A late join is accepted under a new id.
    JoinIdUnchecked: Scenario("joins::a_join_arrives_after_the_removal"),
    /// A repeated proposal is made only once.
    AnnouncedOnce: Scenario("announcements::proposals_are_lost_and_the_leader_dies"),
    /// A repeated proposal is made at every check.
    RepeatFloodsLog: Scenario("announcements::the_node_hears_late_of_the_decision"),
    /// A repeated proposal goes on while its node drains.
    RepeatedWhileDraining: Scenario("announcements::a_node_drains_without_a_majority"),
}

impl Mutant {
    /// The bugs of available buckets, the cluster group, gossip, access control and background work.
    pub const ALL: [Self; GENERAL.len()] = GENERAL;
    /// The bugs in the Raft groups of consistent buckets.
    pub const CONSISTENT: &[Self] = &OF_CONSISTENT_BUCKETS;
}

#[cfg(any(test, feature = "mutants"))]
thread_local! {
    static ACTIVE: std::cell::Cell<Option<Mutant>> = const { std::cell::Cell::new(None) };
}

/// Turns one bug on for this thread, or all off.
#[cfg(any(test, feature = "mutants"))]
pub fn plant(mutant: Option<Mutant>) {
    ACTIVE.with(|active| active.set(mutant));
}

/// True if the bug is turned on.
#[cfg(any(test, feature = "mutants"))]
#[must_use]
pub fn active(mutant: Mutant) -> bool {
    ACTIVE.with(|active| active.get() == Some(mutant))
}

/// Always false: the bugs are not compiled.
#[cfg(not(any(test, feature = "mutants")))]
#[inline(always)]
#[must_use]
pub const fn active(_: Mutant) -> bool {
    false
}
