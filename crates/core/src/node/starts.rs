//! Starts the operation for a command: here, or as a forward to the replica that should run it.

use std::rc::Rc;

use crate::available::coordinator::fold::Folding;
use crate::available::coordinator::forward::Forwarding;
use crate::available::coordinator::lifecycle::Meta;
use crate::available::coordinator::validate::CheckedTarget;
use crate::available::coordinator::{Operation, put_checks, validate};
use crate::available::eligibility::{can_stamp, is_able_to_stamp, rank};
use crate::base::id::OpId;
use crate::base::limits::{OPERATIONS_MAX, TIMEOUT_MS_DEFAULT};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::model::causality::ShareLimits;
use crate::model::command::Command;
use crate::model::key::RecordKey;
use crate::model::keyspace::program::ProgramRunner;
use crate::model::outcome::{Cause, Failure, Outcome};
use crate::model::quorum::Replica;
use crate::node::Node;
use crate::site::failed_folds::FailedFold;
use crate::site::local::{Origin, RunsAt};

impl Node {
    /// Begins a command whose outcome goes to `origin`: here, or at a replica if this node may not run it.
    pub(super) fn begin(&mut self, origin: Origin, mut command: Command, deadline: Time, runs_at: RunsAt) {
        if let Command::Call(call) = command {
            return self.consistent.call(origin, call, deadline, &mut self.site);
        }
        if self.is_fenced(&command) {
            return self
                .site
                .finish(origin, Outcome::Failed(Failure::refused(Cause::ReadOnly)));
        }
        // The node that has forwarded a command has decided whether it is strict.
        if !matches!(origin, Origin::Forwarder(..)) {
            command.follow_strictness(&self.site.catalog);
        }
        if runs_at == RunsAt::Anywhere && self.waits_for_ring(&command) {
            let deadline = if active(Mutant::PostponedPastDeadline) {
                Time::NEVER
            } else {
                deadline
            };
            return self.postponed.push((origin, Box::new(command), deadline));
        }
        let Some(meta) = self.reserve_operation(origin, deadline) else {
            return;
        };
        let forward_to = match runs_at {
            RunsAt::Anywhere => self.plan_to_forward(&command),
            RunsAt::Here | RunsAt::Fallback => None,
        };
        let operation = match forward_to {
            Some(plan) => Ok(Forwarding::start(meta, command, &plan, &mut self.site).map(Operation::Forward)),
            None => Operation::start(meta, command, runs_at, &mut self.site),
        };
        self.keep_or_refuse(meta, operation);
    }

    /// Begins the round of a get or a view that its comparison has not settled.
    pub(super) fn read_records(&mut self, origin: Origin, command: Command, deadline: Time, is_disputed: bool) {
        let Some(meta) = self.reserve_operation(origin, deadline) else {
            return;
        };
        let operation = Operation::start_read(meta, command, is_disputed, &mut self.site);
        self.keep_or_refuse(meta, operation);
    }

    #[inline]
    fn keep_or_refuse(&mut self, meta: Meta, started: Result<Option<Operation>, Failure>) {
        let operation = started.unwrap_or_else(|failure| {
            self.site.finish(meta.origin, Outcome::Failed(failure));
            None
        });
        self.keep_operation(meta.id, operation, meta.deadline);
    }

    /// `None` if there are too many operations, which `origin` is told.
    #[inline]
    fn reserve_operation(&mut self, origin: Origin, deadline: Time) -> Option<Meta> {
        let operations_max = match origin {
            Origin::Client(_) | Origin::Bulk(_) | Origin::Forwarder(..) => OPERATIONS_MAX,
            // The items of an admitted batch are admitted too, as long as ids can tell them apart.
            Origin::Child(..) | Origin::CoordinatorTask(..) | Origin::Part(..) | Origin::Nobody => usize::MAX,
        };
        let Some(id) = self.operations.reserve(operations_max) else {
            self.site.stats.busy += 1;
            let failure = Failure::refused(Cause::Busy { retry_after_ms: 100 });
            self.site.finish(origin, Outcome::Failed(failure));
            return None;
        };
        Some(Meta { id, origin, deadline })
    }

    /// Lets this node run transactions and scripts on the keys of available buckets. Without a runner it refuses them.
    pub fn set_program_runner(&mut self, runner: Rc<dyn ProgramRunner>) {
        self.site.program_runner = Some(runner);
    }

    /// Changes when the shares of counters are closed and folded: a simulated counter gets only a few.
    pub fn set_share_limits(&mut self, limits: ShareLimits) {
        self.site.share_limits = limits;
    }

    /// Some of the counters that this node has lately failed to fold, each with the cause of its last failure.
    pub fn failed_folds(&self) -> impl Iterator<Item = (FailedFold, impl std::fmt::Display)> {
        self.site.failed_folds.recent(self.site.now.time)
    }

    /// True while this node stamps no write with a new request id, because its clock may turn out to be slow.
    #[must_use]
    pub fn refuses_request_ids(&self) -> bool {
        !self.site.can_date_request_ids()
    }

    pub(super) fn begin_fold(&mut self, key: RecordKey) {
        let Some(id) = self.operations.reserve(usize::MAX) else {
            self.site.folding.remove(&key);
            return;
        };
        let origin = Origin::Nobody;
        let deadline = self.site.now.time.plus_ms(TIMEOUT_MS_DEFAULT.into());
        let folding = Folding::start(Meta { id, origin, deadline }, key, &mut self.site);
        self.keep_operation(id, Some(Operation::Fold(Box::new(folding))), deadline);
    }

    /// Keeps an operation that has begun under its reserved id, or frees the id if it was over at once.
    pub(super) fn keep_operation(&mut self, id: OpId, operation: Option<Operation>, deadline: Time) {
        match operation {
            Some(operation) => {
                self.operations.insert(id, operation);
                self.site.deadlines.insert(deadline, id);
            }
            None => self.operations.remove(id),
        }
    }

    /// The checked target of a write, if this node is not the one to run it. An invalid command runs here, so that
    /// its client gets the error.
    fn plan_to_forward(&self, command: &Command) -> Option<CheckedTarget> {
        let site = &self.site;
        if let Command::Put(put) = command {
            let replicas = put_checks::replicas_of(put, site)?;
            if replicas.iter().any(|replica| replica.node == site.id) && can_stamp(command, replicas, site) {
                return None;
            }
            return put_checks::plan_of(put, site).ok();
        }
        let (target, _) = command.write()?;
        let plan = validate::plan(target, site).ok()?;
        let is_able = plan.replicas.iter().any(|replica| replica.node == site.id) && is_able_to_stamp(command, site);
        let can_run = |replica: &&Replica| {
            if replica.node == site.id {
                is_able
            } else {
                site.peers.is_up(replica.node)
            }
        };
        let first = (plan.replicas.iter().filter(can_run)).min_by_key(|replica| rank(command, replica, site));
        (first.map(|first| first.node) != Some(site.id)).then_some(plan)
    }
}
