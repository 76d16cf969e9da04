//! Scenarios: orders of events that random runs seldom or never make, staged step by step in the simulated world. The
//! seed draws only the delays. Each scenario asserts what was promised, and must fail with every planted bug whose row
//! in a `mutants.rs` names it.

mod announcements;
mod backup_tasks;
mod batches;
mod bulk;
mod chains;
mod cleared_hashes;
mod clock_steps;
mod clock_ties;
mod conversion;
mod copies;
mod counters;
mod damage;
mod data_centres;
mod etcd;
mod fences;
mod field_counts;
mod fixture;
mod follower_link;
mod following;
mod full_disks;
mod growth;
mod idle_groups;
mod joins;
mod late_primaries;
mod listings;
mod locks;
mod losses;
mod machines;
mod members;
mod neighbours;
mod old_disks;
mod orders;
mod outages;
mod outlines;
mod paced_groups;
mod pacing;
mod programs;
mod pubsub;
mod read_only;
mod reads;
mod rebuilds;
mod redis_port;
mod relays;
mod repairs;
mod resets;
mod retries;
mod scrubs;
mod slow_disks;
mod slow_links;
mod snapshots;
mod source_bucket;
mod split_bucket;
mod splits;
mod stale_reads;
mod stalls;
mod starts;
mod strict_buckets;
mod tables;
mod tombstones;
mod trims;
mod upgrade_hold;
mod watches;

use std::panic::catch_unwind;
use std::sync::Mutex;
use std::thread;

use crate::checkers::Violation;

/// Takes a seed, and panics if a promise is broken.
pub type Scenario = fn(u64);

/// Lists the scenarios of each module with their names, and makes a test of each.
macro_rules! scenarios {
    ($($module:ident: [$($function:ident),+ $(,)?])+) => {
        const SCENARIOS: &[(&str, Scenario)] = &[$($(
            (concat!(stringify!($module), "::", stringify!($function)), $module::$function),
        )+)+];

        #[cfg(test)]
        mod tests {$(
            mod $module {$(
                #[test]
                #[ignore = "takes seconds: cargo xtask ci tests"]
                fn $function() {
                    crate::scenarios::$module::$function(0);
                }
            )+}
        )+}
    };
}

scenarios! {
    announcements: [
        a_node_drains_without_a_majority,
        a_proposal_is_overtaken,
        proposals_are_lost_and_the_leader_dies,
        the_node_hears_late_of_the_decision,
    ]
    backup_tasks: [
        a_claim_is_lost_and_the_leader_dies,
        a_claim_outlasts_its_job,
        a_node_drains_after_a_lost_claim,
        a_worker_dies_and_its_result_comes_late,
        a_worker_is_removed,
        nobody_follows_a_long_task,
        the_worker_of_a_long_task_dies,
        two_nodes_claim_one_task,
    ]
    batches: [
        a_field_waits_for_its_sync,
        a_later_put_is_stamped_below_an_earlier_one,
        a_replica_hears_no_reads,
        one_of_two_peers_differs,
        the_reader_has_missed_a_clear,
        the_reader_has_missed_a_put,
    ]
    bulk: [
        an_import_meets_a_busy_replica,
        an_import_shares_a_link_below_its_floor,
        an_import_shares_a_narrow_link,
        an_import_waits_for_slow_syncs,
    ]
    chains: [a_chain_is_cut_short_when_it_is_computed_again]
    cleared_hashes: [
        a_delete_misses_an_earlier_write,
        a_fast_clock_has_written_a_field,
        the_next_life_of_a_hash_arrives_during_a_write,
        two_replicas_fill_an_expired_hash_again,
    ]
    clock_steps: [
        a_node_crashes_after_a_step_back,
        all_clocks_step,
        all_nodes_crash_after_a_write_to_one,
        all_nodes_crash_and_start_with_earlier_clocks,
        all_nodes_restart_with_earlier_clocks,
        the_network_parts_after_a_step_back,
    ]
    clock_ties: [a_slow_clock_wins_a_tie_and_is_outvoted]
    conversion: [
        a_bucket_is_converted_under_load,
        a_conversion_is_aborted_without_its_copy,
    ]
    copies: [
        a_bucket_is_dropped_and_made_again,
        a_fallback_that_has_stamped_becomes_the_replica,
        a_former_replica_returns_and_stamps,
        a_key_is_deleted_beside_an_aborted_copy,
        a_record_of_the_source_is_damaged,
        n_is_lowered_while_replicas_are_down,
        the_disk_of_the_target_fills,
        the_source_alone_has_a_sibling,
        the_source_alone_has_a_write_and_is_away,
        the_source_is_lost,
        the_source_is_wanted_back_at_once,
        the_target_is_ready_and_loses_its_disk,
    ]
    counters: [
        a_fold_meets_a_step_in_a_hint,
        a_reset_follows_the_share_of_a_fast_clock,
        a_share_comes_back_without_its_last_step,
        an_expire_comes_after_a_deletion,
        the_owner_of_a_share_misses_its_fold,
        two_replicas_start_a_counter_again,
    ]
    damage: [
        a_damaged_file_ends_with_the_record,
        a_hint_meets_the_only_copy,
        the_clock_is_set_back_after_a_scrub,
        the_only_record_of_a_flush_is_damaged,
    ]
    data_centres: [
        a_disk_is_lost_while_a_far_node_is_down,
        a_further_site_joins_and_is_cut_off,
        a_link_is_too_narrow_for_the_writes,
        a_node_restarts_during_a_cut,
        a_site_catches_up_over_a_narrow_link,
        each_site_has_its_own_clock,
    ]
    etcd: [a_follower_is_cut_off]
    fences: [
        a_former_replica_starts_on_a_restored_disk,
        a_late_reader_asks_a_removed_source,
        a_late_reader_asks_the_source,
        a_replica_leaves_and_returns_within_a_put,
        a_strict_read_comes_just_before_the_switch,
        an_answer_outlasts_a_restart,
        the_leader_dies_and_a_step_comes_again,
    ]
    field_counts: [
        a_counted_member_waits_for_its_sync,
        a_counted_set_is_deleted_and_begun_again,
        a_large_count_crosses_the_wire,
        each_replica_has_missed_another_member,
        members_come_while_a_set_is_counted,
    ]
    following: [
        a_copy_replaces_no_keys,
        a_forced_switch_has_whole_transactions,
        a_forced_switch_opens_the_complete_copy,
        a_lock_and_a_request_id_outlast_a_switch,
        a_rescued_group_stays_retired,
        a_split_source_is_flushed_while_it_sweeps,
        a_standby_follows_and_takes_over,
        a_standby_that_is_too_far_behind_is_made_again,
        a_switch_dies_at_every_step,
        late_batches_change_nothing,
        only_the_source_expires_keys,
    ]
    full_disks: [disks_fill_in_turn_and_then_together]
    growth: [
        a_bucket_that_a_split_would_hurt_stays_whole,
        a_busy_leader_shares_its_work,
        a_list_is_renamed_during_the_first_split,
        a_renamed_list_is_written_while_it_moves,
        pipelined_readers_let_a_writer_through,
        the_nodes_that_the_autoscaler_adds_get_work,
    ]
    idle_groups: [
        a_follower_of_an_idle_group_is_paused,
        all_nodes_of_an_idle_group_crash,
        an_idle_leader_is_left_with_one_follower_of_four,
        the_leader_of_an_idle_group_is_cut_off,
    ]
    joins: [
        a_join_arrives_after_the_removal,
        a_join_is_lost_and_the_leader_dies,
        two_nodes_are_proposed_for_one_id,
    ]
    late_primaries: [
        a_primary_is_late_for_a_while,
        a_primary_is_too_busy_for_some_appends,
        a_primary_returns_before_its_forwards_arrive,
        a_primary_steps_aside_during_an_update,
        all_nodes_are_late_for_a_while,
    ]
    listings: [
        a_hash_is_deleted_and_written_again,
        a_put_waits_for_the_disk_of_one_replica,
        a_replica_hears_nothing,
        the_lister_has_missed_a_delete,
        the_lister_has_missed_a_put,
    ]
    locks: [
        a_coordinator_dies_with_its_locks,
        a_leader_moves_away_among_wide_locks,
        a_lock_holds_up_the_first_waiter,
        a_scan_meets_a_flush,
    ]
    losses: [
        a_block_is_corrupt_at_all_replicas,
        a_field_is_corrupt_at_all_replicas,
        a_group_is_rescued_without_a_block,
        a_lost_key_is_deleted,
        a_lost_record_is_transferred,
        all_replicas_are_removed,
        all_replicas_are_wiped_and_one_restarts,
        an_old_disk_waits_for_its_replacement,
    ]
    machines: [
        each_machine_crashes,
        only_one_machine_is_left,
        the_machine_of_the_founder_crashes,
        the_nodes_name_other_machines,
    ]
    members: [
        a_dismissed_fallback_has_the_last_hint_and_no_successor,
        a_node_hears_of_a_rescue_and_of_no_leader,
        a_removed_node_returns,
        a_survivor_has_had_a_bad_network,
        all_replicas_and_a_target_are_removed,
        the_load_swings_across_the_thresholds,
        the_only_replica_is_removed_in_a_move,
        the_only_replica_is_removed_while_a_hint_waits,
        the_voters_are_lost_while_a_replica_leaves,
        two_nodes_join_under_one_name,
    ]
    neighbours: [
        a_bucket_floods_a_node,
        a_bucket_writes_long_values,
        another_bucket_narrows_the_window,
        an_idle_bucket_leaves_the_window_wide,
        a_table_has_costly_jobs,
        a_large_transaction_is_one_entry,
        all_nodes_meet_a_quota_of_requests,
        a_bucket_fills_up_and_is_emptied,
    ]
    old_disks: [
        a_bucket_loses_a_write,
        a_peer_returns_that_remembers_a_wiped_disk,
        the_cluster_group_loses_an_entry,
    ]
    orders: [
        a_member_hears_late_of_the_decision,
        a_voter_of_three_is_removed_just_after_its_death,
        another_decision_comes_first,
        only_a_repeat_gets_a_verdict,
        the_first_proposal_is_lost,
        the_verdict_is_lost,
    ]
    outages: [
        a_clock_is_some_seconds_off,
        a_follower_misses_an_expiry,
        a_voter_misses_an_uncounted_outage,
        all_clocks_step_just_before_the_outage,
        all_nodes_are_down,
        nodes_start_and_stop_without_a_majority,
        one_clock_is_wrong_after_the_outage,
        the_clock_of_a_sole_voter_is_wrong,
        the_outage_interrupts_a_split,
        the_outage_is_longer_than_the_feed,
        the_time_services_are_late,
    ]
    outlines: [
        a_new_leader_tells_the_ttl_and_then_the_value,
        a_strict_read_writes_back,
        one_replica_has_missed_a_delete,
        the_first_fields_of_a_hash_are_deleted,
    ]
    paced_groups: [
        a_bucket_is_dropped_beside_busy_threads,
        a_snapshot_comes_from_busy_members,
        a_split_meets_busy_threads,
    ]
    pacing: [
        a_move_ends_although_clients_always_wait,
        a_move_meets_busy_threads,
        a_move_shares_a_narrow_disk,
        a_move_shares_a_narrow_link,
        a_node_stalls_once,
    ]
    programs: [
        a_transaction_meets_siblings,
        a_transaction_needs_more_than_it_has_read,
        all_nodes_redeem_one_code,
        two_data_centres_drain_a_counter,
    ]
    pubsub: [
        a_leader_is_deposed_before_it_publishes,
        a_publisher_goes,
        messages_are_lost_between_nodes,
    ]
    read_only: [
        a_node_that_has_not_heard_takes_no_write,
        an_available_bucket_is_closed_once_its_replicas_have_all_writes,
    ]
    reads: [
        a_deposed_leader_keeps_one_of_four_followers,
        a_followers_read_meets_a_corrupt_record,
        a_followers_read_shows_nothing_uncommitted,
        a_read_takes_one_round_trip_and_outlasts_a_silent_follower,
    ]
    rebuilds: [
        a_record_is_damaged_between_two_sources,
        the_only_complete_replica_is_unreadable,
    ]
    redis_port: [
        a_database_is_first_used_on_slow_disks,
        a_database_is_used_and_dropped,
        registry_changes_on_a_bad_network,
        the_primary_dies,
    ]
    relays: [
        a_write_is_lost_on_its_way_to_the_relay,
        a_write_reaches_its_relay_minutes_late,
    ]
    repairs: [
        a_page_outlasts_a_move,
        a_page_outlasts_tombstone_gc,
        a_replica_returns_with_a_slow_disk,
        a_replica_returns_without_trees,
        buckets_are_dropped_beside_writes,
    ]
    resets: [
        a_field_arrives_without_its_head,
        a_fold_meets_a_reset,
        a_fold_meets_an_expired_share,
        a_head_arrives_without_its_field,
        a_key_begins_its_next_life,
        a_key_is_created_on_both_sides,
        a_renewal_is_cut_off,
        a_set_comes_between_a_reset_and_an_increment,
        an_export_is_older_than_an_expiry,
        an_export_has_a_deleted_share,
        an_import_meets_a_newer_hash,
        an_export_follows_a_flush,
        a_field_outlives_the_expiry_of_its_head,
        resets_spare_what_they_have_not_seen,
        writes_outlive_a_del_and_still_expire,
    ]
    retries: [a_fallback_answers_before_the_replica]
    scrubs: [
        a_node_restarts_in_every_pass,
        clients_leave_no_time,
    ]
    slow_disks: [
        a_burst_meets_healthy_disks,
        a_follower_is_slow,
        a_slow_follower_loses_the_log_again_and_again,
        one_replica_of_three_is_slow,
        short_puts_make_long_records,
        the_fallback_is_slow,
        the_only_replica_is_slow,
    ]
    slow_links: [
        a_large_write_and_its_read_take_long,
        a_leader_falls_silent_on_busy_links,
        each_page_of_a_snapshot_takes_long,
    ]
    snapshots: [a_late_status_meets_the_last_page]
    splits: [a_reassignment_comes_too_late]
    stale_reads: [
        a_follower_is_cut_off,
        all_members_lose_power,
    ]
    stalls: [
        a_forward_is_given_up,
        a_forward_is_still_awaited,
    ]
    starts: [
        a_node_starts_with_a_wrong_clock,
        a_sync_outlasts_its_process,
        a_wiped_node_dies_in_its_first_moment,
        a_wiped_node_is_given_an_old_ring,
        an_old_disk_loses_the_peers_that_know_better,
        the_ring_comes_after_the_deadline,
    ]
    strict_buckets: [two_replicas_are_down]
    tables: [the_deletion_of_items_is_not_committed]
    tombstones: [
        a_copy_stands_still,
        a_former_fallback_is_restored_just_before_a_collection,
        a_former_replica_cleans_up_late,
        a_greeting_outlasts_a_collection,
        a_hash_is_deleted,
        a_hint_outlasts_the_wait,
        a_key_is_deleted_after_the_first_walk,
        a_replica_keeps_an_expired_counter,
        a_replica_misses_a_delete_for_long,
        a_replica_misses_the_agreement,
        a_tombstone_reaches_a_replica_late,
        an_old_disk_delivers_a_hint_to_itself,
        an_old_disk_has_a_hint_of_a_memory_bucket,
        the_clocks_jump_within_the_wait,
        the_primary_misses_a_field,
        the_primary_misses_a_persist,
        the_replicas_differ_at_the_first_try,
    ]
    trims: [a_trim_outlasts_a_split_and_a_leader]
    upgrade_hold: [
        a_hold_ends_after_a_node_has_gone_back,
        a_hold_races_with_the_last_restart,
        all_nodes_go_back_and_are_upgraded_again,
        the_last_old_node_is_removed_right_after_a_hold,
    ]
    watches: [a_backup_lets_watchers_read_no_more_than_before]
}

/// The scenario that is named `module::function`.
#[must_use]
pub(crate) fn find(name: &str) -> Option<Scenario> {
    let (_, scenario) = SCENARIOS.iter().find(|(listed, _)| *listed == name)?;
    Some(*scenario)
}

pub fn play(scenario: Scenario, seed: u64) -> Result<(), Violation> {
    catch_unwind(|| scenario(seed)).or_else(|panic| Violation::new("scenario", Violation::of_panic(&*panic).what))
}

/// Runs the scenarios whose names begin with `prefix`, with so many seeds and on all processors. Returns the first
/// failure of each, as text.
#[must_use]
pub fn failures(prefix: &str, seeds: u64) -> Vec<String> {
    let first_failure = |&(name, scenario): &(&str, Scenario)| {
        (0..seeds).find_map(|seed| {
            let violation = play(scenario, seed).err()?;
            Some(format!("{name}, seed {seed}: {}", violation.what))
        })
    };
    let chosen = Vec::from_iter(SCENARIOS.iter().filter(|(name, _)| name.starts_with(prefix)));
    if chosen.is_empty() {
        return vec![format!("no scenario's name begins with `{prefix}`")];
    }
    let queue = Mutex::new(chosen.into_iter());
    let next = || queue.lock().expect("no holder panics").next();
    let work = || Vec::from_iter(std::iter::from_fn(next).filter_map(first_failure));
    let processors = thread::available_parallelism().map_or(2, usize::from);
    thread::scope(|scope| {
        let workers = Vec::from_iter((0..processors).map(|_| scope.spawn(work)));
        let results = workers
            .into_iter()
            .map(|worker| worker.join().expect("`play` catches panics"));
        results.flatten().collect()
    })
}
