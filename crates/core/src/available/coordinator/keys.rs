//! Key scans: one page of a bucket's keys in ring order. Partitions with the same replicas are read as one range from r
//! replicas, merged, then filtered. A range is cut where the shortest counted answer ends. A page ends when it is full
//! or when enough was read for it, and says where the next one begins.

use std::sync::Arc;

use bytes::Bytes;
use smallvec::SmallVec;

use crate::available::coordinator::found::found;
use crate::available::coordinator::list::weaker;
use crate::available::coordinator::merged::Merged;
use crate::available::coordinator::read_round::{ReadRound, RoundState};
use crate::available::coordinator::{Meta, Progress, validate};
use crate::base::id::PartitionId;
use crate::base::limits::{
    CURSOR_DROPPED_BITS, PAGE_BYTES_MAX, PAGE_ITEMS_MAX, RECORD_BYTES_EXPECTED, STEP_RECORDS_MAX,
};
use crate::base::time::{Hlc, Wall};
use crate::model::bucket::Bucket;
use crate::model::causality::{LwwRecord, Payload, Record};
use crate::model::command::{self, KeysStart, KeysWant};
use crate::model::key::{RecordKey, after_prefix};
use crate::model::keyspace::KeyKind;
use crate::model::outcome::{Answered, Cause, Failure, KeyItem, KeysPage, Outcome};
use crate::model::quorum::{Replica, Replicas};
use crate::model::read::ReadWant;
use crate::model::storage::Range;
use crate::protocol::message::Refusal;
use crate::site::Site;
use crate::site::event::Event;

/// Most ranges read for one page. Then it is returned even if empty, since it may span only deleted records.
const ROUNDS_PER_PAGE_MAX: u32 = 16;
/// The least number of records that the first range asks for.
const FIRST_RECORDS_MIN: u32 = 64;

const NO_CURSOR: &str = "the cursor is not one that a page of this bucket gave; start without it";

/// True if a field of a Redis hash is visible, given the key's head.
#[must_use]
pub(crate) fn field_is_visible(field: &LwwRecord, head: Option<&LwwRecord>, cleared_at: Hlc, wall: Wall) -> bool {
    let under_head = head.is_none_or(|head| {
        let is_string = matches!(head.payload, Payload::Value(_)) && head.is_visible(wall, cleared_at);
        field.timestamp.hlc > head.cleared_at && !head.is_expired(wall) && !is_string
    });
    under_head && field.is_visible(wall, cleared_at)
}

#[derive(Debug)]
pub(crate) struct Walking {
    meta: Meta,
    bucket: Arc<Bucket>,
    command: command::Keys,
    round: ReadRound,
    rounds: u32,
    /// The first partition after the range being read; `None` at the end of the ring.
    window_end: Option<PartitionId>,
    /// The current partition key, its head, and whether it was already returned.
    group: Bytes,
    head: Option<Arc<Record>>,
    is_given: bool,
    items: Vec<KeyItem>,
    bytes: usize,
    last_hash: u64,
    /// Nothing before this name is returned. If it is inside a hash, the hash's head is read first, alone.
    begin: Bytes,
    answered: Option<Answered>,
}

/// How many partitions one round reads.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Width {
    SameReplicas,
    OnePartition,
}

impl Walking {
    /// Asks for the first range.
    pub(crate) fn start(meta: Meta, command: command::Keys, site: &mut Site) -> Option<Self> {
        match Self::prepare(meta, command, site) {
            Ok(mut walk) => {
                let state = walk.round.state(site);
                (walk.advance(state, site) == Progress::Continue).then_some(walk)
            }
            Err(failure) => validate::fail(meta, failure, site),
        }
    }

    pub(crate) fn on(&mut self, event: Event, site: &mut Site) -> Progress {
        if let Err(failure) = self.narrow(&event, site) {
            return self.fail(failure.cause, site);
        }
        let state = self.round.on(event, site);
        self.advance(state, site)
    }

    /// Narrows a round to its first partition. A round over several can't follow a ring change, after which they may
    /// have different replicas, nor write back where their epochs differ.
    fn narrow(&mut self, event: &Event, site: &mut Site) -> Result<(), Failure> {
        let (
            want @ ReadWant::Range {
                range,
                records_max,
                bytes_max,
                ..
            },
            epoch,
        ) = self.round.question()
        else {
            return Ok(());
        };
        let is_wide = site
            .routing
            .partitions()
            .touched(range)
            .is_some_and(|(first, last)| first != last);
        let is_refused = matches!(event, Event::Refused(_, _, Refusal::WrongEpoch));
        if is_wide && (is_refused || site.routing.epoch_of(want) != epoch) {
            let (from, most) = ((range.start.clone(), Width::OnePartition), (*records_max, *bytes_max));
            (self.round, self.window_end) = window(self.meta, &self.bucket, &self.command, from, most, site)?;
        }
        Ok(())
    }

    fn prepare(meta: Meta, command: command::Keys, site: &mut Site) -> Result<Self, Failure> {
        let bucket = validate::bucket(command.bucket, site)?;
        let limit = command.want.limit();
        if limit == 0 || limit > PAGE_ITEMS_MAX {
            return Err(Failure::refused(Cause::BadRequest(format!(
                "limit is {limit}; it can be 1 to {PAGE_ITEMS_MAX}"
            ))));
        }
        let begin = match &command.start {
            KeysStart::Beginning => RecordKey::range_start(bucket.id, 0),
            KeysStart::At(name) if is_of_bucket(name, &bucket) => name.clone(),
            KeysStart::At(_) => return Err(Failure::refused(Cause::BadRequest(NO_CURSOR.into()))),
            KeysStart::AboveHash(hash) => RecordKey::range_start(bucket.id, hash.saturating_add(1)),
        };
        let (start, records_max) = match RecordKey::from_bytes(&begin) {
            Some(name) if name.is_field() => (name.with_sort_key(&[]).to_bytes(), 1),
            Some(_) | None => (begin.clone(), (limit + 1).clamp(FIRST_RECORDS_MIN, STEP_RECORDS_MAX)),
        };
        // A page must end beyond its start, whatever it found, or the scan would make no progress.
        let last_hash = RecordKey::hash_from(bucket.id, &start).unwrap_or(u64::MAX);
        let expected = records_max * RECORD_BYTES_EXPECTED as u32;
        let (round, window_end) = window(
            meta,
            &bucket,
            &command,
            (start, Width::SameReplicas),
            (records_max, expected),
            site,
        )?;
        Ok(Self {
            meta,
            bucket,
            command,
            round,
            rounds: 1,
            window_end,
            group: Bytes::new(),
            head: None,
            is_given: false,
            items: Vec::new(),
            bytes: 0,
            last_hash,
            begin,
            answered: None,
        })
    }

    fn advance(&mut self, mut state: RoundState, site: &mut Site) -> Progress {
        loop {
            match state {
                RoundState::Pending => return Progress::Continue,
                RoundState::Failed(cause) => return self.fail(cause, site),
                RoundState::Ready => {}
            }
            let merged = self.round.merged();
            self.round.repair(site);
            self.answered = weaker(self.answered, self.round.answered());
            if let Some(progress) = self.add(&merged, site) {
                return progress;
            }
            let next = match (&merged.complete_up_to, self.window_end) {
                (Some(next), _) => self.past_given(next),
                (None, Some(partition)) => site.routing.partitions().range((partition, self.bucket.id)).start,
                (None, None) => return self.finish(None, site),
            };
            let next = next.max(self.begin.clone());
            // Enough was read, whatever it showed.
            if self.rounds >= ROUNDS_PER_PAGE_MAX {
                return self.finish(Some(next), site);
            }
            self.rounds += 1;
            let most = (STEP_RECORDS_MAX, PAGE_BYTES_MAX as u32);
            match window(
                self.meta,
                &self.bucket,
                &self.command,
                (next, Width::SameReplicas),
                most,
                site,
            ) {
                Ok((round, window_end)) => {
                    self.round = round;
                    self.window_end = window_end;
                }
                Err(failure) => {
                    site.finish(self.meta.origin, Outcome::Failed(failure));
                    return Progress::Done;
                }
            }
            state = self.round.state(site);
        }
    }

    /// Adds a merged range to the page; `Some` if the page ends here.
    fn add(&mut self, merged: &Merged, site: &mut Site) -> Option<Progress> {
        let wall = site.expiry_wall();
        for (name, record) in &merged.records {
            if name.is_partition_head() || name.bucket() != self.bucket.id {
                continue;
            }
            let may_end = match self.command.want {
                KeysWant::Keys(_) => cursor_place(name.hash64()) != cursor_place(self.last_hash),
                KeysWant::Records(_) | KeysWant::Whole(_) => true,
            };
            if may_end && self.is_full() {
                return Some(self.finish(Some(name.to_bytes()), site));
            }
            if name.group() != &self.group[..] {
                self.group = Bytes::copy_from_slice(name.group());
                self.head = None;
                self.is_given = false;
            }
            self.take_up(name, record, merged.cleared_at(name), wall);
        }
        None
    }

    fn take_up(&mut self, name: &RecordKey, record: &Arc<Record>, cleared_at: Hlc, wall: Wall) {
        self.last_hash = name.hash64();
        if name.sort_key().is_empty() {
            self.head = Some(Arc::clone(record));
        }
        let kind = match &**record {
            Record::Lww(field) if name.is_field() => {
                let head = self.head.as_ref().and_then(|head| head.as_lww());
                field_is_visible(field, head, cleared_at, wall).then_some(KeyKind::Hash)
            }
            Record::Lww(_) | Record::Siblings(_) => {
                let shown = found(Some(record), cleared_at, wall, Answered::default());
                (!shown.siblings.is_empty()).then_some(KeyKind::String)
            }
        };
        let Some(kind) = kind else { return };
        if name.as_bytes() < &self.begin[..] {
            return;
        }
        let is_first = !std::mem::replace(&mut self.is_given, true);
        match self.command.want {
            KeysWant::Keys(_) if is_first => self.give(name, Bytes::new(), kind, None),
            KeysWant::Keys(_) => {}
            KeysWant::Records(_) => self.give(name, name.sort_key_bytes(), kind, None),
            KeysWant::Whole(_) => {
                // No field says when its hash expires, nor what it replaced: the head does.
                if kind == KeyKind::Hash
                    && is_first
                    && let Some(head) = self.head.clone()
                {
                    self.give(name, Bytes::new(), kind, Some(head));
                }
                self.give(name, name.sort_key_bytes(), kind, Some(Arc::clone(record)));
            }
        }
    }

    fn give(&mut self, name: &RecordKey, sort: Bytes, kind: KeyKind, record: Option<Arc<Record>>) {
        let key = Bytes::copy_from_slice(&name.partition_key());
        self.bytes += key.len() + sort.len() + 64 + record.as_ref().map_or(0, |record| record.weight());
        let expires_at = match self.head.as_deref() {
            Some(Record::Lww(head)) => head.expires_at(),
            Some(Record::Siblings(head)) => head.siblings.iter().filter_map(|(_, version)| version.expires_at).max(),
            None => None,
        };
        self.items.push(KeyItem {
            expires_at,
            key,
            sort,
            record,
            kind,
        });
    }

    /// Skips the rest of a key that was already returned: a hash may have many fields.
    fn past_given(&self, next: &Bytes) -> Bytes {
        let is_over = matches!(self.command.want, KeysWant::Keys(_)) && self.is_given && next.starts_with(&self.group);
        let after = if is_over { after_prefix(&self.group) } else { None };
        after.unwrap_or_else(|| next.clone())
    }

    fn is_full(&self) -> bool {
        self.items.len() >= self.command.want.limit() as usize || self.bytes >= PAGE_BYTES_MAX
    }

    fn finish(&mut self, next: Option<Bytes>, site: &mut Site) -> Progress {
        let next_hash = match &next {
            None => Some(0),
            Some(name) => {
                let hash = cursor_place(RecordKey::hash_from(self.bucket.id, name).unwrap_or(u64::MAX));
                (hash > self.last_hash).then(|| hash - 1)
            }
        };
        let page = KeysPage {
            items: std::mem::take(&mut self.items),
            next,
            next_hash,
            answered: self.answered.unwrap_or_default(),
        };
        site.finish(self.meta.origin, Outcome::Keys(page));
        Progress::Done
    }

    fn fail(&mut self, cause: Cause, site: &mut Site) -> Progress {
        site.finish(self.meta.origin, Outcome::Failed(Failure::refused(cause)));
        Progress::Done
    }
}

/// The last position at or before a hash that a SCAN cursor can express.
fn cursor_place(hash: u64) -> u64 {
    hash >> CURSOR_DROPPED_BITS << CURSOR_DROPPED_BITS
}

/// True if a name can be one that a page of this bucket gave: a record's, or where the records of a partition begin.
fn is_of_bucket(name: &[u8], bucket: &Bucket) -> bool {
    name.starts_with(&bucket.id.0.to_be_bytes()) && name.len() <= RecordKey::BYTES_MAX
}

/// Starts a read, bounded in records and bytes, of the partitions from `start` on that have the same replicas.
fn window(
    meta: Meta,
    bucket: &Bucket,
    command: &command::Keys,
    (start, width): (Bytes, Width),
    (records_max, bytes_max): (u32, u32),
    site: &mut Site,
) -> Result<(ReadRound, Option<PartitionId>), Failure> {
    validate::bucket(bucket.id, site)?;
    // `start` may come from the peer that answered the previous page.
    let hash = RecordKey::hash_from(bucket.id, &start);
    let hash = hash.ok_or_else(|| Failure::refused(Cause::BadRequest(NO_CURSOR.into())))?;
    let first = site.routing.partitions().of_hash(hash);
    let mut replicas = site.routing.replicas((first, bucket.id));
    let end = end_of_window(first, &replicas, width, bucket, site);
    let size = command.options.read.unwrap_or(bucket.r);
    validate::need("r", size, &replicas, site)?;
    let range_end = end.map(|partition| site.routing.partitions().range((partition, bucket.id)).start);
    let range = Range {
        bucket: bucket.id,
        start,
        end: range_end,
    };
    let want = ReadWant::Range {
        range,
        records_max,
        bytes_max,
        above: Hlc::ZERO,
    };
    replicas.epoch = site.routing.epoch_of(&want);
    let round = ReadRound::start(meta, &replicas, size, want, command.options.strict, site);
    Ok((round, end))
}

fn end_of_window(
    first: PartitionId,
    replicas: &Replicas,
    width: Width,
    bucket: &Bucket,
    site: &Site,
) -> Option<PartitionId> {
    let set = |replicas: &[Replica]| -> SmallVec<[u32; 8]> {
        let mut nodes: SmallVec<[u32; 8]> = replicas.iter().map(|replica| replica.node.0).collect();
        nodes.sort_unstable();
        nodes
    };
    let sides = |replicas: &Replicas| (set(replicas), set(replicas.others()));
    let wanted = sides(replicas);
    let is_other = |partition: &PartitionId| {
        width == Width::OnePartition || sides(&site.routing.replicas((*partition, bucket.id))) != wanted
    };
    site.routing
        .partitions()
        .all()
        .skip(usize::from(first.0) + 1)
        .find(is_other)
}
