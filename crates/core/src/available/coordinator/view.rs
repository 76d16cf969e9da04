//! Quorum read of a Redis key: its *head* (the record with the empty sort key), and as many of its fields as the
//! command needs.

use std::sync::Arc;

use bytes::Bytes;

use crate::available::coordinator::lifecycle::{Meta, OperationProgress};
use crate::available::coordinator::merged::Merged;
use crate::available::coordinator::read_round::{ReadRound, RoundState, Sources};
use crate::available::coordinator::validate::{self, CheckedTarget};
use crate::base::limits::{FIELDS_BYTES_MAX, GATHER_BYTES_MAX, RECORD_BYTES_EXPECTED, STEP_RECORDS_MAX};
use crate::model::causality::Record;
use crate::model::command::ViewKey;
use crate::model::key::RecordKey;
use crate::model::keyspace::{Gathered, Want, decides, records_wanted, view};
use crate::model::outcome::{Cause, Failure, Outcome};
use crate::model::quorum::QuorumSize;
use crate::model::read::ReadWant;
use crate::model::storage::Range;
use crate::site::Site;
use crate::site::event::Event;

#[derive(Debug)]
pub(crate) struct View {
    meta: Meta,
    want: Want,
    gathering: Gathering,
    /// The client has its answer; further replies serve only read repair.
    replied: bool,
}

impl View {
    /// Asks the replicas.
    pub(crate) fn start(meta: Meta, command: ViewKey, site: &mut Site) -> Option<Box<Self>> {
        let begun = validate::plan(&command.target, site).and_then(|plan| {
            validate::lww_only(&plan.bucket, "this command")?;
            validate::one_step(&command.want)?;
            let r = plan.read_size(&command.options, site)?;
            Ok((plan, r))
        });
        let (plan, r) = match begun {
            Ok(begun) => begun,
            Err(failure) => return validate::fail(meta, failure, site),
        };
        let sources = Sources::quorum(command.options.strict);
        let mut op = Box::new(Self {
            meta,
            gathering: Gathering::start(meta, plan, r, &command.want, sources, site),
            want: command.want,
            replied: false,
        });
        let state = op.gathering.state(&op.want, site);
        (op.advance(state, site) == OperationProgress::Continue).then_some(op)
    }

    pub(crate) fn on(&mut self, event: Event, site: &mut Site) -> OperationProgress {
        let is_deadline = event == Event::Deadline;
        if self.replied {
            let complete = self.gathering.on_late(event, site);
            if is_deadline || complete {
                self.gathering.repair(site);
                return OperationProgress::Done;
            }
            return OperationProgress::Continue;
        }
        let state = self.gathering.on(event, &self.want, site);
        match self.advance(state, site) {
            OperationProgress::Continue if is_deadline => {
                self.gathering.repair(site);
                OperationProgress::Done
            }
            progress => progress,
        }
    }

    fn advance(&mut self, state: RoundState, site: &mut Site) -> OperationProgress {
        match state {
            RoundState::Pending => return OperationProgress::Continue,
            // Keep listening to the other replicas: read repair may fix what made the read fail.
            RoundState::Failed(cause) => site.finish(self.meta.origin, Outcome::Failed(Failure::refused(cause))),
            RoundState::Ready => {
                let seen = view(&self.gathering.gathered, &self.want, site.expiry_wall());
                let answered = self.gathering.round.answered();
                site.finish(self.meta.origin, Outcome::View(Box::new(seen), answered));
            }
        }
        self.replied = true;
        if self.gathering.round.is_over(site) {
            self.gathering.repair(site);
            return OperationProgress::Done;
        }
        OperationProgress::Continue
    }
}

/// The records of one Redis key, read in as many rounds as it takes.
#[derive(Debug)]
pub(crate) struct Gathering {
    meta: Meta,
    plan: CheckedTarget,
    r: QuorumSize,
    sources: Sources,
    /// What is known so far.
    pub gathered: Gathered,
    /// The whole records behind `gathered`, for writes that must not forget what a quorum holds.
    pub records: Vec<(RecordKey, Arc<Record>)>,
    /// The round in flight, or the last one.
    pub round: ReadRound,
    /// The current page's request, if the fields are read as a range.
    range: Option<ReadWant>,
    /// The fields that the search for one that shows has jumped over. They are read last.
    skipped: Option<Range>,
    /// How many pages of the range were read.
    pages: u32,
    bytes: usize,
}

impl Gathering {
    /// Asks the replicas for the first round.
    pub(crate) fn start(
        meta: Meta,
        plan: CheckedTarget,
        r: QuorumSize,
        want: &Want,
        sources: Sources,
        site: &mut Site,
    ) -> Self {
        let ask = records_wanted(&plan.key, want);
        let range = matches!(ask, ReadWant::Range { .. }).then(|| ask.clone());
        // The head and one field are read however long they are.
        let has_many_fields = matches!(&ask, ReadWant::Records { keys, .. } if keys.len() > 2);
        let mut round = ReadRound::start_at(sources, meta, &plan.replicas, r, ask, site);
        if has_many_fields {
            round.bytes_max = FIELDS_BYTES_MAX;
        }
        let gathered = Gathered::begin(want);
        Self {
            meta,
            plan,
            r,
            sources,
            gathered,
            records: Vec::new(),
            round,
            range,
            skipped: None,
            pages: 0,
            bytes: 0,
        }
    }

    /// Asks for more of the same key, keeping what is known.
    pub(crate) fn again(&mut self, want: &Want, site: &mut Site) -> RoundState {
        let ask = records_wanted(&self.plan.key, want);
        self.range = matches!(ask, ReadWant::Range { .. }).then(|| ask.clone());
        self.skipped = None;
        self.pages = 0;
        self.round = ReadRound::start_at(self.sources, self.meta, &self.plan.replicas, self.r, ask, site);
        self.state(want, site)
    }

    /// Handles an event; `Ready` once everything wanted is gathered.
    pub(crate) fn on(&mut self, event: Event, want: &Want, site: &mut Site) -> RoundState {
        match self.round.on(event, site) {
            RoundState::Ready => self.on_ready(want, site),
            state => state,
        }
    }

    pub(crate) fn state(&mut self, want: &Want, site: &mut Site) -> RoundState {
        match self.round.state(site) {
            RoundState::Ready => self.on_ready(want, site),
            state => state,
        }
    }

    /// Handles an answer that came after the reply; true once all have come.
    pub(crate) fn on_late(&mut self, event: Event, site: &mut Site) -> bool {
        let _ = self.round.on(event, site);
        self.round.is_over(site)
    }

    /// Repairs the replicas that were behind in the last round.
    pub(crate) fn repair(&self, site: &mut Site) {
        self.round.repair(site);
    }

    fn on_ready(&mut self, want: &Want, site: &mut Site) -> RoundState {
        let merged = self.round.take_merged();
        let complete_up_to = merged.complete_up_to.clone();
        self.add(merged, want);
        if self.bytes > GATHER_BYTES_MAX {
            return RoundState::Failed(Cause::ResultTooLarge {
                limit: GATHER_BYTES_MAX as u64,
            });
        }
        self.pages += 1;
        if decides(&self.gathered, want, site.expiry_wall()) {
            self.set_bookmark(want, site);
            return RoundState::Ready;
        }
        match self.next_range(complete_up_to, site) {
            Some(rest) => self.read_on(rest, want, site),
            None => RoundState::Ready,
        }
    }

    /// Spares the next search for a field that shows the pages that this one has read.
    fn set_bookmark(&self, want: &Want, site: &mut Site) {
        if self.pages > 1
            && *want == Want::Head
            && let Some(sort_key) = self.gathered.first_shown(site.expiry_wall())
        {
            site.bookmarks.on_found(&self.plan.key.with_sort_key(&sort_key));
        }
    }

    /// Where the search for a field that shows goes on, after a page that ends before `next`. After the first page it
    /// jumps to the key's bookmark.
    fn next_range(&mut self, next: Option<Bytes>, site: &Site) -> Option<Range> {
        let Some(ReadWant::Range { range, .. }) = &self.range else {
            return None;
        };
        let Some(start) = next else { return self.skipped.take() };
        let rest = Range { start, ..range.clone() };
        let may_jump = self.pages == 1 && self.gathered.is_collection(site.expiry_wall());
        let bookmark = if may_jump {
            site.bookmarks.of(&self.plan.key)
        } else {
            None
        };
        let Some(start) = bookmark
            .map(|field| field.to_bytes())
            .filter(|start| *start > rest.start)
        else {
            return Some(rest);
        };
        self.skipped = Some(Range {
            end: Some(start.clone()),
            ..rest.clone()
        });
        Some(Range { start, ..rest })
    }

    /// Reads the next, longer page when a full one did not settle the answer.
    fn read_on(&mut self, rest: Range, want: &Want, site: &mut Site) -> RoundState {
        let Some(ReadWant::Range {
            range,
            records_max,
            bytes_max,
            above,
            ..
        }) = &mut self.range
        else {
            return RoundState::Ready;
        };
        *range = rest;
        *records_max = (*records_max * 8).min(STEP_RECORDS_MAX);
        *bytes_max = *records_max * RECORD_BYTES_EXPECTED as u32;
        *above = self.gathered.pass_over();
        self.round.repair(site);
        let ask = self.range.clone().expect("checked above");
        self.round = ReadRound::start_at(self.sources, self.meta, &self.plan.replicas, self.r, ask, site);
        self.state(want, site)
    }

    fn add(&mut self, mut merged: Merged, want: &Want) {
        self.gathered.partition_cleared_at = merged.cleared_at(&self.plan.key);
        let skipped = self.skipped.as_ref().map(|skipped| &skipped.start);
        self.gathered.next = merged.complete_up_to.as_ref().or(skipped).cloned();
        self.gathered.whole |= self.range.is_some() && self.gathered.next.is_none();
        for (key, record) in &merged.records {
            self.gathered.absorb(key, record);
        }
        // `Want::Head` asks only whether some field is visible. Many may not be, so its fields are neither kept here
        // nor counted against the size limit.
        if *want == Want::Head {
            merged.records.retain(|(key, _)| !key.is_field());
        }
        self.bytes += merged.records.iter().map(|(_, record)| record.weight()).sum::<usize>();
        if self.records.is_empty() {
            self.records = merged.records;
        } else {
            self.records.append(&mut merged.records);
        }
    }
}
