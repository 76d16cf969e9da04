//! Moves records from a source to its claimed copy, in *rounds*: a mark, the change feed up to it, and some pages while
//! there are any. All is applied in the order in which it was read. A page may be ahead of the feed, but the feed then
//! brings each of its changes again. So the first mark after the last page makes the copy complete.

use bytes::Bytes;

use crate::follow::link::{Event, Link, Side, Step, Stop};
use crate::follow::source::{Mark, selected, with_requests};
use crate::model::feed::calls::{self as feed, CopiedPage, Refusal};
use crate::model::feed::entries::{CONTINUES, FLUSHES, Payload, put_write};
use crate::model::feed::records::{Position, Records};
use crate::model::follow::calls::{Batch, Call, Denial};
use crate::model::follow::state::{Progress, SourceId, Status};
use crate::model::job::{Job, Replies};
use crate::model::limits::ITEM_BYTES;
use crate::model::names;
use crate::model::page::Write;
use crate::model::transfer::length_of;
use crate::mutants::{Mutant, active};

/// A round reads the feed for so long at most, and then pages. The next mark must renew the feed in time.
const ROUND_MS: u64 = 5_000;
/// Transactions are gathered into batches of this weight. Readers of the copy wait while one is applied.
const BATCH_BYTES: usize = 256 << 10;
/// A heavier transaction is staged in parts of this weight. Every node takes a job that writes one, or the longest
/// value, twice.
const PART_BYTES: usize = 2 << 20;
/// A call that says "again" is repeated at once so many times, as a staged transaction needs. Then it pauses, and in
/// the end fails.
const QUICK_ATTEMPTS: u32 = 100;
const ATTEMPTS_MAX: u32 = 400;
const AGAIN_MS: u64 = 100;

/// A bucket, and the side on which it is.
#[derive(Clone, Copy)]
pub(super) struct Peer {
    pub side: Side,
    pub id: SourceId,
}

impl Peer {
    fn replies<L: Link>(self, link: &mut L, job: &Job) -> Result<Replies, Stop<L::Error>> {
        let step = Step::call(self.id.cluster, self.id.bucket, job);
        link.ask(self.side, &step).map(Replies).map_err(Stop::Link)
    }

    pub(super) fn call<L: Link>(self, link: &mut L, call: &Call) -> Result<Status, Stop<L::Error>> {
        let job = call.job();
        for attempt in 1..ATTEMPTS_MAX {
            match Status::of(&self.replies(link, &job)?) {
                Err(Denial::Again) => link.sleep(if attempt < QUICK_ATTEMPTS { 0 } else { AGAIN_MS }),
                answer => return Ok(answer?),
            }
        }
        Err(Denial::Again.into())
    }

    fn read<L: Link>(self, link: &mut L, call: &feed::Call) -> Result<Replies, Stop<L::Error>> {
        for _ in 0..ATTEMPTS_MAX {
            let replies = self.replies(link, &call.job())?;
            if Refusal::check(&replies) != Err(Refusal::Unreadable) {
                return Ok(replies);
            }
            link.sleep(AGAIN_MS);
        }
        Err(Refusal::Unreadable.into())
    }

    /// Takes a mark, which keeps the feed for `kept_ms`.
    pub(super) fn mark<L: Link>(self, link: &mut L, kept_ms: u64) -> Result<Mark, Stop<L::Error>> {
        let asked_ms = link.now_ms();
        let replies = self.read(link, &feed::Call::Mark { kept_ms })?;
        Ok(Mark::of(&replies, asked_ms, link.now_ms())?)
    }
}

pub(super) struct Stream {
    pub source: Peer,
    pub copy: Peer,
    pub session: u64,
    kept_ms: u64,
    batches: u64,
    /// The progress after `gathered`.
    pub progress: Progress,
    gathered: Gathered,
}

/// The next batch.
#[derive(Default)]
struct Gathered {
    flushes: bool,
    writes: Vec<u8>,
    weight: usize,
}

/// How a round has ended that has left the copy complete and current.
pub(super) struct Current {
    pub behind_ms: u64,
    pub is_source_retired: bool,
}

fn weight_of(write: &Write) -> usize {
    ITEM_BYTES + length_of(write)
}

impl Gathered {
    fn push(&mut self, write: &Write) {
        self.weight += weight_of(write);
        put_write(&mut self.writes, &write.0, write.1.as_deref());
    }
}

impl Stream {
    pub(super) fn new(source: Peer, copy: Peer, session: u64, progress: Progress, kept_ms: u64) -> Self {
        Self {
            source,
            copy,
            session,
            kept_ms,
            batches: 0,
            progress,
            gathered: Gathered::default(),
        }
    }

    /// `None` if more rounds must follow at once.
    pub(super) fn round<L: Link>(&mut self, link: &mut L) -> Result<Option<Current>, Stop<L::Error>> {
        let mark = self.source.mark(link, self.kept_ms)?;
        let has_reached = self.read_feed(link, &mark)?;
        if !has_reached || self.progress.pages.is_some() {
            self.send(link, &mark, Batch::default())?;
            let end_ms = link.now_ms() + ROUND_MS;
            while has_reached && link.now_ms() < end_ms && !link.is_cancelled() && self.copy_page(link, &mark)? {}
            return Ok(None);
        }
        self.progress.complete_ms = Some(mark.moment.wall_ms);
        self.progress.may_have_strays = mark.groups() == 1;
        let reached = Batch {
            mark: Some(mark.reached(link.now_ms())),
            ..Batch::default()
        };
        self.send(link, &mark, reached)?;
        Ok(Some(Current {
            behind_ms: mark.reached(link.now_ms()).age_ms,
            is_source_retired: mark.is_retired(),
        }))
    }

    /// Gathers and sends the changes up to the mark. False if the round's time is over before that.
    fn read_feed<L: Link>(&mut self, link: &mut L, mark: &Mark) -> Result<bool, Stop<L::Error>> {
        let last = mark.moment.revision;
        if self.progress.revision > last {
            return Err(Refusal::TooNew { last }.into());
        }
        let end_ms = link.now_ms() + ROUND_MS;
        let mut next = Position::after(self.progress.revision);
        let mut transaction = Vec::new();
        let mut generation = self.progress.generation;
        while next.revision <= last {
            let page = Records::of(&self.source.read(link, &feed::Call::Read(next))?)?;
            next = page.next;
            for record in page.records.iter().filter(|record| record.position.revision <= last) {
                for entry in Payload::decode(&record.payload).ok_or(Refusal::Malformed)?.entries {
                    // The first record may begin with entries that an earlier batch had.
                    if entry.revision <= self.progress.revision {
                        continue;
                    }
                    // The sweep of a group that has yet to apply a flush may log later entries, of the old generation.
                    if entry.flags & FLUSHES != 0 {
                        generation = entry.generation;
                    }
                    transaction.extend(entry.writes);
                    if entry.flags & CONTINUES == 0 {
                        let writes = Vec::from_iter(transaction.drain(..).filter_map(|it| selected(it, generation)));
                        self.take(link, mark, entry.revision, generation, &writes)?;
                    }
                }
            }
            if transaction.is_empty() && next.revision <= last && link.now_ms() >= end_ms {
                return Ok(false);
            }
        }
        self.progress.revision = last;
        Ok(true)
    }

    /// Adds a transaction of the source to the batch, or sends it in parts.
    fn take<L: Link>(
        &mut self,
        link: &mut L,
        mark: &Mark,
        revision: u64,
        generation: u16,
        writes: &[Write],
    ) -> Result<(), Stop<L::Error>> {
        let flushes = generation != self.progress.generation;
        let weight: usize = writes.iter().map(weight_of).sum();
        if self.gathered.weight > 0 && (flushes || self.gathered.weight + weight > BATCH_BYTES) {
            self.send(link, mark, Batch::default())?;
        }
        self.gathered.flushes |= flushes;
        let mut is_staged = false;
        for write in writes {
            if self.gathered.weight > 0 && self.gathered.weight + weight_of(write) > PART_BYTES {
                self.send_gathered(link, mark, Batch::default())?;
                is_staged = true;
            }
            self.gathered.push(write);
        }
        self.progress.revision = revision;
        self.progress.generation = generation;
        if is_staged {
            self.send(link, mark, Batch::default())?;
        }
        Ok(())
    }

    /// False after the last page.
    fn copy_page<L: Link>(&mut self, link: &mut L, mark: &Mark) -> Result<bool, Stop<L::Error>> {
        let Some(cursor) = self.progress.pages.clone() else {
            return Ok(false);
        };
        let CopiedPage { page, has_lost } = CopiedPage::of(&self.source.read(link, &feed::Call::Page(cursor))?)?;
        if has_lost {
            return Err(Stop::SourceHasLoss);
        }
        let mut added = 0;
        for (name, record) in page.records {
            if let Some(write) = selected((name, Some(record)), self.progress.generation) {
                added += u64::from(names::is_head(&write.0));
                self.gathered.push(&write);
            }
        }
        self.progress.pages = page.next.as_ref().map(with_requests);
        if self.progress.pages.is_none() && active(Mutant::CopyCompleteWithoutFeed) {
            self.progress.revision = self.source.mark(link, 0)?.moment.revision;
        }
        self.send(link, mark, Batch::default())?;
        let keys = mark.keys();
        link.report(Event::Copied { added, keys });
        Ok(true)
    }

    /// Sends what is gathered, with the progress after it.
    fn send<L: Link>(&mut self, link: &mut L, mark: &Mark, batch: Batch) -> Result<(), Stop<L::Error>> {
        let progress = Some(self.progress.clone());
        self.send_gathered(link, mark, Batch { progress, ..batch })
    }

    fn send_gathered<L: Link>(&mut self, link: &mut L, mark: &Mark, batch: Batch) -> Result<(), Stop<L::Error>> {
        let Gathered { flushes, writes, .. } = std::mem::take(&mut self.gathered);
        self.batches += 1;
        let batch = Batch {
            session: self.session,
            number: self.batches,
            flushes,
            clocks: mark.clocks(link.now_ms()),
            writes: Bytes::from(writes),
            ..batch
        };
        self.copy.call(link, &Call::Apply(batch)).map(drop)
    }
}
