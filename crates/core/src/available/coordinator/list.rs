//! Listings: the sort keys of one partition key, page by page in byte order, merged from r replicas. A Redis key's
//! *head* is its record with the empty sort key; the fields of a hash are further records under it.

use std::sync::Arc;

use bytes::Bytes;

use crate::available::coordinator::lifecycle::{Meta, OperationProgress};
use crate::available::coordinator::merged::Merged;
use crate::available::coordinator::read_round::{ReadRound, RoundState};
use crate::available::coordinator::validate::{self, CheckedTarget};
use crate::available::coordinator::visible_values::found;
use crate::base::limits::{PAGE_BYTES_MAX, PAGE_ITEMS_MAX, RECORD_BYTES_EXPECTED, STEP_RECORDS_MAX};
use crate::base::time::Hlc;
use crate::model::causality::Record;
use crate::model::command;
use crate::model::key::{RecordKey, after_prefix};
use crate::model::keyspace::listed::{field_is_visible, fields_cleared_at};
use crate::model::outcome::{Answered, Cause, Failure, Item, Listed, Outcome};
use crate::model::quorum::QuorumSize;
use crate::model::read::ReadWant;
use crate::model::storage::Range;
use crate::site::Site;
use crate::site::event::Event;

#[derive(Debug)]
pub(crate) struct Listing {
    meta: Meta,
    plan: CheckedTarget,
    r: QuorumSize,
    command: command::List,
    /// The key's head, which says whether fields of a Redis hash are visible.
    head: Option<Arc<Record>>,
    stage: Stage,
    start: Bytes,
    end: Option<Bytes>,
    items: Vec<Item>,
    bytes: usize,
    answered: Option<Answered>,
}

#[derive(Debug)]
enum Stage {
    Head(ReadRound),
    Page(ReadRound),
}

impl Listing {
    /// Asks for the head where fields depend on it, else for the first page.
    pub(crate) fn start(meta: Meta, command: command::List, site: &mut Site) -> Option<Self> {
        match Self::prepare(meta, command, site) {
            Ok(mut list) => {
                let state = list.round().state(site);
                (list.advance(state, site) == OperationProgress::Continue).then_some(list)
            }
            Err(failure) => validate::fail(meta, failure, site),
        }
    }

    pub(crate) fn on(&mut self, event: Event, site: &mut Site) -> OperationProgress {
        let state = self.round().on(event, site);
        self.advance(state, site)
    }

    fn prepare(meta: Meta, command: command::List, site: &mut Site) -> Result<Self, Failure> {
        if command.limit == 0 || command.limit > PAGE_ITEMS_MAX {
            let text = format!("limit is {}; it can be 1 to {PAGE_ITEMS_MAX}", command.limit);
            return Err(Failure::refused(Cause::BadRequest(text)));
        }
        let target = command::Target {
            bucket: command.bucket,
            key: command.key.clone(),
            sort: Bytes::new(),
        };
        let plan = validate::plan(&target, site)?;
        let r = plan.read_size(&command.options, site)?;
        let from = command.start.clone().max(command.prefix.clone());
        let start = plan.key.with_sort_key(&from).to_bytes();
        let end = after_prefix(plan.key.with_sort_key(&command.prefix).as_bytes());
        let stage = if plan.bucket.conflict.is_lww() {
            let want = ReadWant::records(vec![plan.key.clone()]);
            Stage::Head(ReadRound::start(meta, &plan.replicas, r, want, false, site))
        } else {
            let want = page(&plan, &start, &end, command.limit, true);
            Stage::Page(ReadRound::start(
                meta,
                &plan.replicas,
                r,
                want,
                command.options.strict,
                site,
            ))
        };
        let head = None;
        let items = Vec::new();
        let bytes = 0;
        let answered = None;
        Ok(Self {
            meta,
            plan,
            r,
            command,
            head,
            stage,
            start,
            end,
            items,
            bytes,
            answered,
        })
    }

    fn round(&mut self) -> &mut ReadRound {
        match &mut self.stage {
            Stage::Head(round) | Stage::Page(round) => round,
        }
    }

    fn advance(&mut self, mut state: RoundState, site: &mut Site) -> OperationProgress {
        loop {
            match state {
                RoundState::Pending => return OperationProgress::Continue,
                RoundState::Failed(cause) => {
                    site.finish(self.meta.origin, Outcome::Failed(Failure::refused(cause)));
                    return OperationProgress::Done;
                }
                RoundState::Ready => {}
            }
            let merged = self.round().merged();
            match &self.stage {
                Stage::Head(_) => self.head = merged.record(&self.plan.key).cloned(),
                Stage::Page(round) => {
                    round.repair(site);
                    self.answered = weaker(self.answered, round.answered());
                    if let Some(next) = self.add(&merged, site) {
                        return self.finish(next, site);
                    }
                }
            }
            let is_first = matches!(self.stage, Stage::Head(_));
            let want = page(&self.plan, &self.start, &self.end, self.command.limit, is_first);
            let strict = self.command.options.strict;
            let mut round = ReadRound::start(self.meta, &self.plan.replicas, self.r, want, strict, site);
            state = round.state(site);
            self.stage = Stage::Page(round);
        }
    }

    /// Adds a page; `Some` with the next cursor if the listing ends here.
    fn add(&mut self, merged: &Merged, site: &Site) -> Option<Option<Bytes>> {
        for (key, record) in &merged.records {
            let full = self.items.len() >= self.command.limit as usize || self.bytes >= PAGE_BYTES_MAX;
            if full {
                return Some(Some(key.sort_key_bytes()));
            }
            self.add_record(key, record, merged, site);
        }
        match &merged.complete_up_to {
            None => Some(None),
            Some(next) => {
                self.start = next.clone();
                let is_full = self.items.len() >= self.command.limit as usize || self.bytes >= PAGE_BYTES_MAX;
                is_full.then(|| Some(sort_of(next)))
            }
        }
    }

    fn add_record(&mut self, key: &RecordKey, record: &Arc<Record>, merged: &Merged, site: &Site) {
        let wall = site.expiry_wall();
        let cleared_at = merged.cleared_at(&self.plan.key);
        let head = self.head.as_deref().and_then(Record::as_lww);
        if let (true, Some(field)) = (key.is_field(), record.as_lww())
            && !field_is_visible(field, head, cleared_at, wall)
        {
            return;
        }
        let answered = self.answered.unwrap_or_default();
        let head_of_field = if key.is_field() { head } else { None };
        let cleared_at = fields_cleared_at(head_of_field, cleared_at);
        let found = found(Some(record), cleared_at, wall, answered);
        if found.siblings.is_empty() {
            return;
        }
        self.bytes += record.weight();
        let key_bytes = self.command.key.clone();
        self.items.push(Item {
            key: key_bytes,
            sort: key.sort_key_bytes(),
            found,
        });
    }

    fn finish(&mut self, next: Option<Bytes>, site: &mut Site) -> OperationProgress {
        let items = std::mem::take(&mut self.items);
        let answered = self.answered.unwrap_or_default();
        site.finish(
            self.meta.origin,
            Outcome::Listed(Box::new(Listed { items, next, answered })),
        );
        OperationProgress::Done
    }
}

fn page(plan: &CheckedTarget, start: &Bytes, end: &Option<Bytes>, limit: u32, is_first: bool) -> ReadWant {
    let records_max = limit.saturating_add(1).min(STEP_RECORDS_MAX);
    ReadWant::Range {
        range: Range {
            bucket: plan.bucket.id,
            start: start.clone(),
            end: end.clone(),
        },
        records_max,
        bytes_max: if is_first {
            records_max * RECORD_BYTES_EXPECTED as u32
        } else {
            PAGE_BYTES_MAX as u32
        },
        above: Hlc::ZERO,
        summary: None,
    }
}

/// The sort key in a name at which a page stops; a bare prefix of a name starts at its first sort key.
fn sort_of(name: &Bytes) -> Bytes {
    RecordKey::from_bytes(name).map_or_else(Bytes::new, |key| key.sort_key_bytes())
}

/// Of two reads' quorums, the one with fewer answers: a page reports the weakest of its reads.
pub(crate) fn weaker(known: Option<Answered>, new: Answered) -> Option<Answered> {
    match known {
        Some(known) if known.answered <= new.answered => Some(known),
        Some(_) | None => Some(new),
    }
}
