//! Planted bugs that need a rare order of events. Each must fail the test that stages this order.

use std::panic::catch_unwind;

use crate::base::mutants::{Mutant, plant};
use crate::raft::tests::{members, traps};

#[test]
fn each_planted_bug_fails_its_test() {
    let passes = |mutant, test: fn()| {
        plant(Some(mutant));
        let result = catch_unwind(test);
        plant(None);
        result.is_ok().then_some(mutant)
    };
    let missed = [
        passes(
            Mutant::OldTermCounted,
            traps::an_entry_of_an_old_term_is_not_committed_by_counting,
        ),
        passes(Mutant::LateAppendCuts, traps::a_late_message_cuts_off_nothing),
        passes(
            Mutant::TwoChanges,
            members::no_change_begins_before_the_last_one_is_committed,
        ),
        passes(
            Mutant::ChangeBeforeOwnEntry,
            members::a_leader_changes_no_members_before_an_entry_of_its_term_is_committed,
        ),
        passes(Mutant::TrimsWhileCopying, members::nobody_trims_what_a_copy_needs),
        passes(
            Mutant::CopiesNeedlessly,
            members::a_log_that_goes_on_is_kept_when_records_are_copied,
        ),
        passes(
            Mutant::PromotedTooEarly,
            members::who_lacks_records_neither_joins_nor_leads,
        ),
        passes(
            Mutant::RemovedVoterGoesLast,
            members::five_voters_shrink_to_three_without_the_vote_of_a_lost_one,
        ),
    ];
    assert!(missed.iter().all(Option::is_none), "not caught: {missed:?}");
}
