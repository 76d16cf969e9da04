//! Quorum reads: answer once r replicas have counted, then run read repair on the stale ones.

use crate::available::coordinator::lifecycle::{Meta, OperationProgress};
use crate::available::coordinator::read_round::{ReadRound, RoundState, Sources};
use crate::available::coordinator::validate;
use crate::available::coordinator::visible_values::found;
use crate::model::command;
use crate::model::key::RecordKey;
use crate::model::outcome::{Failure, Outcome};
use crate::model::read::ReadWant;
use crate::site::Site;
use crate::site::event::Event;

#[derive(Debug)]
pub(crate) struct Getting {
    meta: Meta,
    key: RecordKey,
    round: ReadRound,
    replied: bool,
}

impl Getting {
    /// Asks the replicas.
    pub(crate) fn start(meta: Meta, command: command::Get, site: &mut Site) -> Option<Box<Self>> {
        let plan = match validate::plan(&command.target, site) {
            Ok(plan) => plan,
            Err(failure) => return validate::fail(meta, failure, site),
        };
        let r = match plan.read_size(&command.options, site) {
            Ok(r) => r,
            Err(failure) => return validate::fail(meta, failure, site),
        };
        let want = ReadWant::records(vec![plan.key.clone()]);
        let sources = Sources::quorum(command.options.strict);
        let mut get = Box::new(Self {
            meta,
            key: plan.key,
            round: ReadRound::start_at(sources, meta, &plan.replicas, r, want, site),
            replied: false,
        });
        let state = get.round.state(site);
        (get.advance(state, site) == OperationProgress::Continue).then_some(get)
    }

    pub(crate) fn on(&mut self, event: Event, site: &mut Site) -> OperationProgress {
        let is_deadline = event == Event::Deadline;
        let state = self.round.on(event, site);
        match self.advance(state, site) {
            OperationProgress::Continue if is_deadline => self.finish(site),
            progress => progress,
        }
    }

    fn advance(&mut self, state: RoundState, site: &mut Site) -> OperationProgress {
        if !self.replied {
            match state {
                RoundState::Pending => return OperationProgress::Continue,
                // Keep listening to the other replicas: read repair may fix what made the read fail.
                RoundState::Failed(cause) => {
                    self.replied = true;
                    site.finish(self.meta.origin, Outcome::Failed(Failure::refused(cause)));
                }
                RoundState::Ready => self.reply(site),
            }
        }
        if self.round.is_over(site) {
            self.finish(site)
        } else {
            OperationProgress::Continue
        }
    }

    fn reply(&mut self, site: &mut Site) {
        self.replied = true;
        let merged = self.round.take_merged();
        let record = merged.record(&self.key).map(|record| &**record);
        let found = found(
            record,
            merged.cleared_at(&self.key),
            site.expiry_wall(),
            self.round.answered(),
        );
        site.finish(self.meta.origin, Outcome::Found(Box::new(found)));
    }

    fn finish(&mut self, site: &mut Site) -> OperationProgress {
        self.round.repair(site);
        OperationProgress::Done
    }
}
