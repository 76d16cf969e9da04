//! Listings: the sort keys of one partition key, page by page in byte order, merged from r replicas. A Redis key's
//! *head* is its record with the empty sort key; the fields of a hash are further records under it.

use std::sync::Arc;

use bytes::Bytes;

use crate::available::coordinator::lifecycle::{Meta, OperationProgress, Started};
use crate::available::coordinator::lost_keys::lost_cause;
use crate::available::coordinator::merged::Merged;
use crate::available::coordinator::read_round::{ReadRound, RoundState, Sources};
use crate::available::coordinator::validate::{self, CheckedTarget};
use crate::available::coordinator::visible_values::found;
use crate::base::limits::{PAGE_BYTES_MAX, RECORD_BYTES_EXPECTED, STEP_RECORDS_MAX};
use crate::base::time::Hlc;
use crate::model::causality::Record;
use crate::model::command;
use crate::model::key::{RecordKey, after_prefix};
use crate::model::keyspace::listed::shown_field;
use crate::model::outcome::{Answered, Failure, Item, Listed, Outcome};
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
    /// The round in flight. It reads the head if `reads_head`, and otherwise a page.
    round: ReadRound,
    reads_head: bool,
    /// What is left to read.
    rest: Range,
    items: Vec<Item>,
    bytes: usize,
    answered: Option<Answered>,
}

impl Listing {
    /// Asks for the head where fields depend on it, else for the first page.
    pub(crate) fn start(meta: Meta, command: command::List, site: &mut Site) -> Started<Self> {
        validate::page_limit(command.limit)?;
        let target = command::Target {
            bucket: command.bucket,
            key: command.key.clone(),
            sort: Bytes::new(),
        };
        let plan = validate::plan(&target, site)?;
        let r = plan.read_size(&command.options, site)?;
        let from = command.start.clone().max(command.prefix.clone());
        let rest = Range {
            bucket: command.bucket,
            start: plan.key.with_sort_key(&from).to_bytes(),
            end: after_prefix(plan.key.with_sort_key(&command.prefix).as_bytes()),
        };
        let reads_head = plan.bucket.conflict.is_lww();
        let want = if reads_head {
            ReadWant::records(vec![plan.key.clone()])
        } else {
            page(&rest, command.limit, true)
        };
        let sources = Sources::all(command.options.strict && !reads_head);
        let mut list = Box::new(Self {
            round: ReadRound::start(sources, meta, &plan.replicas, r, want, site),
            meta,
            plan,
            r,
            command,
            head: None,
            reads_head,
            rest,
            items: Vec::new(),
            bytes: 0,
            answered: None,
        });
        let state = list.round.state(site);
        Ok(list.advance(state, site).keep(list))
    }

    pub(crate) fn on(&mut self, event: Event, site: &mut Site) -> OperationProgress {
        let state = self.round.on(event, site);
        self.advance(state, site)
    }

    fn advance(&mut self, mut state: RoundState, site: &mut Site) -> OperationProgress {
        loop {
            let merged = match state {
                RoundState::Pending => return OperationProgress::Continue,
                RoundState::Failed(cause) => return self.meta.fail(Failure::refused(cause), site),
                RoundState::Ready => self.round.merged(),
            };
            let has_read_head = std::mem::take(&mut self.reads_head);
            let is_lost = if has_read_head {
                merged.has_lost(&self.plan.key)
            } else {
                !merged.lost_in(&self.rest).is_empty()
            };
            if is_lost {
                return self.meta.fail(Failure::refused(lost_cause()), site);
            }
            if has_read_head {
                self.head = merged.record(&self.plan.key).cloned();
            } else {
                self.round.repair(site);
                self.answered = weaker(self.answered, self.round.answered());
                if let Some(next) = self.add(&merged, site) {
                    return self.finish(next, site);
                }
            }
            let want = page(&self.rest, self.command.limit, has_read_head);
            let sources = Sources::all(self.command.options.strict);
            self.round = ReadRound::start(sources, self.meta, &self.plan.replicas, self.r, want, site);
            state = self.round.state(site);
        }
    }

    /// Adds a page; `Some` with the next cursor if the listing ends here.
    fn add(&mut self, merged: &Merged, site: &Site) -> Option<Option<Bytes>> {
        for (key, record) in &merged.records {
            if self.is_full() {
                return Some(Some(key.sort_key_bytes()));
            }
            self.add_record(key, record, merged, site);
        }
        let Some(next) = &merged.complete_up_to else {
            return Some(None);
        };
        self.rest.start = next.clone();
        self.is_full().then(|| Some(sort_of(next)))
    }

    fn is_full(&self) -> bool {
        self.items.len() >= self.command.limit as usize || self.bytes >= PAGE_BYTES_MAX
    }

    fn add_record(&mut self, key: &RecordKey, record: &Arc<Record>, merged: &Merged, site: &Site) {
        let wall = site.expiry_wall();
        let cleared_at = merged.cleared_at(&self.plan.key);
        let head = self.head.as_deref().and_then(Record::as_lww);
        let answered = self.answered.unwrap_or_default();
        let found = match record.as_lww() {
            Some(field) if key.is_field() => {
                let Some(shown) = shown_field(field, head, cleared_at, wall) else {
                    return;
                };
                found(Some(&Record::Lww(shown.into_owned())), cleared_at, wall, answered)
            }
            _ => found(Some(record), cleared_at, wall, answered),
        };
        if found.siblings.is_empty() {
            return;
        }
        self.bytes += record.weight();
        self.items.push(Item {
            key: self.command.key.clone(),
            sort: key.sort_key_bytes(),
            found,
        });
    }

    fn finish(&mut self, next: Option<Bytes>, site: &mut Site) -> OperationProgress {
        let items = std::mem::take(&mut self.items);
        let answered = self.answered.unwrap_or_default();
        let listed = Box::new(Listed { items, next, answered });
        self.meta.finish(Outcome::Listed(listed), site)
    }
}

fn page(rest: &Range, limit: u32, is_first: bool) -> ReadWant {
    let records_max = limit.saturating_add(1).min(STEP_RECORDS_MAX);
    ReadWant::Range {
        range: rest.clone(),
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
