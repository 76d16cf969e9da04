//! What watchers, backups and restores ask of a group, and what it answers. Every group understands these jobs,
//! whatever its own language is.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::model::codec::{Reader, decode, put_bytes, put_number};
use crate::model::error::Error;
use crate::model::feed::entries::{put_write, writes_in};
use crate::model::feed::moment::{Layout, Moment};
use crate::model::feed::records::{Position, Record, Records};
use crate::model::job::{FEED_LANGUAGE, Job, JobWriter, Replies};
use crate::model::names::{Name, is_name};
use crate::model::page::Page;
use crate::model::root::Root;
use crate::model::write_fence::WriteFence;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Call {
    /// Turns the bucket's topic (the change feed of all its writes) on, or renews it: for `kept_ms` it stays on, and
    /// retains each record. With 0 the topic stays as it is. Answers a [`BackupPoint`]. It is for backups, and lets
    /// watchers read no more than before.
    Mark { kept_ms: u64 },
    /// Like `Mark`, for watchers.
    Watch { kept_ms: u64 },
    /// Answers [`Records`] of the bucket's topic. The call may wait until there are some.
    Read(Position),
    /// Like `Read`, for watchers: what only backups have kept is too old.
    Follow(Position),
    /// Answers a page of the bucket's records from this cursor on, without answers and feed. The first is empty.
    Page(Name),
    /// Like `Page`, but it stops at the name `end`, so that a record which is lost beyond that does not fail it. With
    /// members of release 0.5.0 it may go on.
    PageBefore { from: Name, end: Name },
    /// Writes into a bucket that is being restored, unless a later `stage` has been loaded. The writes are encoded by
    /// [`put_write`].
    Load { stage: u64, writes: Bytes },
    /// Ends the restore. The bucket continues from `mark`, with revisions above both the mark's and `revision`.
    Finish {
        stage: u64,
        mark: BackupPoint,
        revision: u64,
    },
    /// Only for a split bucket: turns the feed on or renews it as `Watch` does, but takes no locks. Answers an
    /// [`Opening`].
    Open { kept_ms: u64 },
    /// Only for a split bucket: answers the [`Checkpoint`] for a revision that is too old for the opening's checkpoint.
    Rewind(u64),
    /// Only for a split bucket, whose groups ask for it: makes a checkpoint if one is due. Answers nothing.
    Checkpoint,
    /// Makes all later revisions higher than this one, which is at most [`RAISED_MAX`]. Answers nothing.
    Raise(u64),
    /// Stores the fence of a read-only bucket in every group. It answers nothing, and only once all transactions that
    /// began without the fence have ended.
    Close(WriteFence),
}

/// Revisions up to this one are exact as numbers of Lua and JavaScript.
pub const RAISED_MAX: u64 = 1 << 53;

/// Where a watch of a split bucket must begin. Each group counts its own revisions, so a change may follow a read and
/// still have a lower revision than the one that the read has shown.
///
/// All changes up to `start` were made before any group reached `since`. That stays true for ever, and the default
/// value is true of every bucket.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checkpoint {
    pub since: u64,
    pub start: u64,
}

/// What a new watch needs to know.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Opening {
    /// All that was acknowledged before the call has a revision up to this one, and all later changes have higher ones.
    pub revision: u64,
    pub checkpoint: Checkpoint,
}

/// A point in a bucket's history, taken by [`Call::Mark`]. Every write that was acknowledged before it has a revision
/// up to `revision`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupPoint {
    pub revision: u64,
    /// The group's running time, which leaves out its outages. The root has those.
    pub time_ms: u64,
    pub wall_ms: u64,
    /// The bucket's root record, which holds its counters.
    pub root: Bytes,
}

/// The answer to [`Call::Page`].
#[derive(Default)]
pub(crate) struct CopiedPage {
    pub page: Page,
    /// The page lacks records of which no replica has a good copy. That is encoded as a removal of the root.
    pub has_lost: bool,
}

/// Why a call was not done. Nothing was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Refusal {
    /// The feed is complete only after the revision `floor`.
    TooOld {
        floor: u64,
    },
    /// The bucket has reached only the revision `last`.
    TooNew {
        last: u64,
    },
    DiskFull,
    /// The leader could not read a record in time. Asking again may help.
    Unreadable,
    /// The call, a record or the reply has an unknown form, or the bucket is not being restored.
    Malformed,
}

impl Call {
    pub fn job(&self) -> Job {
        let mut writer = JobWriter::new(FEED_LANGUAGE);
        if self.may_write() {
            writer.set_may_write();
        }
        let out = writer.out();
        match self {
            Self::Watch { kept_ms } => put_numbers(out, &[1, *kept_ms]),
            Self::Read(from) => put_numbers(out, &[2, from.revision, from.part.into()]),
            Self::Page(from) => {
                out.push(3);
                out.extend_from_slice(from);
            }
            Self::Load { stage, writes } => {
                put_numbers(out, &[4, *stage]);
                out.extend_from_slice(writes);
            }
            Self::Finish { stage, mark, revision } => {
                put_numbers(out, &[5, *stage, *revision]);
                mark.encode(out);
            }
            Self::Open { kept_ms } => put_numbers(out, &[6, *kept_ms]),
            Self::Rewind(revision) => put_numbers(out, &[7, *revision]),
            Self::Checkpoint => out.push(8),
            Self::Mark { kept_ms } => put_numbers(out, &[9, *kept_ms]),
            Self::Follow(from) => put_numbers(out, &[10, from.revision, from.part.into()]),
            Self::Raise(revision) => put_numbers(out, &[11, *revision]),
            Self::Close(fence) => put_numbers(out, &[13, fence.0]),
            Self::PageBefore { from, end } => {
                out.push(12);
                put_bytes(out, end);
                out.extend_from_slice(from);
            }
        }
        writer.finish()
    }

    /// A job of the feed as release 0.5.0 reads it, which does not tell backups from watchers. `None` if that release
    /// has no such call.
    pub fn for_release_0_5(job: Job) -> Option<Job> {
        match Self::of(&job) {
            Some(Self::Mark { kept_ms }) => Some(Self::Watch { kept_ms }.job()),
            Some(Self::Follow(from)) => Some(Self::Read(from).job()),
            Some(Self::PageBefore { from, .. }) => Some(Self::Page(from).job()),
            Some(Self::Raise(_) | Self::Close(_)) => None,
            _ => Some(job),
        }
    }

    pub(crate) fn of(job: &Job) -> Option<Self> {
        let mut body = job.body();
        let call = match body.byte()? {
            1 => Self::Watch {
                kept_ms: body.counter()?,
            },
            2 => Self::Read(take_position(&mut body)?),
            3 => Self::Page(body.rest()),
            4 => Self::Load {
                stage: body.counter()?,
                writes: body.rest(),
            },
            5 => Self::Finish {
                stage: body.counter()?,
                revision: body.counter()?,
                mark: BackupPoint::decode(&mut body)?,
            },
            6 => Self::Open {
                kept_ms: body.counter()?,
            },
            7 => Self::Rewind(body.counter()?),
            8 => Self::Checkpoint,
            9 => Self::Mark {
                kept_ms: body.counter()?,
            },
            10 => Self::Follow(take_position(&mut body)?),
            11 => Self::Raise(body.number().filter(|revision| *revision <= RAISED_MAX)?),
            12 => Self::PageBefore {
                end: body.bytes().filter(|end| is_name(end))?,
                from: body.rest(),
            },
            13 => Self::Close(WriteFence(body.counter()?)),
            _ => return None,
        };
        (body.is_empty() && call.may_write() == job.may_write()).then_some(call)
    }

    fn may_write(&self) -> bool {
        match self {
            Self::Mark { kept_ms } | Self::Watch { kept_ms } | Self::Open { kept_ms } => *kept_ms > 0,
            Self::Load { .. } | Self::Finish { .. } | Self::Raise(_) | Self::Close(_) => true,
            Self::Read(_)
            | Self::Follow(_)
            | Self::Page(_)
            | Self::PageBefore { .. }
            | Self::Rewind(_)
            | Self::Checkpoint => false,
        }
    }
}

fn put_numbers(out: &mut Vec<u8>, numbers: &[u64]) {
    numbers.iter().for_each(|number| put_number(out, *number));
}

fn take_position(reader: &mut Reader<'_>) -> Option<Position> {
    Some(Position {
        revision: reader.number()?,
        part: reader.number()?.try_into().ok()?,
    })
}

/// Decodes the replies to a call: either 0 followed by what `read` decodes, or a refusal.
fn answer<T>(replies: &Replies, read: impl FnOnce(&mut Reader<'_>) -> Option<T>) -> Result<T, Refusal> {
    let mut reader = Reader::new(&replies.0);
    match reader.byte() {
        Some(0) => read(&mut reader).ok_or(Refusal::Malformed),
        Some(code) => Err(match (code, reader.number()) {
            (1, Some(floor)) => Refusal::TooOld { floor },
            (2, Some(last)) => Refusal::TooNew { last },
            (3, _) => Refusal::DiskFull,
            (4, _) => Refusal::Unreadable,
            _ => Refusal::Malformed,
        }),
        None => Err(Refusal::Malformed),
    }
}

impl Refusal {
    /// Fails if the replies to a call, of any kind, are a refusal.
    pub fn check(replies: &Replies) -> Result<(), Self> {
        answer(replies, |_| Some(()))
    }

    pub(crate) fn encode(self, out: &mut Vec<u8>) {
        match self {
            Self::TooOld { floor } => put_numbers(out, &[1, floor]),
            Self::TooNew { last } => put_numbers(out, &[2, last]),
            Self::DiskFull => out.push(3),
            Self::Unreadable => out.push(4),
            Self::Malformed => out.push(5),
        }
    }
}

impl From<Error> for Refusal {
    fn from(error: Error) -> Self {
        match error {
            Error::Unreadable | Error::Stopped { .. } => Self::Unreadable,
            _ => Self::Malformed,
        }
    }
}

impl BackupPoint {
    /// Reads the replies to [`Call::Mark`].
    pub fn of(replies: &Replies) -> Result<Self, Refusal> {
        answer(replies, Self::decode)
    }

    /// The first slot and the time of each group, which follow the mark in the replies of a split bucket.
    pub fn group_times_of(replies: &Replies) -> Result<Vec<(u16, u64)>, Refusal> {
        let groups = Self::layout_of(replies)?.into_iter().flat_map(|layout| layout.groups);
        Ok(groups.map(|group| (group.slots.first, group.running_ms)).collect())
    }

    fn layout_of(replies: &Replies) -> Result<Option<Layout>, Refusal> {
        answer(replies, |reader| {
            Self::decode(reader)?;
            let rest = reader.rest();
            if rest.is_empty() {
                Some(None)
            } else {
                decode(&rest).map(Some)
            }
        })
    }

    /// True if the bucket was whole, and could be split.
    pub fn has_slot_names(&self) -> bool {
        Root::decode(&self.root).is_some_and(|root| root.has_slot_names)
    }

    /// How many keys the bucket had.
    pub fn keys(&self) -> u64 {
        Root::decode(&self.root).map_or(0, |root| root.keys)
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        put_numbers(out, &[self.revision, self.time_ms, self.wall_ms]);
        put_bytes(out, &self.root);
    }

    fn decode(reader: &mut Reader<'_>) -> Option<Self> {
        Some(Self {
            revision: reader.counter()?,
            time_ms: reader.number()?,
            wall_ms: reader.number()?,
            root: reader.bytes()?,
        })
    }
}

impl Moment {
    /// Reads the replies to [`Call::Mark`].
    pub(crate) fn of(replies: &Replies) -> Result<Self, Refusal> {
        let mark = BackupPoint::of(replies)?;
        let root = Root::decode(&mark.root).ok_or(Refusal::Malformed)?;
        let layout = BackupPoint::layout_of(replies)?;
        Ok(Self {
            revision: mark.revision,
            wall_ms: mark.wall_ms,
            flushes: root.flushes,
            expiry_held_until_ms: root.expiry_held_until_ms,
            has_slots: layout.is_some() || root.has_slot_names,
            layout: layout.unwrap_or_else(|| Layout::of_unsplit(&root, mark.time_ms)),
        })
    }
}

impl Checkpoint {
    /// Reads the replies to [`Call::Rewind`].
    pub fn of(replies: &Replies) -> Result<Self, Refusal> {
        answer(replies, Self::decode)
    }

    /// Where a watch must start so that it sees every change made after a read that returned `revision`. `None` if that
    /// revision needs an earlier checkpoint.
    pub fn start_for(self, revision: u64) -> Option<u64> {
        (revision >= self.since).then_some(self.start.min(revision))
    }

    pub(crate) fn encode(self, out: &mut Vec<u8>) {
        put_numbers(out, &[self.since, self.start]);
    }

    fn decode(reader: &mut Reader<'_>) -> Option<Self> {
        Some(Self {
            since: reader.counter()?,
            start: reader.counter()?,
        })
    }
}

impl Opening {
    /// The opening for a bucket with one group, whose revisions are in the order of time.
    pub fn at(revision: u64) -> Self {
        let checkpoint = Checkpoint {
            since: 0,
            start: revision,
        };
        Self { revision, checkpoint }
    }

    /// Reads the replies to [`Call::Watch`]. If the bucket has been split meanwhile, a watch from an earlier revision
    /// must ask for its checkpoint.
    pub fn of_watch(replies: &Replies) -> Result<Self, Refusal> {
        let mut opening = Self::at(BackupPoint::of(replies)?.revision);
        if BackupPoint::layout_of(replies)?.is_some() {
            opening.checkpoint.since = opening.revision;
        }
        Ok(opening)
    }

    /// Reads the replies to [`Call::Open`].
    pub fn of(replies: &Replies) -> Result<Self, Refusal> {
        answer(replies, |reader| {
            Some(Self {
                revision: reader.counter()?,
                checkpoint: Checkpoint::decode(reader)?,
            })
        })
    }

    pub(crate) fn encode(self, out: &mut Vec<u8>) {
        put_number(out, self.revision);
        self.checkpoint.encode(out);
    }
}

impl Records {
    pub(crate) fn of(replies: &Replies) -> Result<Self, Refusal> {
        answer(replies, |reader| {
            let next = take_position(reader)?;
            let is_last = reader.byte()? != 0;
            let stored = writes_in(&reader.rest())?.into_iter();
            let records = stored.map(|(name, value)| Record::from_stored(&name, &value?));
            Some(Self {
                records: records.collect::<Option<_>>()?,
                next,
                is_last,
            })
        })
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        put_numbers(out, &[self.next.revision, self.next.part.into(), self.is_last.into()]);
        for (name, value) in self.records.iter().map(Record::stored) {
            put_write(out, &name, Some(&value));
        }
    }
}

impl CopiedPage {
    pub(crate) fn of(replies: &Replies) -> Result<Self, Refusal> {
        answer(replies, |reader| {
            let mut read = Self::default();
            read.page.next = Some(reader.bytes()?).filter(|next| !next.is_empty());
            for (name, value) in writes_in(&reader.rest())? {
                match value {
                    Some(value) => read.page.records.push((name, value)),
                    None => read.has_lost = true,
                }
            }
            Some(read)
        })
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        put_bytes(out, self.page.next.as_deref().unwrap_or_default());
        for (name, value) in &self.page.records {
            put_write(out, name, Some(value));
        }
        if self.has_lost {
            put_write(out, &crate::model::names::ROOT, None);
        }
    }
}
