//! Simulation of a consistent (Raft-replicated) bucket. Clients call it at all nodes while faults are injected and the
//! ring changes. Then the faults stop, its Raft groups must converge and serve again, and the history is checked.

mod checkers;
mod etcd;
mod history;
mod record_names;
mod run;
mod split;
mod split_tables;
mod tables;
mod views;
mod whole;

use crate::consistent::run::{ConsistentRun, run_with};
use crate::report::Report;
use crate::setup::consistent::GroupPlan;
use crate::setup::kinds::RunKind;
use crate::world::World;

pub(crate) fn run(plan: &GroupPlan, world: World, keeps_trace: bool) -> Report {
    match world.setup.kind {
        RunKind::Consistent => run_with::<whole::WholeBucketClients>(plan, world, keeps_trace, ConsistentRun::play),
        RunKind::Etcd => run_with::<etcd::EtcdClients>(plan, world, keeps_trace, ConsistentRun::play),
        RunKind::Tables => run_with::<tables::TableClients>(plan, world, keeps_trace, ConsistentRun::play),
        RunKind::Split | RunKind::Flushes => {
            run_with::<split::ListClients>(plan, world, keeps_trace, ConsistentRun::play)
        }
        RunKind::Pipelines => run_with::<split::Pipelines>(plan, world, keeps_trace, ConsistentRun::play),
        RunKind::Growth => run_with::<split::Growth>(plan, world, keeps_trace, ConsistentRun::play),
        RunKind::SplitRescue => run_with(plan, world, keeps_trace, |run| {
            run.play_rescue(ConsistentRun::judge_rescued_lists)
        }),
        RunKind::SplitTables => {
            run_with::<split_tables::SplitTableClients>(plan, world, keeps_trace, ConsistentRun::play)
        }
        RunKind::SplitTablesRescue => run_with(plan, world, keeps_trace, |run| {
            run.play_rescue(ConsistentRun::judge_rescued_tables)
        }),
        kind => unreachable!("a run of the kind {kind:?} has no consistent bucket"),
    }
}
