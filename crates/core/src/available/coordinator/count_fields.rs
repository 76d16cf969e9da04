//! `HLEN` and `SCARD` from the [counts](crate::site::field_counts) that replicas keep. If a quorum has the same head
//! and the same fields, its count is that of their merge. Otherwise the command begins again as a [view](super::view)
//! of all fields, which also repairs them.

use crate::available::coordinator::digest_round::{Agreement, DigestRound};
use crate::available::coordinator::lifecycle::{Meta, OperationProgress};
use crate::available::coordinator::merged::Merged;
use crate::available::coordinator::validate;
use crate::model::command::{Command, ViewKey};
use crate::model::key::RecordKey;
use crate::model::keyspace::{Gathered, KeyKind, Position, Want, length_of, range_of_key};
use crate::model::outcome::{Failure, KeysPage, Outcome};
use crate::model::summary::Detail;
use crate::site::Site;
use crate::site::event::Event;

#[derive(Debug)]
pub(crate) struct CountingFields {
    meta: Meta,
    command: ViewKey,
    head: RecordKey,
    kind: KeyKind,
    round: DigestRound,
}

impl CountingFields {
    /// Asks a quorum for its counts. `None` if the view is no count, is invalid, or needs the records: a strict one may
    /// have to write them back.
    pub(crate) fn start(meta: Meta, command: &ViewKey, site: &mut Site) -> Option<Self> {
        let Want::AllFields(Position { counts: Some(kind), .. }) = command.want else {
            return None;
        };
        if command.options.strict {
            return None;
        }
        let plan = validate::plan(&command.target, site).ok()?;
        validate::lww_only(&plan.bucket, "this command").ok()?;
        let r = plan.read_size(&command.options, site).ok()?;
        let range = range_of_key(&plan.key);
        Some(Self {
            round: DigestRound::start(meta, (&plan.replicas, r), (&range, 1), Detail::Fields, site)?,
            meta,
            command: command.clone(),
            head: plan.key,
            kind,
        })
    }

    pub(crate) fn on(&mut self, event: Event, site: &mut Site) -> OperationProgress {
        match self.round.on(event, site) {
            Agreement::Pending => OperationProgress::Continue,
            Agreement::Failed(cause) => self.meta.fail(Failure::refused(cause), site),
            Agreement::Reached(merged, fields) if let Some(length) = self.length(&merged, fields, site) => {
                let page = KeysPage {
                    items: Vec::new(),
                    counted: length.into(),
                    next: None,
                    next_hash: Some(0),
                    first_lost: None,
                    answered: self.round.answered(),
                };
                self.meta.finish(Outcome::Keys(Box::new(page)), site)
            }
            Agreement::Reached(..) | Agreement::Missed | Agreement::TimedOut => {
                let view = ViewKey {
                    want: Want::AllFields(Position::default()),
                    ..self.command.clone()
                };
                site.begin(self.meta.origin, Command::View(view), self.meta.deadline);
                OperationProgress::Done
            }
        }
    }

    fn length(&self, merged: &Merged, fields: u32, site: &Site) -> Option<u32> {
        let mut gathered = Gathered {
            partition_cleared_at: merged.cleared_at(&self.head),
            ..Gathered::default()
        };
        if let Some(head) = merged.record(&self.head) {
            gathered.absorb(&self.head, head);
        }
        length_of(&gathered, self.kind, fields, site.expiry_wall())
    }
}
