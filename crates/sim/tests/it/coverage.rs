//! Runs meet their required situations. Only long sweeps check the whole coverage; these tests show sooner that a
//! change has made a situation impossible. Each ends at the first seed that meets its situation.

use torc_sim::coverage::{MergingEvent, Situation};
use torc_sim::excuses::Excuse;
use torc_sim::run::run;
use torc_sim::setup::Setup;
use torc_sim::setup::kinds::{KINDS, RunKind};
use torc_sim::setup::ring_changes::Action;

/// Many times as many as it takes on average.
const SEEDS_MAX: u64 = 2_000;

/// Runs those seeds of a kind whose setup fits, until one meets the situation. All of them must be clean.
fn is_met(situation: Situation, kind: RunKind, fits: fn(&Setup) -> bool) {
    let seeds = (kind.seed(0)..kind.seed(SEEDS_MAX)).filter(|seed| fits(&Setup::draw(*seed)));
    for seed in seeds {
        let report = run(seed, 0);
        assert_eq!(report.violation, None, "cargo xtask repro {seed}");
        if report.met.contains(&situation) {
            return;
        }
    }
    panic!("no run of {kind:?} has met {situation:?}");
}

#[test]
fn a_node_that_stays_alone_secures_its_cluster() {
    is_met(Situation::SecuredAlone, RunKind::Access, |setup| {
        setup.nodes == 1 && setup.access.is_some_and(|plan| plan.spares == 0)
    });
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn the_shares_of_a_counter_are_folded() {
    is_met(Situation::Merging(MergingEvent::Fold), RunKind::Merging, |_| true);
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn an_expired_counter_is_collected_in_two_steps() {
    is_met(
        Situation::Merging(MergingEvent::ErasureCollected),
        RunKind::Merging,
        |setup| setup.tombstone_gc.is_some(),
    );
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn an_order_lets_a_member_leave() {
    is_met(Situation::LeaveDecided, RunKind::Consistent, |setup| {
        (setup.ring.as_ref()).is_some_and(|plan| plan.actions.contains(&Action::Leave))
    });
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn an_order_removes_a_node_that_still_runs() {
    is_met(Situation::RunningNodeRemoved, RunKind::Access, |setup| setup.nodes > 3);
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_peer_that_hears_late_of_a_removal_reaches_the_removed_node() {
    is_met(Situation::RemovedNodeReached, RunKind::Consistent, |setup| {
        setup.nodes >= 5 && (setup.ring.as_ref()).is_some_and(|plan| plan.actions.contains(&Action::GiveUp))
    });
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn a_rescue_recovers_a_split_that_the_child_or_the_map_has_lost() {
    is_met(Situation::RescueUsesKeptCopy, RunKind::SplitRescue, |_| true);
    is_met(Situation::RescueForgetsGroup, RunKind::SplitRescue, |_| true);
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn every_required_excuse_is_used_by_a_clean_run() {
    for row in KINDS {
        let mut unused = Excuse::due_in(row.kind).to_vec();
        let mut seeds = row.kind.seed(0)..row.kind.seed(SEEDS_MAX);
        while !unused.is_empty() {
            let Some(seed) = seeds.next() else {
                panic!("no run of {} has used {unused:?}", row.name)
            };
            let report = run(seed, 0);
            assert_eq!(report.violation, None, "cargo xtask repro {seed}");
            unused.retain(|excuse| !report.met.contains(&Situation::Excused(*excuse)));
        }
    }
}
