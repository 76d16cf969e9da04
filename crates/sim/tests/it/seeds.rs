//! Regression seeds, each with the failure that it found; each was seen to fail without its fix. A change of the setups
//! or workloads gives them other runs: then they are only seeds among others.

use torc_sim::run::run;
use torc_sim::setup::kinds::RunKind;

fn is_clean(seed: u64) {
    let violation = run(seed, 0).violation;
    assert_eq!(violation, None, "cargo xtask repro {seed}");
}

/// The network doubled a forwarded put, and its replica stamped it twice. Forwards are remembered now for as long as
/// the session token that they carry is accepted.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn a_repeated_forward_is_run_once() {
    is_clean(7);
    is_clean(9);
}

/// The checker took a removal for lasting that ended unknown during a move, and had missed the incoming replica.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn a_removal_that_a_move_has_cut_short_need_not_last() {
    for seed in [800_003_852, 800_006_453, 800_009_530, 800_010_618, 800_019_366] {
        is_clean(seed);
    }
}

/// The checker took a flushed record for live at a node whose record of the flush was damaged.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn a_node_collects_what_a_damaged_clear_has_hidden() {
    is_clean(800_015_001);
}

/// An increment took the clock of the last `SET` for that of a deletion, and erased the value.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn an_increment_adds_to_the_value_that_was_set() {
    is_clean(800_000_071);
    is_clean(800_000_079);
}

/// While a backup's mark held its lock, a split took a revision, and a watch turned the feed on after that one. The
/// feed so began later than the mark, and the backup's cursor expired.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn a_watch_does_not_turn_the_feed_on_above_a_mark() {
    is_clean(6_700_001_037);
    is_clean(6_700_001_224);
}

/// A read's look into the store overlapped a commit: it found the new record, which was not on disk yet, and said so.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn a_read_that_overlaps_a_commit_waits_for_it() {
    is_clean(29);
    is_clean(38);
}

/// A wiped node was killed again two milliseconds after its first start: its boot had been recorded, but not that its
/// replicas were being rebuilt. It came back empty and counted for reads.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn a_new_directory_that_is_left_at_once_is_still_new() {
    is_clean(997);
}

/// A node was stopped cleanly, and the record of a memory bucket was gone with it. Its actor epoch went on; a client
/// put with a context that had seen the first eleven dots of the record's actor, and the next put became the twelfth
/// once more.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn an_actor_epoch_that_stamped_in_memory_ends_with_the_stop() {
    is_clean(102_536);
}

/// A node started with a clock 29 minutes slow and stamped a put 345 ms later: clocks were compared half a second after
/// a start. Then it was wiped, and the retry was stamped by another replica. The merge keeps one version of one request
/// only if both marks lie within ten minutes of each other, so the put stood twice.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn a_node_that_starts_with_a_wrong_clock_stamps_nothing_by_it() {
    is_clean(72_760);
}

/// A SET that had read first was replaced by its own client, whose context names that SET alone. Then the one disk
/// whose record had seen what the SET replaced was exchanged for an older one: what had been replaced came back, and no
/// promise was broken.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn what_a_set_replaced_may_come_back_with_the_only_record_that_had_seen_it() {
    is_clean(1_154);
}

/// A hint for a memory bucket is on the disk of the node that keeps it. That disk was replaced by an older one after
/// all replicas had collected the key. The node asked nobody what had been collected in a memory bucket, and handed the
/// hint off.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn an_old_hint_of_a_memory_bucket_is_dropped() {
    is_clean(11_995);
}

/// A node was wiped, and while it was rebuilt its reads failed: what a page brought could not be merged with what could
/// not be read, and was left out. The replica was called complete, and a strict read at it found nothing where three
/// replicas had acknowledged a delete.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn a_rebuild_that_could_not_merge_all_begins_again() {
    is_clean(10_462);
}

/// A clear superseded the head of a hash, and HSET was computed again over the fields that it had itself written: it
/// said that none of them was new. A direct test is in `core/tests/it/superseded_updates.rs`.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn an_update_that_is_superseded_does_not_count_its_own_fields() {
    is_clean(3_671);
}

/// A node of one data centre was the fallback for a replica of another, and its answer was counted in its own: a put
/// with `each_quorum` was acknowledged although nobody held it in one of three. A direct test is in
/// `core/tests/it/data_centres.rs`.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn a_fallback_for_a_replica_elsewhere_counts_nowhere() {
    is_clean(4_743);
}

/// The first part of a hash became short, and the hot-key workload's check took the part for all of it.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn a_hot_key_is_judged_by_all_fields_of_a_large_hash() {
    is_clean(7_181);
}

/// A command waited for the ring that this node was told of until a slow disk had taken it, and was answered long after
/// its deadline.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn who_waits_for_a_new_ring_is_answered_in_time() {
    is_clean(111);
}

/// The voters' majority was lost. A node without a vote went on naming the old leader to all who asked, so no node
/// offered a rescue.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn a_node_without_a_vote_forgets_a_leader_that_is_lost() {
    is_clean(1_000_000_035);
}

/// A node asked for records in anti-entropy, left the partition and cleaned it up. Then the answer came, and it kept
/// the records.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn a_node_that_has_cleared_out_takes_no_late_answer() {
    is_clean(1_000_000_003);
}

/// A target found a file damaged just after it had proposed to join, and restarted its transfer. The checker took that
/// for tombstone GC.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn a_target_may_begin_its_copy_anew() {
    is_clean(1_500_000_022);
}

/// A SET read at a source that had not heard of the switch. The checker looked only at the new replica for what it
/// could have found.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn a_put_that_reads_first_may_read_the_replica_that_goes() {
    is_clean(1_000_003_180);
}

/// A greeting came 70 s late. It lacked a promise that its sender had given since, so the sender was told that its disk
/// was an old one.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn a_late_greeting_makes_no_disk_an_old_one() {
    is_clean(2_171);
}

/// One of two disks was wiped, and the other replaced by a copy of an empty one. No disk knew the cluster, which
/// nothing can bear.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn an_empty_copy_does_not_replace_the_last_disk() {
    is_clean(3_250);
}

/// A run without faults expects all updates at one replica. But it began before a node had met that replica, and the
/// node chose another.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn the_hot_key_workload_begins_when_the_nodes_have_met() {
    is_clean(3_500);
}

/// A node had just taken the snapshot of a rescue, and still believed that nobody led. It agreed to a second rescue,
/// and two groups decided.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn a_node_that_follows_a_rescue_begins_no_second_one() {
    is_clean(1_500_001_970);
}

/// A restored disk had a hint of a memory bucket, and its node had become a replica. The node handed the hint to itself
/// before it knew that its disk was old. Then it removed only what was on disk, and a replaced value came back.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn an_old_hint_that_a_node_gave_itself_is_removed_from_memory() {
    is_clean(1_500_010_380);
}

/// By the ring of its restored disk a node was the only replica. Its peer named a newer ring, and then the connection
/// broke for a moment. The node settled without asking anybody, and a deleted value came back.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn an_old_disk_waits_for_the_ring_of_a_peer_that_is_gone_again() {
    is_clean(1_000_004_432);
}

/// One of two clocks was twelve minutes off. The simulator took that for a minority, because it counted hosts that had
/// not joined.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn only_clocks_of_members_make_a_majority() {
    is_clean(1_000_004_232);
}

/// A fallback was paused while a bucket went from one replica to two. It woke up, reached no replica, and acknowledged
/// a put alone: that was a quorum by its ring. The checker asked for two nodes, which no node can promise that must
/// take writes while it is cut off.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn a_fallback_that_reaches_no_replica_counts_by_the_ring_that_it_knows() {
    [2488, 1_000_023_549].into_iter().for_each(is_clean);
}

/// A wiped node got an old ring from a restored peer. It was the only replica by that ring, and answered a strict read
/// with nothing.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn an_empty_node_doubts_the_ring_that_it_was_given() {
    is_clean(1_000_020_210);
}

/// A wiped node got an old ring from a node that was restored, or had been down. All that knew better were down, so the
/// two served a partition that had moved. That is a limit (`docs/internals/cluster-group.md`), and the simulator's
/// operator now follows the advice there.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn a_wiped_node_starts_after_one_that_knows_the_newest_ring() {
    [1_000_022_884, 1_000_035_209].into_iter().for_each(is_clean);
}

/// Two nodes held a put, one of them for a removed replica. That one handed it over while another part of the batch
/// timed out. The checker counted five seconds late.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn a_fallback_for_a_removed_replica_counts_after_it_has_handed_over() {
    is_clean(1_000_025_577);
}

/// One host of seven was left, and thirty draws of the simulator never asked it for the last decision.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn the_last_decision_is_asked_of_a_running_node() {
    is_clean(1_000_030_266);
}

/// Two replicas were removed, and the third had a damaged record. It refused a hint for that record for ever. The
/// hint's keeper could not clean up, so the partition never got new replicas.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn a_damaged_record_that_nobody_can_repair_holds_up_no_move() {
    is_clean(1_000_003_579);
}

/// A rescuer was lost before another node knew of its rescue. The last node rescued again and came to rest, but the
/// simulator still looked at the first rescuer's ring.
#[test]
fn the_simulator_keeps_the_only_node_that_knows_a_rescue() {
    is_clean(1_000_003_797);
}

/// The operator rescued at two nodes, a second apart and across a fresh cut. The second rescue undid a move of the
/// first, and a write was lost. The docs now warn of that, and the simulator's operator heeds them.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn the_operator_rescues_at_one_node() {
    is_clean(1_000_016_981);
}

/// One ring switched a partition and removed one of the two replicas that held a put. The checker saw the switch before
/// the loss.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn a_replica_that_is_removed_with_a_switch_still_counts_for_it() {
    is_clean(1_000_019_264);
}

/// A put of a batch was done at w = all while its key had one replica. The batch ended five seconds later, when the key
/// had two, and the checker asked for both.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn a_part_of_a_batch_is_judged_by_the_replicas_of_its_time() {
    is_clean(1_000_010_601);
}

/// Such a put was done at three of four replicas. Before the batch ended, the key got five replicas and then one. The
/// checker asked for three.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn a_part_of_a_batch_needs_no_more_replicas_than_are_left() {
    is_clean(1_000_004_139);
}

/// Both replicas lost the head with a FLUSHDB: one to an old disk, one to damage. The second still knew the clear, but
/// stored the older head of the first. So the replicas disagreed for ever on what was deleted.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn a_head_that_comes_back_after_damage_undoes_no_clear() {
    is_clean(16_711);
}

/// A replica's clock jumped back by 750 s while a put waited there for its lookup, and the replica stamped by that
/// clock. Another replica took the request's id for older than ten minutes, and stamped a repeat anew: a deleted value
/// came back.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn a_clock_that_jumps_while_a_put_waits_stamps_nothing() {
    is_clean(13_090);
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn the_first_runs_about_a_consistent_bucket_are_clean() {
    (RunKind::Consistent.seed(0)..RunKind::Consistent.seed(50)).for_each(is_clean);
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn the_first_runs_about_tables_are_clean() {
    (RunKind::Tables.seed(0)..RunKind::Tables.seed(20)).for_each(is_clean);
}

/// A node was wiped, and got a new member id. Then another one came back on an old disk, which remembered only the
/// wiped one. The first node believed that it had forgotten something, and gave up its valid member id: the majority
/// was lost for good.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn a_peer_with_an_old_memory_takes_no_member_id() {
    is_clean(RunKind::Consistent.seed(51));
}

/// As in the test above, but the wiped node restarted before it had settled. The peer then named the node's own last
/// boot as the forgotten one.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn a_peer_with_an_old_memory_takes_no_member_id_after_a_restart() {
    is_clean(RunKind::Consistent.seed(11_007));
}

/// A node restarted with plain links after the cluster was found ready to be secured, and got the entry with the key of
/// the clients' CA.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn a_node_that_goes_back_to_plain_links_while_the_cluster_is_secured_gets_no_secret() {
    is_clean(RunKind::AccessWithDowngrades.seed(6));
}

/// A wiped node voted under its old member id and its new one, and its removal left two of four voters.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn the_removal_of_a_wiped_node_leaves_the_cluster_group_a_majority() {
    is_clean(RunKind::AccessWithDowngrades.seed(4_917));
}

/// The hint of a delete stood in for the replica that had answered a put, and the put's retry was stamped again.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn a_retry_is_looked_up_at_the_replicas_although_a_fallback_answers_first() {
    is_clean(2_533);
}

/// Other runs never fill a node's backlog.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn writes_that_are_refused_or_kept_waiting_break_no_promise() {
    for kind in [RunKind::Backlog, RunKind::MovesWithBacklog] {
        (kind.seed(0)..kind.seed(3)).for_each(is_clean);
    }
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn the_first_seeds_about_split_buckets_are_clean() {
    (RunKind::Split.seed(0)..RunKind::Split.seed(20)).for_each(is_clean);
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn the_first_seeds_about_rescues_of_split_buckets_are_clean() {
    (RunKind::SplitRescue.seed(0)..RunKind::SplitRescue.seed(10)).for_each(is_clean);
}

/// The first two need the copy that a parent has kept. In the others the map forgets a group that had entries.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn a_rescue_recovers_a_split_that_the_child_or_the_map_has_lost() {
    for seed in [195, 309, 308, 325] {
        is_clean(RunKind::SplitRescue.seed(seed));
    }
}

/// A late message began the snapshot transfer again, which forgot the write of its last page and ended.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn a_member_is_caught_up_only_once_its_last_page_is_stored() {
    is_clean(RunKind::Split.seed(19_586));
}

/// After a long pause a node got thousands of a peer's heartbeats at once, and then suspected it for minutes.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn a_burst_of_heartbeats_leaves_no_peer_suspect() {
    is_clean(RunKind::Split.seed(19_039));
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn the_first_seeds_about_flushes_are_clean() {
    (RunKind::Flushes.seed(0)..RunKind::Flushes.seed(10)).for_each(is_clean);
}

/// A client watched from a follower's revision, which had passed that of a transaction with a lock on the list.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn a_stale_read_is_watched_from_the_revision_of_its_key() {
    is_clean(RunKind::Flushes.seed(11));
}

/// The bucket was empty, so the flush deleted nothing, and the checker asked that all keys be invalidated.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn a_flush_of_an_empty_bucket_need_not_be_tracked() {
    is_clean(RunKind::Flushes.seed(142));
}

/// A page read the new generation of keys in a group that had yet to apply the flush.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn a_scan_beside_a_flush_finds_the_keys_that_it_writes_again() {
    is_clean(RunKind::Flushes.seed(583));
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn the_first_seeds_about_rescues_of_split_tables_are_clean() {
    (RunKind::SplitTablesRescue.seed(0)..RunKind::SplitTablesRescue.seed(5)).for_each(is_clean);
}

/// After a rescue the groups differed in their shared records, a background task went on from another group's cursor,
/// an index had too many entries or too few, and a dropped table's records stayed.
#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn a_rescue_leaves_schemas_tasks_and_indexes_in_line() {
    for seed in [486, 212, 230, 740, 834] {
        is_clean(RunKind::SplitTablesRescue.seed(seed));
    }
}

/// A paused survivor built an index without the items that the rescue had lost, and the checker asked for those.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn a_query_that_outlasts_a_rescue_may_miss_lost_items() {
    is_clean(RunKind::SplitTablesRescue.seed(375));
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn the_first_seeds_about_split_tables_are_clean() {
    let first = RunKind::SplitTables.seed(0);
    (first..first + 10).for_each(is_clean);
}

/// A split was reassigned, and the checker looked for the schemas in the child that was never founded.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn a_replaced_child_needs_no_shared_records() {
    is_clean(RunKind::SplitTables.seed(138));
}

/// A group reported its share of a background task before that was committed, and then lost it with its leader.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn a_background_task_ends_only_once_every_share_is_committed() {
    is_clean(RunKind::SplitTables.seed(263));
}

/// Leaders handed over, for balance or for moves, while an `UpdateTable` had locked all slots. Each transfer aborted
/// it, until it had timed out. A leader that waited for the lock still handed over before it had logged the commit.
#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn a_leader_hands_over_between_transactions_that_lock_all_slots() {
    for seed in [5_226, 7_123, 9_014] {
        is_clean(RunKind::SplitTables.seed(seed));
    }
}

/// A leader with a full disk answered a watch's renewal without making it, and the feed ended under the watcher.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn a_full_disk_confirms_no_renewal_of_the_feed() {
    is_clean(RunKind::Split.seed(1_587));
    is_clean(RunKind::Split.seed(3_566));
}

/// An `UpdateTable` gave up its locks after each wait behind a queue of deliveries, and younger transactions took them.
#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn a_change_of_a_table_gets_through_among_deliveries() {
    for seed in [442, 650, 1_330] {
        is_clean(RunKind::SplitTables.seed(seed));
    }
}

/// The tables' bucket got its stamp at its first split, and the checker took that for a record of a table.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn a_backup_of_tables_needs_no_stamp() {
    is_clean(RunKind::SplitTables.seed(3_406));
}

/// A tenth of the messages were lost, and a transaction's reads took so long that it was stopped, with nothing applied.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn lost_messages_may_stop_a_transaction() {
    is_clean(RunKind::Flushes.seed(609));
}

/// A snapshot of a running node's disk was restored unnoticed, and two entries of the cluster group then differed
/// between nodes for good.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn nodes_whose_cluster_states_have_diverged_take_the_leaders() {
    is_clean(100_000_260);
}

/// A group split while the run was judged, and the backup was compared with the parent's copy of a record that the
/// child had deleted. The comparison now waits for that copy to go.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn a_backup_of_tables_is_compared_with_groups_at_rest() {
    is_clean(7_000_004_966);
}

/// A lone node was upgraded after its old disk had been restored, at an epoch below one that it had reached before.
/// The check of the upgrade looked at the cluster of the highest epoch, and so missed it.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn an_upgrade_after_the_restore_of_a_lone_node_counts() {
    is_clean(200_000_346);
    is_clean(200_000_870);
}

/// Two nodes heard only each other, with clocks 34 minutes apart. The slower one dated a request id, which looked
/// expired once a third node was back, and the retry was applied again after a delete.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn a_slow_clock_that_wins_a_tie_dates_no_request_id() {
    is_clean(1_000_004_418);
}

/// A value expired between the last read of its key and the listing, which was right to leave it out.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn a_listing_is_compared_with_reads_that_are_still_true() {
    is_clean(1_300_000_251);
}

/// A fallback acknowledged a part of a batch by an old ring with one replica. The host had learnt of more replicas by
/// the time that the batch was answered, and the checker judged the part by those.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn a_part_of_a_batch_is_judged_by_the_ring_that_its_host_knew() {
    is_clean(1_300_000_868);
}

/// After a bad network the lone survivor took over three minutes to call the lost nodes dead, as it may. The operator
/// could not remove them before, and the run had counted that wait as the cluster's time to converge.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn the_time_to_come_to_rest_begins_when_lost_nodes_can_be_removed() {
    is_clean(6_500_004_394);
}

/// A removed node that still ran, and one peer that had not heard of the removal, made a sloppy quorum. The checker
/// counted a removed node as a replica, but not as a fallback. The put must still survive through the peer's hint.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn a_put_that_a_removed_fallback_helped_to_acknowledge_survives() {
    is_clean(1_000_003_521);
    is_clean(1_000_004_151);
}

/// The checker of etcd's API knew only of the compactions that clients ask for.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci tests"]
fn a_full_disk_compacts_an_etcd_bucket() {
    is_clean(3_900_000_077);
}
