//! Reads the ranges of a key scan, one after another. A range covers the partitions that have the same replicas. It is
//! first [read by digests](super::digest_round), and merged record by record only if those don't agree.

use std::sync::Arc;

use bytes::Bytes;

use crate::available::coordinator::digest_round::{Agreement, DigestRound};
use crate::available::coordinator::lifecycle::Meta;
use crate::available::coordinator::merged::Merged;
use crate::available::coordinator::read_round::{ReadRound, RoundState, Sources};
use crate::available::coordinator::validate;
use crate::base::id::PartitionId;
use crate::base::limits::{PAGE_BYTES_MAX, RECORD_BYTES_EXPECTED, STEP_RECORDS_MAX, SUMMARY_RECORDS_MAX};
use crate::base::time::Hlc;
use crate::model::bucket::Bucket;
use crate::model::command::{KeysWant, Options};
use crate::model::key::RecordKey;
use crate::model::outcome::{Answered, Failure};
use crate::model::quorum::{Replica, Replicas};
use crate::model::read::ReadWant;
use crate::model::storage::Range;
use crate::model::summary::Detail;
use crate::protocol::message::Refusal;
use crate::site::Site;
use crate::site::event::Event;

pub(super) const NO_CURSOR: &str = "the cursor is not one that a page of this bucket gave; start without it";

#[derive(Debug)]
pub(super) enum RangeState {
    Pending,
    Failed(Failure),
    Read(RangeRead),
}

/// What a quorum holds in a range.
#[derive(Debug)]
pub(super) struct RangeRead {
    pub merged: Merged,
    /// The number of visible keys that a replica has only counted, so that they are not in `merged`.
    pub counted: u32,
    pub answered: Answered,
    /// The lost ranges and records in it.
    pub lost: Vec<Range>,
    /// Where the next range begins; `None` at the end of the scan.
    pub next: Option<Bytes>,
}

#[derive(Debug)]
pub(super) struct KeyRanges {
    meta: Meta,
    bucket: Arc<Bucket>,
    want: KeysWant,
    options: Options,
    /// The range that is being read: its first record name, and about how many records to read.
    start: Bytes,
    records_max: u32,
    /// The first name after its partitions; `None` if the scan ends with them.
    window_end: Option<Bytes>,
    round: Option<Round>,
    /// This is the first range of the page.
    is_first: bool,
    /// After digests have failed to agree, this many records are merged before digests are tried again.
    records_to_merge: u32,
    /// A slow replica has held up the digests, so the rest of the page is merged.
    has_waited: bool,
}

#[derive(Debug)]
enum Round {
    Digests(Box<DigestRound>),
    Merge(Box<ReadRound>),
}

/// How many partitions one round reads.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Width {
    SameReplicas,
    OnePartition,
}

impl KeyRanges {
    #[must_use]
    pub(super) fn new(meta: Meta, bucket: Arc<Bucket>, want: KeysWant, options: Options) -> Self {
        Self {
            meta,
            bucket,
            want,
            options,
            start: Bytes::new(),
            records_max: 0,
            window_end: None,
            round: None,
            is_first: true,
            records_to_merge: 0,
            has_waited: false,
        }
    }

    /// Begins to read about `records_max` records from `start` on.
    pub(super) fn read(&mut self, start: Bytes, records_max: u32, site: &mut Site) -> RangeState {
        self.start = start;
        self.records_max = records_max;
        self.is_first = self.round.is_none();
        self.begin(site)
    }

    pub(super) fn on(&mut self, event: Event, site: &mut Site) -> RangeState {
        if self.must_narrow(&event, site)
            && let Err(failure) = self.ask(Width::OnePartition, site)
        {
            return RangeState::Failed(failure);
        }
        match self.round.as_mut().expect("a range is being read") {
            Round::Merge(round) => {
                let state = round.on(event, site);
                self.on_merge(state, site)
            }
            Round::Digests(round) => match round.on(event, site) {
                Agreement::Pending => RangeState::Pending,
                Agreement::Failed(cause) => RangeState::Failed(Failure::refused(cause)),
                Agreement::Reached(merged, counted) => {
                    let answered = round.answered();
                    self.result(merged, counted, answered, Vec::new())
                }
                Agreement::TimedOut => {
                    self.has_waited = true;
                    self.begin(site)
                }
                Agreement::Missed => {
                    self.records_to_merge = self.records_max;
                    self.begin(site)
                }
            },
        }
    }

    fn begin(&mut self, site: &mut Site) -> RangeState {
        if let Err(failure) = self.ask(Width::SameReplicas, site) {
            return RangeState::Failed(failure);
        }
        let Some(Round::Merge(round)) = &mut self.round else {
            return RangeState::Pending;
        };
        let state = round.state(site);
        self.on_merge(state, site)
    }

    /// True if the read must start again with one partition. A merge over several can't follow a ring change, after
    /// which they may have different replicas, nor write back where their epochs (versions in the ring) differ.
    fn must_narrow(&self, event: &Event, site: &Site) -> bool {
        let Some(Round::Merge(round)) = &self.round else {
            return false;
        };
        let (want @ ReadWant::Range { range, .. }, epoch) = round.question() else {
            return false;
        };
        let touched = site.routing.partitions().touched(range);
        let is_wide = touched.is_some_and(|(first, last)| first != last);
        let is_refused = matches!(event, Event::Refused(_, _, Refusal::WrongEpoch));
        is_wide && (is_refused || site.routing.epoch_of(want) != epoch)
    }

    fn on_merge(&mut self, state: RoundState, site: &mut Site) -> RangeState {
        match (state, &self.round) {
            (RoundState::Failed(cause), _) => RangeState::Failed(Failure::refused(cause)),
            (RoundState::Ready, Some(Round::Merge(round))) => {
                let merged = round.merged();
                let answered = round.answered();
                round.repair(site);
                let lost = lost_in(round, &merged, site);
                self.records_to_merge = match merged.complete_up_to {
                    Some(_) => self.records_to_merge.saturating_sub(STEP_RECORDS_MAX),
                    None => 0,
                };
                self.result(merged, 0, answered, lost)
            }
            (RoundState::Pending | RoundState::Ready, _) => RangeState::Pending,
        }
    }

    fn result(&self, merged: Merged, counted: u32, answered: Answered, lost: Vec<Range>) -> RangeState {
        RangeState::Read(RangeRead {
            next: merged.complete_up_to.clone().or_else(|| self.window_end.clone()),
            merged,
            counted,
            answered,
            lost,
        })
    }

    /// Starts a round for the partitions from `start` on.
    fn ask(&mut self, width: Width, site: &mut Site) -> Result<(), Failure> {
        let bucket = self.bucket.id;
        validate::bucket(bucket, site)?;
        // `start` may come from the peer that answered the previous page.
        let scan_end = self.want.end().map(|hash| RecordKey::range_start(bucket, hash));
        let is_in_scan = |name: &Bytes| scan_end.as_ref().is_none_or(|end| name < end);
        let hash = match RecordKey::hash_from(bucket, &self.start) {
            Some(hash) if is_in_scan(&self.start) => hash,
            _ => return Err(validate::bad_request(NO_CURSOR)),
        };
        let partitions = site.routing.partitions();
        let first = partitions.of_hash(hash);
        let mut replicas = site.routing.replicas((first, bucket));
        let r = validate::quorum("r", self.options.read.unwrap_or(self.bucket.r), &replicas, site)?;
        let after = end_of_window(first, &replicas, width, &self.bucket, site);
        let after = after.map(|partition| partitions.range((partition, bucket)).start);
        self.window_end = after.filter(is_in_scan);
        let range = Range {
            bucket,
            start: self.start.clone(),
            end: self.window_end.clone().or(scan_end),
        };
        let records_max = self.records_max.min(SUMMARY_RECORDS_MAX);
        let detail = self.detail(width, site);
        let start = |detail| DigestRound::start(self.meta, (&replicas, r), (&range, records_max), detail, site);
        if let Some(round) = detail.and_then(start) {
            self.round = Some(Round::Digests(Box::new(round)));
            return Ok(());
        }
        let want = self.records_of(range);
        replicas.epoch = site.routing.epoch_of(&want);
        let mut round = ReadRound::start(Sources::all(self.options.strict), self.meta, &replicas, r, want, site);
        round.salvages = matches!(self.want, KeysWant::Readable(_));
        self.round = Some(Round::Merge(Box::new(round)));
        Ok(())
    }

    /// What to ask of the one replica that sends more than a digest; `None` if the records are needed. A strict scan
    /// may have to write them back.
    fn detail(&self, width: Width, site: &Site) -> Option<Detail> {
        match self.want {
            _ if self.options.strict || self.has_waited || self.records_to_merge > 0 => None,
            _ if width == Width::OnePartition => None,
            KeysWant::Whole(_) | KeysWant::Readable(_) => None,
            KeysWant::Keys(_) => Some(Detail::FirstFields),
            KeysWant::Records(_) => Some(Detail::Keys),
            KeysWant::Count { .. } => Some(Detail::Count(site.expiry_wall())),
        }
    }

    /// The first range of a page expects short records, so that a short page needs no memory budget.
    fn records_of(&self, range: Range) -> ReadWant {
        let (records_max, bytes_max) = if self.is_first {
            let records_max = self.records_max.min(STEP_RECORDS_MAX);
            (records_max, records_max * RECORD_BYTES_EXPECTED as u32)
        } else {
            (STEP_RECORDS_MAX, PAGE_BYTES_MAX as u32)
        };
        ReadWant::Range {
            range,
            records_max,
            bytes_max,
            above: Hlc::ZERO,
            summary: None,
        }
    }
}

/// The lost ranges and the lost records that a round has passed.
fn lost_in(round: &ReadRound, merged: &Merged, site: &Site) -> Vec<Range> {
    let (ReadWant::Range { range, .. }, _) = round.question() else {
        return Vec::new();
    };
    let ranges = merged.lost_in(range).into_iter();
    let ranges = ranges.filter_map(|lost| lost.range.overlap(range));
    ranges.chain(round.lost_records(site).map(Range::of_record)).collect()
}

/// The first partition after `first` that the round can't include; `None` if it reaches to the end of the bucket.
fn end_of_window(
    first: PartitionId,
    replicas: &Replicas,
    width: Width,
    bucket: &Bucket,
    site: &Site,
) -> Option<PartitionId> {
    let are_same = |one: &[Replica], other: &[Replica]| {
        one.len() == other.len() && one.iter().all(|replica| other.contains(replica))
    };
    let has_same_sides = |row: &Replicas| are_same(row, replicas) && are_same(row.others(), replicas.others());
    let is_other = |partition: &PartitionId| {
        let row = site.routing.ring().row((*partition, bucket.id));
        width == Width::OnePartition || !row.is_some_and(has_same_sides)
    };
    site.routing
        .partitions()
        .all()
        .skip(usize::from(first.0) + 1)
        .find(is_other)
}
