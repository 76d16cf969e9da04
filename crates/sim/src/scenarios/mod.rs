//! Scenarios: orders of events that random runs seldom or never make, staged step by step in the simulated world. The
//! seed draws only the delays. Each scenario asserts what was promised, and must fail once its *mutant*, a deliberately
//! planted bug, is turned on.

mod batches;
mod bulk;
mod clock_steps;
mod clock_ties;
mod copies;
mod counters;
mod fences;
mod fixture;
mod full_disks;
mod idle_groups;
mod listings;
mod locks;
mod machines;
mod members;
mod old_disks;
mod orders;
mod paced_groups;
mod pacing;
mod redis_port;
mod repairs;
mod scrubs;
mod slow_disks;
mod slow_links;
mod split_bucket;
mod splits;
mod stale_reads;
mod tombstones;
mod trims;

use std::panic::catch_unwind;

use torc_core::base::mutants::Mutant;

use crate::checkers::Violation;

/// Takes a seed, and panics if a promise is broken.
pub type Scenario = fn(u64);

const SCENARIOS: &[(Mutant, Scenario)] = &[
    (Mutant::OldAckCounts, fences::a_replica_leaves_and_returns_within_a_put),
    (Mutant::OperationIdsRestart, fences::an_answer_outlasts_a_restart),
    (
        Mutant::BatchHidesWinner,
        batches::a_later_put_is_stamped_below_an_earlier_one,
    ),
    (Mutant::CopiesUncompared, batches::the_reader_has_missed_a_put),
    (Mutant::LeaverNotTold, fences::a_late_reader_asks_the_source),
    (Mutant::StayersNotTold, fences::a_late_reader_asks_a_removed_source),
    (
        Mutant::WriteBackOneSide,
        fences::a_strict_read_comes_just_before_the_switch,
    ),
    (Mutant::ArrivedTwice, fences::the_leader_dies_and_a_step_comes_again),
    (
        Mutant::WritesOnOldRing,
        fences::a_former_replica_starts_on_a_restored_disk,
    ),
    (Mutant::StatesUncompared, old_disks::the_cluster_group_loses_an_entry),
    (Mutant::CommittedUncompared, old_disks::a_bucket_loses_a_write),
    (
        Mutant::OldMemoryTakesMemberId,
        old_disks::a_peer_returns_that_remembers_a_wiped_disk,
    ),
    (Mutant::GcBesideFormer, copies::a_key_is_deleted_beside_an_aborted_copy),
    (Mutant::GcEarly, tombstones::a_tombstone_reaches_a_replica_late),
    (
        Mutant::OldTimestampIsAge,
        tombstones::a_tombstone_reaches_a_replica_late,
    ),
    (
        Mutant::AgeAtPrimaryAlone,
        tombstones::a_tombstone_reaches_a_replica_late,
    ),
    (
        Mutant::ExpiryDecidedLocally,
        tombstones::a_tombstone_reaches_a_replica_late,
    ),
    (
        Mutant::GcWithoutAReplica,
        tombstones::a_replica_misses_a_delete_for_long,
    ),
    (Mutant::GcWithHint, tombstones::a_hint_outlasts_the_wait),
    (Mutant::GcUnderGoal, tombstones::a_copy_stands_still),
    (Mutant::AgeOutlastsMove, tombstones::a_former_replica_cleans_up_late),
    (Mutant::FieldJudgedByPrimary, tombstones::the_primary_misses_a_persist),
    (Mutant::HeadGoesWithFields, tombstones::a_hash_is_deleted),
    (
        Mutant::DeathUnexpected,
        tombstones::a_key_is_deleted_after_the_first_walk,
    ),
    (Mutant::DeadByTheClockNow, tombstones::the_clocks_jump_within_the_wait),
    (Mutant::HeadGoesBeforeFields, tombstones::the_primary_misses_a_field),
    (
        Mutant::SkippedNotRevisited,
        tombstones::the_replicas_differ_at_the_first_try,
    ),
    (Mutant::CollectedRepaired, tombstones::a_replica_misses_the_agreement),
    (Mutant::CollectedForEver, tombstones::a_replica_misses_the_agreement),
    (
        Mutant::ClearedDotsForgotten,
        copies::a_former_replica_returns_and_stamps,
    ),
    (
        Mutant::CounterCollectedAtOnce,
        tombstones::a_replica_keeps_an_expired_counter,
    ),
    (Mutant::ClearedAtPresent, counters::two_replicas_start_a_counter_again),
    (Mutant::ErasedUpToExpire, counters::an_expire_comes_after_a_deletion),
    (
        Mutant::ClosedShareExtended,
        counters::the_owner_of_a_share_misses_its_fold,
    ),
    (
        Mutant::ShareDefeatsReset,
        counters::a_reset_follows_the_share_of_a_fast_clock,
    ),
    (
        Mutant::ShareExtendedAfterMove,
        counters::a_share_comes_back_without_its_last_step,
    ),
    (Mutant::FoldMissesHints, counters::a_fold_meets_a_step_in_a_hint),
    (Mutant::FingerprintIgnored, copies::the_source_alone_has_a_sibling),
    (Mutant::FormerJoins, copies::the_source_is_wanted_back_at_once),
    (
        Mutant::OwnDotAgain,
        copies::a_fallback_that_has_stamped_becomes_the_replica,
    ),
    (Mutant::DamageUnsaid, copies::a_record_of_the_source_is_damaged),
    (Mutant::GoneUnsaid, copies::the_source_alone_has_a_write_and_is_away),
    (Mutant::LostSourceUnread, copies::the_source_is_lost),
    (Mutant::FullStillCopies, copies::the_disk_of_the_target_fills),
    (Mutant::BucketIdReused, copies::a_bucket_is_dropped_and_made_again),
    (Mutant::FallbacksGoFirst, copies::n_is_lowered_while_replicas_are_down),
    (Mutant::SummarySparesUnasked, listings::a_replica_hears_nothing),
    (Mutant::ScrubAtLeisure, scrubs::clients_leave_no_time),
    (Mutant::ScrubBeginsAnew, scrubs::a_node_restarts_in_every_pass),
    (Mutant::DigestsUncompared, listings::the_lister_has_missed_a_put),
    (Mutant::SummaryOfNamesAlone, listings::the_lister_has_missed_a_delete),
    (
        Mutant::SummaryUndurable,
        listings::a_put_waits_for_the_disk_of_one_replica,
    ),
    (Mutant::BannedAccepted, members::a_removed_node_returns),
    (
        Mutant::RescueTrustsRing,
        members::the_voters_are_lost_while_a_replica_leaves,
    ),
    (
        Mutant::LastCopyCalledOff,
        members::the_only_replica_is_removed_in_a_move,
    ),
    (
        Mutant::LastHintDropped,
        members::the_only_replica_is_removed_while_a_hint_waits,
    ),
    (Mutant::HeirsGoTogether, members::all_replicas_and_a_target_are_removed),
    (Mutant::OldReadyCounts, copies::the_target_is_ready_and_loses_its_disk),
    (Mutant::NameTaken, members::two_nodes_join_under_one_name),
    (Mutant::ProposedOnce, orders::the_first_proposal_is_lost),
    (Mutant::AnsweredBeforeKnown, orders::a_member_hears_late_of_the_decision),
    (Mutant::UndecidedIsNotApplied, orders::the_verdict_is_lost),
    (Mutant::RefusedRepeatIsNotApplied, orders::only_a_repeat_gets_a_verdict),
    (Mutant::StaleNotRebuilt, orders::another_decision_comes_first),
    (Mutant::ReplicasShareMachine, machines::each_machine_crashes),
    (Mutant::VotersShareMachine, machines::the_machine_of_the_founder_crashes),
    (Mutant::MachineUnplanned, machines::the_nodes_name_other_machines),
    (Mutant::NoRest, members::the_load_swings_across_the_thresholds),
    (Mutant::LinkFlooded, pacing::a_move_shares_a_narrow_link),
    (Mutant::NeverYields, pacing::a_move_shares_a_narrow_disk),
    (Mutant::BudgetStaysLow, pacing::a_move_meets_busy_threads),
    (Mutant::NoFloor, pacing::a_move_ends_although_clients_always_wait),
    (
        Mutant::SnapshotSourceNotSpared,
        paced_groups::a_snapshot_comes_from_busy_members,
    ),
    (Mutant::StallNotMadeUp, pacing::a_node_stalls_once),
    (
        Mutant::OldSourceNotSpared,
        pacing::a_move_comes_from_the_previous_release,
    ),
    (
        Mutant::ClearingUnpaced,
        paced_groups::a_bucket_is_dropped_beside_busy_threads,
    ),
    (Mutant::SplitUnpaced, paced_groups::a_split_meets_busy_threads),
    (Mutant::BalanceRestartsSplit, paced_groups::a_split_meets_busy_threads),
    (Mutant::SourceNotSpared, pacing::a_move_meets_busy_threads),
    (Mutant::BulkUnpaced, bulk::an_import_meets_a_busy_replica),
    (Mutant::BulkIgnoresPeers, bulk::an_import_meets_a_busy_replica),
    (Mutant::BulkIsItsOwnClient, bulk::an_import_meets_a_busy_replica),
    (Mutant::BulkWaitsUntilItFails, bulk::an_import_meets_a_busy_replica),
    (Mutant::BulkFloods, bulk::an_import_shares_a_narrow_link),
    (Mutant::BulkHasNoFloor, bulk::an_import_waits_for_slow_syncs),
    (Mutant::BulkFloorQueues, bulk::an_import_shares_a_link_below_its_floor),
    (Mutant::MergesUnbounded, slow_disks::one_replica_of_three_is_slow),
    (Mutant::StampsUnbounded, slow_disks::the_only_replica_is_slow),
    (Mutant::GrowthUncharged, slow_disks::short_puts_make_long_records),
    (Mutant::HintsUnbounded, slow_disks::the_fallback_is_slow),
    (Mutant::BusyReplicaLost, slow_disks::a_burst_meets_healthy_disks),
    (Mutant::IgnoresBackpressure, slow_disks::a_follower_is_slow),
    (
        Mutant::DroppedLogUncounted,
        slow_disks::a_slow_follower_loses_the_log_again_and_again,
    ),
    (Mutant::MissedWritesUnnoted, repairs::a_replica_returns_without_trees),
    (Mutant::DroppedStaysInTree, repairs::buckets_are_dropped_beside_writes),
    (Mutant::RepairsUnawaited, repairs::a_replica_returns_with_a_slow_disk),
    (Mutant::FormerTakesWrites, repairs::a_page_outlasts_a_move),
    (Mutant::LateAnswerMerged, repairs::a_page_outlasts_tombstone_gc),
    (Mutant::DatabaseIdReused, redis_port::a_database_is_used_and_dropped),
    (
        Mutant::CreationFloodsLog,
        redis_port::a_database_is_first_used_on_slow_disks,
    ),
    (
        Mutant::CreationUsesUpFoundingWait,
        redis_port::a_database_is_first_used_on_slow_disks,
    ),
    (Mutant::LostChangeSkipped, redis_port::registry_changes_on_a_bad_network),
    (
        Mutant::LastChangeUnnoticed,
        redis_port::registry_changes_on_a_bad_network,
    ),
    (Mutant::DeadPrimaryNamed, redis_port::the_primary_dies),
    (Mutant::LagIsSilence, slow_links::a_large_write_and_its_read_take_long),
    (
        Mutant::LagExcusesForEver,
        slow_links::a_leader_falls_silent_on_busy_links,
    ),
    (Mutant::SlowPageGivenUp, slow_links::each_page_of_a_snapshot_takes_long),
    (Mutant::FoundedChildReplaced, splits::a_reassignment_comes_too_late),
    (Mutant::NewLeaderVouches, stale_reads::all_members_lose_power),
    (Mutant::StaleForEver, stale_reads::a_follower_is_cut_off),
    (
        Mutant::QuiescentTimeUnsaved,
        idle_groups::all_nodes_of_an_idle_group_crash,
    ),
    (
        Mutant::QuiescenceUnreported,
        idle_groups::the_leader_of_an_idle_group_is_cut_off,
    ),
    (
        Mutant::ReportsWithoutMajority,
        idle_groups::an_idle_leader_is_left_with_one_follower_of_four,
    ),
    (
        Mutant::StalledReportTrusted,
        idle_groups::a_follower_of_an_idle_group_is_paused,
    ),
    (Mutant::ClaimsUnranked, locks::a_lock_holds_up_the_first_waiter),
    (Mutant::LocksOutlastConnection, locks::a_coordinator_dies_with_its_locks),
    (
        Mutant::OneFullDiskDropsFeed,
        full_disks::disks_fill_in_turn_and_then_together,
    ),
    (Mutant::StepBackUnnoticed, clock_steps::all_clocks_step),
    (
        Mutant::MajorityClockIgnored,
        clock_steps::a_node_crashes_after_a_step_back,
    ),
    (
        Mutant::ClockAheadStandsStill,
        clock_steps::the_network_parts_after_a_step_back,
    ),
    (
        Mutant::StoppedClockForgotten,
        clock_steps::all_nodes_restart_with_earlier_clocks,
    ),
    (
        Mutant::CommitPassesClockMark,
        clock_steps::all_nodes_crash_and_start_with_earlier_clocks,
    ),
    (
        Mutant::ClockMarkOnlyWithCommits,
        clock_steps::all_nodes_crash_after_a_write_to_one,
    ),
    (
        Mutant::DisputedClockDatesRequests,
        clock_ties::a_slow_clock_wins_a_tie_and_is_outvoted,
    ),
];

/// The scenario that must fail with each planted bug of [`torc_txn::mutants::Mutant::OF_TRIMS`].
pub(crate) const OF_TRIMS: Scenario = trims::a_trim_outlasts_a_split_and_a_leader;

/// The scenario that fails with this bug, if there is one.
#[must_use]
#[cfg(feature = "mutants")]
pub(crate) fn catching(mutant: Mutant) -> Option<Scenario> {
    SCENARIOS
        .iter()
        .find(|scenario| scenario.0 == mutant)
        .map(|scenario| scenario.1)
}

pub fn play(scenario: Scenario, seed: u64) -> Result<(), Violation> {
    catch_unwind(|| scenario(seed)).or_else(|panic| Violation::new("scenario", Violation::of_panic(&*panic).what))
}

/// Runs all scenarios with so many seeds; returns the first failure of each, as text.
#[must_use]
pub fn failures(seeds: u64) -> Vec<String> {
    let first = |&(bug, scenario): &(Mutant, Scenario)| {
        (0..seeds).find_map(|seed| {
            Some(format!(
                "that of {bug:?}, seed {seed}: {}",
                play(scenario, seed).err()?.what
            ))
        })
    };
    let of_trims = (0..seeds).find_map(|seed| {
        let violation = play(OF_TRIMS, seed).err()?;
        Some(format!("that of trims, seed {seed}: {}", violation.what))
    });
    SCENARIOS.iter().filter_map(first).chain(of_trims).collect()
}
