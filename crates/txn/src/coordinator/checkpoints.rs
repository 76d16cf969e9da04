//! Brings all groups to one revision without a lock, to begin a watch or to make a [`Checkpoint`]. Each group of a
//! split bucket counts its own revisions, so a watch needs a checkpoint to know where it must start to miss no change.
//!
//! A checkpoint takes three steps. First, all groups *close* a revision, the checkpoint's `start`: they will make no
//! further change at or below it. Only then are they asked for their revisions, and `since` is one above the highest,
//! so no group had reached it before `start` was closed. Last, all groups raise their revisions to `since`, so that the
//! checkpoint applies to every revision that they hand out from then on.

use crate::coordinator::task::Link;
use crate::model::backoff::Backoff;
use crate::model::feed::calls::{Checkpoint, Opening, Refusal};
use crate::model::limits::NUMBER_MAX;
use crate::model::slots::SlotRange;
use crate::mutants::{Mutant, active};
use crate::protocol::checkpoints::{Alignment, GroupRevisions};
use crate::protocol::requests::{Reply, Request};

/// The first pause while a writer's lock keeps a revision open, in milliseconds. It doubles up to [`UNSERVED_MS`].
const LOCKED_MS: u64 = 2;
/// The pause after a group has failed to answer, so that the others are not asked in a busy loop.
const UNSERVED_MS: u64 = 200;

pub(crate) enum AlignError {
    /// Another attempt may succeed.
    Again,
    Refused(Refusal),
}

/// See [`Call::Open`](crate::feed::Call::Open).
pub(crate) async fn open(link: &Link, kept_ms: u64) -> Result<Opening, AlignError> {
    let keep = Alignment {
        kept_ms,
        ..Alignment::default()
    };
    let mut all = close(link, ask(link, keep).await?).await?;
    // Groups never merge, so the only group has handed out all revisions, in the order of time.
    if link.map().ranges().count() == 1 {
        return Ok(Opening::at(all.closed));
    }
    // The change feed is new, or no longer reaches back to the last checkpoint's start.
    if all.latest.start < all.floor {
        all = checkpoint(link, all).await?;
    }
    Ok(Opening {
        revision: all.closed,
        checkpoint: all.extended().unwrap_or(all.latest),
    })
}

/// See [`Call::Rewind`](crate::feed::Call::Rewind).
pub(crate) async fn rewind(link: &Link, revision: u64) -> Result<Checkpoint, AlignError> {
    match link.call(link.map().group_of(0), &Request::Rewind(revision)).await {
        Some(Reply::Checkpoint(checkpoint)) if checkpoint.since <= revision => Ok(checkpoint),
        other => Err(failure(link, other).await),
    }
}

/// Makes a checkpoint, unless the rate limit forbids it. If this fails, the group that wanted it asks again.
pub(crate) async fn make_if_permitted(link: &Link) -> Result<(), AlignError> {
    if link.call(link.map().group_of(0), &Request::CheckpointPermit).await == Some(Reply::Done) {
        let all = close(link, ask(link, Alignment::default()).await?).await?;
        checkpoint(link, all).await?;
    }
    Ok(())
}

/// Makes sure that a watch from any revision that is handed out from now on replays no change made before now.
pub(crate) async fn cover_all(link: &Link) -> Result<(), AlignError> {
    let mut all = close(link, ask(link, Alignment::default()).await?).await?;
    if all.extended().is_none() {
        all = checkpoint(link, all).await?;
    }
    // If nothing was written meanwhile, the watch needs no record from before it has turned the feed on.
    if all.extended().is_some_and(|extended| extended != all.latest) {
        checkpoint(link, all).await?;
    }
    Ok(())
}

impl GroupRevisions {
    /// The latest checkpoint with its start moved up to `closed`. `None` if something has changed since its start.
    fn extended(&self) -> Option<Checkpoint> {
        (self.changed <= self.latest.start).then_some(Checkpoint {
            start: self.latest.start.max(self.closed),
            ..self.latest
        })
    }
}

async fn checkpoint(link: &Link, all: GroupRevisions) -> Result<GroupRevisions, AlignError> {
    let checkpoint = match all.extended() {
        Some(extended) => extended,
        None => {
            let later = ask(link, Alignment::default()).await?;
            let is_hasty = active(Mutant::CheckpointTooEarly);
            Checkpoint {
                since: if is_hasty { all.closed } else { later.revision + 1 },
                start: all.closed,
            }
        }
    };
    let alignment = Alignment {
        kept_ms: 0,
        revision_min: checkpoint.since,
        checkpoint: Some(checkpoint),
    };
    let mut all = ask(link, alignment).await?;
    if all.closed < checkpoint.since {
        all.revision = checkpoint.since;
        all = close(link, all).await?;
    }
    Ok(all)
}

/// Raises the groups' revisions until all have closed the highest revision that one of them had.
async fn close(link: &Link, mut all: GroupRevisions) -> Result<GroupRevisions, AlignError> {
    let rise = Alignment {
        revision_min: all.revision,
        ..Alignment::default()
    };
    let mut pause_ms = 0;
    while all.closed < rise.revision_min {
        if link.is_cancelled() {
            return Err(AlignError::Again);
        }
        link.sleep(pause_ms).await;
        pause_ms = Backoff::of_ms(LOCKED_MS, UNSERVED_MS).after_ms(pause_ms);
        all = ask(link, rise).await?;
    }
    Ok(all)
}

async fn ask(link: &Link, alignment: Alignment) -> Result<GroupRevisions, AlignError> {
    let groups = Vec::from_iter(link.map().ranges());
    let replies = link.call_all(groups.iter().map(|(group, _)| (*group, Request::Align(alignment))));
    let mut all = GroupRevisions {
        slots: SlotRange::ALL,
        revision: 0,
        closed: u64::MAX,
        changed: 0,
        floor: 0,
        latest: Checkpoint::default(),
    };
    for ((group, mapped), reply) in groups.iter().zip(replies.await) {
        match reply {
            Some(Reply::Revisions(own)) if own.slots != *mapped => {
                link.on_moved(*group, own.slots.end).await;
                return Err(AlignError::Again);
            }
            Some(Reply::Revisions(own)) if own.revision < NUMBER_MAX => {
                all.revision = all.revision.max(own.revision);
                all.closed = all.closed.min(own.closed);
                all.changed = all.changed.max(own.changed);
                all.floor = all.floor.max(own.floor);
                if mapped.first == 0 {
                    all.latest = own.latest;
                }
            }
            other => return Err(failure(link, other).await),
        }
    }
    Ok(all)
}

async fn failure(link: &Link, reply: Option<Reply>) -> AlignError {
    if let Some(Reply::Refused(refusal)) = reply {
        return AlignError::Refused(refusal);
    }
    link.sleep(UNSERVED_MS).await;
    AlignError::Again
}
