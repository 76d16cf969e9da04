//! What coordinator tasks ask of groups, and what those reply. It is encoded with postcard, which names no fields: a
//! later release may only add variants at the end, behind a feature bit. A *rescue* refounds a group that has lost its
//! majority, and may lose writes; the groups are then *reconciled*. A split moves slots from a *parent* to a new group,
//! its *child*.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::model::codec::{decode, encode};
use crate::model::feed::calls::{Checkpoint, Refusal};
use crate::model::feed::records::Record;
use crate::model::job::{GROUP_LANGUAGE, Job, JobWriter};
use crate::model::limits::{NUMBER_MAX, PAGE_RECORDS_MAX};
use crate::model::names::{self, Name, Owner};
use crate::model::page::{Page, Range, Write};
use crate::model::script_records::Script;
use crate::model::slots::{SLOTS, SlotRange, SlotSet, slot_of};
use crate::model::transfer::are_shipped;
use crate::model::write_fence::WriteFence;
use crate::protocol::blocking::{QueuePosition, Rank};
use crate::protocol::checkpoints::{Alignment, GroupRevisions};
use crate::protocol::effects::Effects;
use crate::protocol::grant::{Appendix, Grant};
use crate::protocol::locks::{GroupNumber, LockHandle, LockRequest, TxnId};
use crate::protocol::split::{Offer, Piece, SplitHandover};

/// The most scripts that one request asks for.
pub(crate) const SHAS_MAX: usize = 1_024;

/// The most bytes that a request may ask for in a page of shared records. A page ends with the record that exceeds
/// them.
pub(crate) const SHARED_PAGE_BYTES_MAX: usize = 128 << 10;

/// What a job will read. The records come with the lock's grant, which saves a round trip for each.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Reads {
    pub keys: Vec<Bytes>,
    pub names: Vec<Name>,
    /// The keys don't count as used, for eviction. The request's job carries this.
    #[serde(skip)]
    pub is_no_touch: bool,
}

/// A request to a group's leader. Each variant names the [`Reply`]s that it gets, unless that is just `Done`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[rustfmt::skip]
pub(crate) enum Request {
    /// Locks slots: `Granted`, `Busy` or `Moved`.
    Lock(LockRequest, Reads),
    /// Reads a record that all groups have, without a lock, for the node's directory: `Record`.
    Peek(Name),
    /// Reads a record under a lock: `Record` or `Lost`.
    Get(LockHandle, Name),
    /// Reads a page under a lock: `Page` or `Lost`.
    Scan(LockHandle, Range),
    /// Keeps a lock from expiring.
    Renew(TxnId),
    /// Unlocks a reader: `Done` if it has held its lock all along, else `Lost`.
    Confirm(LockHandle),
    /// Unlocks, and waits for one of these signals.
    Await(LockHandle, Vec<Bytes>),
    /// `Done` once the group can apply the effects whatever happens, else `Lost`. `primary` decides whether it does.
    Prepare { held: LockHandle, primary: GroupNumber, effects: Effects },
    /// For the primary participant: commits the transaction, which the `others` have prepared. After `Lost` it never
    /// commits.
    Decide { held: LockHandle, others: Vec<GroupNumber>, effects: Effects },
    /// Applies what is prepared, or drops it, and unlocks.
    End { txn: TxnId, is_committed: bool },
    /// Asks the primary participant: `Done` if the transaction is committed, `Busy` if it may still be, else `Lost`.
    Outcome(TxnId),
    /// For the primary participant: deletes the decision, which all groups have applied.
    Forget(TxnId),

    /// Measures a page of the group's records from this name on: `Sizes`.
    Measure(Name),
    /// Begins to copy the slots from this one on: `Begun`; `Handed` if they were handed over already; `Lost` if the
    /// group does not have them; or `Busy`.
    Begin(u16),
    /// Fetches the piece with this number: `Piece` or `Lost`.
    Piece { attempt: u64, number: u64 },
    /// Gives up the copied slots, of which the child has got `pieces` pieces with `keys` keys: `Handed` or `Lost`.
    Hand { held: LockHandle, attempt: u64, pieces: u64, keys: u64 },
    /// For the new group: deletes a page of what earlier attempts have left. `More` or `Done`.
    Clear { attempt: u64, from: Name },
    /// For the new group: stores a piece. `Keys` or `Lost`.
    Take { attempt: u64, piece: Piece },
    /// For the new group: it serves from now on, or `Lost` if a rescue may have lost some of its records.
    Activate(SplitHandover),
    /// `Done` if the group has slots, else `Busy`.
    Serves,
    /// After a rescue: the group takes the slots that the cluster's map gives it, with the records that it has.
    TakeMappedSlots,

    /// Raises the group's revision to at least `revision_min`, and reads its feed after the revision `after`: `Tail`.
    Tail { after: u64, revision_min: u64 },
    /// A `Page` of the records in the group's slots from `first` on, or `Moved`.
    Records { first: u16, from: Name },
    /// See [`Call::Load`](crate::feed::Call::Load).
    Load { stage: u64, writes: Vec<Write> },
    /// Rebuilds the counts and the expiry index for a page of the restored records: `More` or `Done`.
    Finish { stage: u64, flushes: u64, revision: u64 },

    /// Raises the group's revision or stores a checkpoint: `Revisions` or `Busy`.
    Align(Alignment),
    /// For the group of slot 0: the `Checkpoint` of this revision.
    Rewind(u64),
    /// For the group of slot 0: `Done` if the caller is to make the next checkpoint, else `Busy`.
    CheckpointPermit,

    /// `Done` if the group serves these slots, and all its replicas have them; else `Busy`.
    Replicated(SlotRange),
    /// For a parent: deletes the copy that it retains of the slots from this one on.
    Release(u16),
    /// After a rescue: the `Offer` for a group that should have these slots, or `Busy`.
    Offer(SlotRange),
    /// Reads a page of the offered records: `Reread`.
    Reread { slots: SlotRange, from: Name },
    /// For the group that has got the offer: it has the slots from now on. `Lost` if it lacks the records.
    Resume { offer: Box<Offer>, is_copied: bool },

    /// Asks which of the scripts with these SHA-1s the group has: `HasScripts` or `Busy`.
    HasScripts(Vec<Bytes>),
    /// The `Script` with this SHA-1.
    GetScript(Bytes),
    /// Stores a script: `Done`; `Lost` if the cache was flushed while the script was on its way; or `Busy`.
    KeepScript(Script),

    /// Like `Await`, but the group grants the lock again when the wait ends, before any later waiter runs.
    AwaitInQueue(LockHandle, QueuePosition),

    /// `Done` if the group has slots and no rescue keeps it from serving them, else `Busy`.
    IsAligned,
    /// Reads about `bytes` bytes of the records that all groups have, from this name on: `Shared` or `Lost`.
    Shared { held: LockHandle, from: Name, bytes: usize },
    /// Like `Activate`, but the group serves only once it has been reconciled.
    ActivateUnaligned(SplitHandover),

    /// Like `Lock`, for a job that blocks. It claims the keys in `position`. While an earlier client claims a key with
    /// elements in these slots, the reply is `NotFirstInQueue`; if the job `queues`, it first waits for that client.
    LockInQueue { wanted: LockRequest, reads: Reads, position: QueuePosition, queues: bool },
    /// The client blocks no longer, so its claims end.
    Leave(Rank),

    /// Like `Tail`, for watchers. It is sent only with `JobContext::has_release_0_6`.
    Follow { after: u64, revision_min: u64 },
    /// Like `Records`, up to the name `end`. It is sent only with `JobContext::has_release_0_6`.
    RecordsBefore { first: u16, from: Name, end: Name },
    /// See [`Call::Close`](crate::feed::Call::Close).
    Close(WriteFence),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[rustfmt::skip]
pub(crate) enum Reply {
    Done,
    Busy,
    /// The group no longer has that lock, or has begun another attempt.
    Lost,
    /// The group owns no slot from the given slot on: a split has moved them.
    Moved(u16),
    Refused(Refusal),
    Granted(Box<Grant>),
    Record(Option<Bytes>),
    /// A page, and the end of the group's slots.
    Page(Page, u16),
    /// Bytes by slot, and where the next page begins.
    Sizes(Vec<(u16, u64)>, Option<Name>),
    Begun { attempt: u64, slots: SlotRange },
    Piece(Piece),
    Handed(SplitHandover),
    /// The request must be repeated from this name.
    More(Name),
    /// How many keys the new group has so far.
    Keys(u64),
    /// A part of the change feed. The records are all that the group will ever have up to the revision `closed`.
    Tail { slots: SlotRange, revision: u64, closed: u64, records: Vec<Record> },
    Revisions(GroupRevisions),
    Checkpoint(Checkpoint),
    Offer(Box<Offer>),
    /// A piece, and where the next one begins.
    Reread(Piece, Option<Name>),
    /// One flag for each SHA-1, and the end of the group's slots.
    HasScripts(Vec<bool>, u16),
    Script(Option<Script>),
    /// The group's [stamp](names::STAMP), and a page of its shared records.
    Shared(u64, Page),
    /// In place of `Handed`, from a group that has yet to be reconciled.
    HandedUnaligned(SplitHandover),
    NotFirstInQueue,
    /// In place of the `Page` for `Records`, if it lacks lost records. Needs `JobContext::has_release_0_6`.
    PageWithLoss(Page, u16),
}

impl Reply {
    pub(crate) fn to_bytes(&self) -> Bytes {
        match self {
            Self::Granted(grant) if (grant.fence, grant.role) != Default::default() => {
                encode(&(self, &grant.appendix, grant.outage_ms, grant.fence, grant.role))
            }
            Self::Granted(grant) if grant.outage_ms > 0 => encode(&(self, &grant.appendix, grant.outage_ms)),
            Self::Granted(grant) if grant.appendix != Appendix::default() => encode(&(self, &grant.appendix)),
            _ => encode(self),
        }
    }

    /// `None` if it is malformed.
    pub(crate) fn from_bytes(bytes: &[u8]) -> Option<Self> {
        match postcard::take_from_bytes(bytes).ok()? {
            (reply, []) => Some(reply),
            (Self::Granted(mut grant), rest) => {
                let (appendix, rest) = postcard::take_from_bytes(rest).ok()?;
                grant.appendix = appendix;
                if !rest.is_empty() {
                    let (outage_ms, rest) = postcard::take_from_bytes(rest).ok()?;
                    grant.outage_ms = outage_ms;
                    (grant.fence, grant.role) = if rest.is_empty() {
                        Default::default()
                    } else {
                        decode(rest)?
                    };
                }
                Some(Self::Granted(grant))
            }
            _ => None,
        }
    }
}

impl Reads {
    fn is_valid(&self) -> bool {
        self.names.iter().all(|name| names::is_name(name))
    }

    /// The reads for the group that has `slots`. The primary participant serves the records that all groups have.
    pub(crate) fn within(&self, slots: &SlotSet, is_primary: bool) -> Self {
        let has_key = |key: &&Bytes| slots.around(slot_of(key)).is_some();
        let has_name = |name: &&Name| match names::owner_of(name) {
            Owner::Slot(slot) => slots.around(slot).is_some(),
            Owner::Everywhere | Owner::Group => is_primary,
        };
        Self {
            keys: self.keys.iter().filter(has_key).cloned().collect(),
            names: self.names.iter().filter(has_name).cloned().collect(),
            is_no_touch: self.is_no_touch,
        }
    }
}

impl Request {
    pub(crate) fn job(&self) -> Job {
        let mut writer = JobWriter::new(GROUP_LANGUAGE);
        if self.runs_once() {
            writer.set_may_write();
        }
        postcard::to_extend(self, writer.out()).expect("it has no map");
        match self {
            Self::Lock(_, reads) | Self::LockInQueue { reads, .. } if reads.is_no_touch => {
                writer.finish().without_touch()
            }
            _ => writer.finish(),
        }
    }

    /// `None` if it is malformed.
    pub(crate) fn of(job: &Job) -> Option<Self> {
        let request: Self = decode(job.body().left())?;
        (request.is_valid() && request.runs_once() == job.may_write()).then_some(request)
    }

    /// True if the request must not run twice, so its answer is stored. Such a request also waits while the log is
    /// backed up. All others can be repeated.
    fn runs_once(&self) -> bool {
        use Request::{Begin, Clear, Decide, Hand, KeepScript, Load, Prepare, Take};
        let is_of_split = matches!(self, Begin(_) | Hand { .. } | Clear { .. } | Take { .. });
        is_of_split || matches!(self, Prepare { .. } | Decide { .. } | Load { .. } | KeepScript(_))
    }

    fn is_valid(&self) -> bool {
        match self {
            Self::Lock(wanted, reads) => wanted.slots.is_valid() && reads.is_valid(),
            Self::LockInQueue {
                wanted,
                reads,
                position,
                ..
            } => wanted.slots.is_valid() && reads.is_valid() && position.is_valid(),
            Self::Get(_, name) | Self::Peek(name) => names::is_name(name),
            Self::Scan(_, range) => {
                is_bound(&range.start)
                    && is_bound(&range.end)
                    && (1..=2 * PAGE_RECORDS_MAX).contains(&range.records_max)
            }
            Self::Await(_, signals) => !signals.is_empty(),
            Self::AwaitInQueue(_, position) => !position.signals.is_empty() && position.is_valid(),
            Self::Prepare { effects, .. } | Self::Decide { effects, .. } => effects.is_valid(),
            Self::Measure(from) | Self::Clear { from, .. } | Self::Records { from, .. } => is_bound(from),
            Self::RecordsBefore { from, end, .. } => is_bound(from) && names::is_name(end),
            Self::Shared { from, bytes, .. } => is_bound(from) && (1..=SHARED_PAGE_BYTES_MAX).contains(bytes),
            Self::Begin(first) | Self::Release(first) => *first < SLOTS,
            Self::Replicated(slots) | Self::Offer(slots) => slots.is_valid(),
            Self::Reread { slots, from } => slots.is_valid() && is_bound(from),
            Self::Resume { offer, .. } => offer.inheritance.is_valid(),
            Self::Hand { keys, .. } => *keys < NUMBER_MAX,
            Self::Take { piece, .. } => piece.flushes < NUMBER_MAX && are_shipped(&piece.writes),
            Self::Activate(handover) | Self::ActivateUnaligned(handover) => handover.inheritance.is_valid(),
            Self::Tail { revision_min, .. } | Self::Follow { revision_min, .. } => *revision_min < NUMBER_MAX,
            Self::Align(alignment) => alignment.is_valid(),
            Self::Rewind(revision) => *revision < NUMBER_MAX,
            Self::Load { stage, writes } => (1..NUMBER_MAX).contains(stage) && are_shipped(writes),
            Self::Finish { flushes, revision, .. } => *flushes.max(revision) < NUMBER_MAX,
            Self::Renew(_) | Self::Confirm(_) | Self::End { .. } | Self::Outcome(_) | Self::Forget(_) => true,
            Self::HasScripts(shas) => shas.len() <= SHAS_MAX,
            Self::KeepScript(script) => script.is_valid(),
            Self::GetScript(_) | Self::Leave(_) | Self::Close(_) => true,
            Self::Piece { .. } | Self::Serves | Self::TakeMappedSlots | Self::CheckpointPermit | Self::IsAligned => {
                true
            }
        }
    }
}

fn is_bound(name: &[u8]) -> bool {
    name.len() <= 4_097
}
