//! `EXISTS`, `TYPE` and `TTL` of a key that is not in memory. A quorum agrees on a [summary](crate::model::summary) of
//! the key's first records, for which a replica reads no long value. Otherwise the command begins again as a
//! [view](super::view), which reads the values and repairs them.

use crate::available::coordinator::digest_round::{Agreement, DigestRound};
use crate::available::coordinator::lifecycle::{Meta, OperationProgress};
use crate::available::coordinator::merged::Merged;
use crate::available::coordinator::validate;
use crate::available::coordinator::view::outcome_of;
use crate::base::mutants::{Mutant, active};
use crate::model::bucket::StorageClass;
use crate::model::command::{Command, Get, ViewKey};
use crate::model::keyspace::{EXISTENCE_RECORDS_MAX, Want, range_of_key};
use crate::model::outcome::{Failure, Outcome};
use crate::model::storage::Range;
use crate::model::summary::Detail;
use crate::protocol::message::ReadAnswer;
use crate::site::Site;
use crate::site::event::{Agreed, Event};
use crate::site::local::Local;

#[derive(Debug)]
pub(crate) struct OutlineRead {
    meta: Meta,
    command: Command,
    round: DigestRound,
}

impl OutlineRead {
    /// Asks a quorum for its summaries. `None` if the command is invalid, or needs the records: a strict one may have
    /// to write them back.
    pub(crate) fn start(meta: Meta, command: &Command, site: &mut Site) -> Option<Self> {
        let (target, options) = match command {
            Command::Get(Get { target, options }) => (target, options),
            Command::View(ViewKey { target, want, options }) if *want == Want::Head => (target, options),
            _ => return None,
        };
        let is_strict = options.strict && !active(Mutant::StrictReadByOutlines);
        if !options.needs_no_value || is_strict {
            return None;
        }
        let plan = validate::plan(target, site).ok()?;
        if plan.bucket.storage == StorageClass::Memory {
            return None;
        }
        let range = if matches!(command, Command::View(_)) {
            validate::lww_only(&plan.bucket, "this command").ok()?;
            range_of_key(&plan.key)
        } else {
            // Only a get's round asks the fallbacks of a replica that is down.
            let lacks_replica = plan.replicas.iter().any(|replica| !site.is_reachable(replica.node));
            (!lacks_replica).then(|| Range::of_record(&plan.key))?
        };
        let quorum = (&plan.replicas, plan.read_size(options, site).ok()?);
        Some(Self {
            round: DigestRound::start(meta, quorum, (&range, EXISTENCE_RECORDS_MAX), Detail::Keys, site)?,
            meta,
            command: command.clone(),
        })
    }

    pub(crate) fn on(&mut self, event: Event, site: &mut Site) -> OperationProgress {
        match self.round.on(event, site) {
            Agreement::Pending => OperationProgress::Continue,
            Agreement::Failed(cause) => self.meta.fail(Failure::refused(cause), site),
            Agreement::Reached(merged, _) => match self.outcome(merged, site) {
                Some(outcome) => self.meta.finish(outcome, site),
                None => self.read_records(site),
            },
            Agreement::Missed | Agreement::TimedOut => self.read_records(site),
        }
    }

    /// `None` if only further fields can tell whether the key exists.
    fn outcome(&self, merged: Merged, site: &Site) -> Option<Outcome> {
        let answer = ReadAnswer {
            records: merged.records,
            complete_up_to: merged
                .complete_up_to
                .filter(|_next| !active(Mutant::OutlinesTakenForWholeKey)),
            cleared: merged.cleared,
            ..ReadAnswer::default()
        };
        let agreed = Agreed {
            answer,
            is_range: true,
            answered: self.round.answered(),
        };
        outcome_of(&self.command, &agreed, site.expiry_wall())
    }

    fn read_records(&self, site: &mut Site) -> OperationProgress {
        let command = Box::new(self.command.clone());
        let is_disputed = true;
        let read = Local::ReadRecords(self.meta.origin, command, self.meta.deadline, is_disputed);
        site.local.push_back(read);
        OperationProgress::Done
    }
}
