//! Gets and views that read the records of peers, and the reading of a Redis key in as many rounds as it takes. A key
//! is its *head* (the record with the empty sort key) and as many of its fields as the command needs.

use std::sync::Arc;

use bytes::Bytes;

use crate::available::coordinator::digest_round::Agreement;
use crate::available::coordinator::field_search::{CountedSearch, PAGES_PER_COUNT, Shortcut, shortcut};
use crate::available::coordinator::lifecycle::{Meta, OperationProgress, Started};
use crate::available::coordinator::lost_keys::lost_cause;
use crate::available::coordinator::merged::Merged;
use crate::available::coordinator::read_round::{ReadRound, RoundState, Sources};
use crate::available::coordinator::replica_choice::Breadth;
use crate::available::coordinator::validate::{self, CheckedTarget};
use crate::available::coordinator::visible_values::found;
use crate::base::limits::{FIELDS_BYTES_MAX, GATHER_BYTES_MAX, RECORD_BYTES_EXPECTED, STEP_RECORDS_MAX};
use crate::base::time::{Hlc, Wall};
use crate::model::causality::Record;
use crate::model::command::{Command, Get, ViewKey};
use crate::model::key::RecordKey;
use crate::model::keyspace::{Gathered, Want, decides, range_of_key, records_wanted, view};
use crate::model::outcome::{Answered, Cause, Failure, Outcome};
use crate::model::question::Question;
use crate::model::quorum::QuorumSize;
use crate::model::read::ReadWant;
use crate::model::storage::Range;
use crate::site::Site;
use crate::site::event::{Agreed, Compared, Event};
use crate::site::local::Local;
use crate::site::memory_budget::Reservation;

#[derive(Debug)]
pub(crate) struct View {
    /// A get wants no fields, and its record may have any sort key.
    is_get: bool,
    want: Want,
    gathering: Gathering,
    /// The client has its answer; further replies serve only read repair.
    replied: bool,
}

impl View {
    /// Asks the replicas for a get or a view: all near ones if its comparison was disputed.
    pub(crate) fn start(meta: Meta, command: Command, is_disputed: bool, site: &mut Site) -> Started<Self> {
        let is_get = matches!(command, Command::Get(_));
        let (target, want, options) = match command {
            Command::Get(Get { target, options }) => (target, Want::Fields(Vec::new()), options),
            Command::View(ViewKey { target, want, options }) => (target, want, options),
            _ => unreachable!("only gets and views read this way"),
        };
        let plan = validate::plan(&target, site)?;
        if !is_get {
            validate::lww_only(&plan.bucket, "this command")?;
        }
        validate::one_step(&want)?;
        let r = plan.read_size(&options, site)?;
        let mut sources = Sources::quorum(options.strict);
        if is_disputed {
            sources.breadth = Breadth::Near;
        }
        let mut op = Box::new(Self {
            is_get,
            gathering: Gathering::new(meta, plan, r, sources),
            want,
            replied: false,
        });
        op.gathering.gathered = Gathered::begin(&op.want);
        let state = op.gathering.read(&op.want, site);
        Ok(op.advance(state, false, site).keep(op))
    }

    pub(crate) fn on(&mut self, event: Event, site: &mut Site) -> OperationProgress {
        let is_deadline = matches!(event, Event::Deadline);
        let state = match &mut self.gathering.round {
            Some(round) if self.replied => round.on(event, site),
            _ => self.gathering.on(event, &self.want, site),
        };
        self.advance(state, is_deadline, site)
    }

    fn advance(&mut self, state: RoundState, is_deadline: bool, site: &mut Site) -> OperationProgress {
        let origin = self.gathering.meta.origin;
        match state {
            _ if self.replied => {}
            RoundState::Pending => return OperationProgress::Continue,
            // The operation goes on listening: read repair may fix what made the read fail.
            RoundState::Failed(cause) => site.finish(origin, Outcome::Failed(Failure::refused(cause))),
            RoundState::Ready => site.finish(origin, self.outcome(site)),
        }
        self.replied = true;
        if !is_deadline && self.gathering.round.as_mut().is_some_and(|round| !round.is_over(site)) {
            return OperationProgress::Continue;
        }
        self.gathering.repair(site);
        OperationProgress::Done
    }

    fn outcome(&self, site: &Site) -> Outcome {
        let Gathering { gathered, answered, .. } = &self.gathering;
        let wall = site.expiry_wall();
        if !self.is_get {
            return Outcome::View(Box::new(view(gathered, &self.want, wall)), *answered);
        }
        let record = self.gathering.own_record().map(AsRef::as_ref);
        Outcome::Found(Box::new(found(record, gathered.partition_cleared_at, wall, *answered)))
    }
}

/// What a get or a view answers after a comparison; `None` if it needs further fields.
#[inline]
pub(crate) fn outcome_of(command: &Command, agreed: &Agreed, wall: Wall) -> Option<Outcome> {
    let answer = &agreed.answer;
    let cleared_at = answer.cleared.first().map_or(Hlc::ZERO, |clear| clear.2);
    let Command::View(ViewKey { want, .. }) = command else {
        let record = answer.records.first().map(|(_, record)| &**record);
        let found = found(record, cleared_at, wall, agreed.answered);
        return Some(Outcome::Found(Box::new(found)));
    };
    let mut gathered = Gathered {
        partition_cleared_at: cleared_at,
        whole: agreed.is_range && answer.complete_up_to.is_none(),
        next: answer.complete_up_to.clone(),
        ..Gathered::begin(want)
    };
    for (key, record) in &answer.records {
        gathered.absorb(key, record);
    }
    decides(&gathered, want, wall).then(|| Outcome::View(Box::new(view(&gathered, want, wall)), agreed.answered))
}

/// The records of one Redis key, read in as many rounds as it takes.
#[derive(Debug)]
pub(crate) struct Gathering {
    meta: Meta,
    plan: CheckedTarget,
    pub r: QuorumSize,
    sources: Sources,
    /// The read is for a write that replaces the whole key, so lost records don't fail it.
    pub replaces_key: bool,
    /// What is known so far.
    pub gathered: Gathered,
    /// The whole records behind `gathered`, for writes that must not forget what a quorum holds.
    pub records: Vec<(RecordKey, Arc<Record>)>,
    /// If a partition's head was read: the highest clock of that partition's records.
    pub highest: Hlc,
    /// Whose answers made the last quorum.
    pub answered: Answered,
    /// The round in flight, or the last one. `None` during and after a comparison.
    round: Option<Box<ReadRound>>,
    /// The current page's request, if a round reads the fields as a range.
    range: Option<ReadWant>,
    /// The fields that the search for one that shows has jumped over. They are read last.
    skipped: Option<Range>,
    /// How many pages of the range were read.
    pages: u32,
    /// Set while that search waits for the replicas' counts.
    counted: Option<Box<CountedSearch>>,
    bytes: usize,
    /// The memory of long records that a comparison has brought.
    _share: Option<Reservation>,
}

impl Gathering {
    pub(crate) fn new(meta: Meta, plan: CheckedTarget, r: QuorumSize, sources: Sources) -> Self {
        Self {
            meta,
            plan,
            r,
            sources,
            replaces_key: false,
            gathered: Gathered::default(),
            records: Vec::new(),
            highest: Hlc::ZERO,
            answered: Answered::default(),
            round: None,
            range: None,
            skipped: None,
            pages: 0,
            counted: None,
            bytes: 0,
            _share: None,
        }
    }

    /// Another read of the same key, which knows nothing yet.
    pub(crate) fn anew(&self) -> Self {
        Self::new(self.meta, self.plan.clone(), self.r, self.sources)
    }

    /// The record under the target's own name.
    pub(crate) fn own_record(&self) -> Option<&Arc<Record>> {
        let own = self.records.iter().find(|(key, _)| *key == self.plan.key);
        own.map(|(_, record)| record)
    }

    /// Asks for `want` by a comparison, keeping what is known. A read of all replicas needs their records.
    pub(crate) fn compare(&mut self, want: &Want, site: &mut Site) -> RoundState {
        if self.sources.breadth == Breadth::All {
            return self.read(want, site);
        }
        self.round = None;
        let question = Question::of_view(self.plan.key.clone(), want);
        site.local
            .push_back(Local::Compare(self.meta.id, self.r, question, self.meta.deadline));
        RoundState::Pending
    }

    /// Asks for `want` by a round, keeping what is known.
    fn read(&mut self, want: &Want, site: &mut Site) -> RoundState {
        let ask = records_wanted(&self.plan.key, want);
        self.range = matches!(ask, ReadWant::Range { .. }).then(|| ask.clone());
        self.skipped = None;
        self.pages = 0;
        self.ask(ask, want, site)
    }

    fn ask(&mut self, ask: ReadWant, want: &Want, site: &mut Site) -> RoundState {
        // The head and one field are read however long they are.
        let has_many_fields = matches!(&ask, ReadWant::Records { keys, .. } if keys.len() > 2);
        let round = ReadRound::start(self.sources, self.meta, &self.plan.replicas, self.r, ask, site);
        let round = self.round.insert(Box::new(round));
        if has_many_fields {
            round.bytes_max = FIELDS_BYTES_MAX;
        }
        let state = round.state(site);
        self.on_state(state, want, site)
    }

    /// Handles an event; `Ready` once everything wanted is gathered.
    pub(crate) fn on(&mut self, event: Event, want: &Want, site: &mut Site) -> RoundState {
        if let Some(search) = self.counted.take() {
            return self.on_counts(search, event, want, site);
        }
        match (&mut self.round, event) {
            (Some(round), event) => {
                let state = round.on(event, site);
                self.on_state(state, want, site)
            }
            (None, Event::Compared(compared)) => self.on_compared(compared, want, site),
            (None, Event::Deadline) => RoundState::Failed(self.plan.deadline(self.r, site)),
            (None, _) => RoundState::Pending,
        }
    }

    /// Repairs the replicas that were behind in the last round.
    pub(crate) fn repair(&self, site: &mut Site) {
        if let Some(round) = &self.round {
            round.repair(site);
        }
    }

    fn on_compared(&mut self, compared: Compared, want: &Want, site: &mut Site) -> RoundState {
        match compared {
            Compared::Agreed(agreed) => {
                self.answered = agreed.answered;
                self.skipped = None;
                let merged = Merged::agreed(agreed.answer, site.routing.partitions());
                self.add(merged, agreed.is_range, want);
                if self.bytes > site.memory_budget.short_bytes_max {
                    self._share = Some(site.memory_budget.hold(self.bytes));
                }
                if decides(&self.gathered, want, site.expiry_wall()) {
                    return RoundState::Ready;
                }
            }
            Compared::Disputed => self.sources.breadth = Breadth::Near,
            Compared::Unknown => {}
        }
        self.read(want, site)
    }

    fn on_state(&mut self, state: RoundState, want: &Want, site: &mut Site) -> RoundState {
        let (RoundState::Ready, Some(round)) = (&state, &self.round) else {
            return state;
        };
        let merged = round.merged();
        self.answered = round.answered();
        let complete_up_to = merged.complete_up_to.clone();
        let checked =
            (!merged.lost.is_empty() && !self.replaces_key).then(|| (merged.clone(), round.question().0.clone()));
        self.add(merged, self.range.is_some(), want);
        if checked.is_some_and(|(merged, asked)| merged.lacks(&asked, (&self.gathered, want), site.expiry_wall())) {
            return RoundState::Failed(lost_cause());
        }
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
        let Some(rest) = self.next_range(complete_up_to, site) else {
            return RoundState::Ready;
        };
        if self.pages.is_multiple_of(PAGES_PER_COUNT) {
            if let Some(next) = RecordKey::from_bytes(&rest.start) {
                site.bookmarks.on_passed(&next);
            }
            self.counted = CountedSearch::start(self.meta, &self.plan, (self.r, self.sources.strict), &rest, site);
        }
        match self.counted {
            Some(_) => RoundState::Pending,
            None => self.read_on(rest, want, site),
        }
    }

    /// Ends or shortens the search for a field that shows, if a quorum agrees on its count.
    fn on_counts(&mut self, mut search: Box<CountedSearch>, event: Event, want: &Want, site: &mut Site) -> RoundState {
        let shortcut = match search.round.on(event, site) {
            Agreement::Pending => {
                self.counted = Some(search);
                return RoundState::Pending;
            }
            Agreement::Failed(cause) => return RoundState::Failed(cause),
            Agreement::Reached(counted, shown) => shortcut(counted, shown, &self.plan.key, &self.gathered),
            Agreement::Missed | Agreement::TimedOut => None,
        };
        let mut rest = search.rest;
        match shortcut {
            Some(Shortcut::NoFieldShows) => {
                self.gathered.whole = true;
                self.gathered.next = None;
                return RoundState::Ready;
            }
            Some(Shortcut::SkipTo(start)) if start > self.skipped.as_ref().unwrap_or(&rest).start => {
                self.skipped = None;
                rest = Range {
                    start,
                    ..range_of_key(&self.plan.key)
                };
            }
            Some(Shortcut::SkipTo(_)) | None => {}
        }
        self.read_on(rest, want, site)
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
    fn next_range(&mut self, next: Option<Bytes>, site: &mut Site) -> Option<Range> {
        let Some(ReadWant::Range { range, .. }) = &self.range else {
            return None;
        };
        let Some(start) = next else { return self.skipped.take() };
        let rest = Range { start, ..range.clone() };
        let may_jump = self.pages == 1 && self.gathered.is_collection(site.expiry_wall());
        let bookmark = site.bookmarks.of(&self.plan.key).map(|field| field.to_bytes());
        let Some(start) = bookmark.filter(|start| may_jump && *start > rest.start) else {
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
        self.repair(site);
        let ask = self.range.clone().expect("checked above");
        self.ask(ask, want, site)
    }

    fn add(&mut self, mut merged: Merged, is_range: bool, want: &Want) {
        self.gathered.partition_cleared_at = merged.cleared_at(&self.plan.key);
        self.highest = merged.highest;
        let skipped = self.skipped.as_ref().map(|skipped| &skipped.start);
        self.gathered.next = merged.complete_up_to.as_ref().or(skipped).cloned();
        self.gathered.whole |= is_range && self.gathered.next.is_none();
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
