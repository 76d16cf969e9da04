//! Copies the slots of a split from the parent to the child, piece by piece, and then hands them over.

use crate::coordinator::commit::Coordinator;
use crate::coordinator::task::{Link, Report};
use crate::model::names::Name;
use crate::model::page::Write;
use crate::model::slots::SlotRange;
use crate::model::transfer::length_of;
use crate::mutants::{Mutant, active};
use crate::protocol::locks::{GroupNumber, LockHandle, LockMode};
use crate::protocol::requests::{Reads, Reply, Request};
use crate::state::held_locks::HeldLocks;

/// The slots are locked once no more than this many rewritten records are left to copy.
const BACKLOG_MAX: u64 = 500;
/// The slots are locked after this many pieces of rewritten records in any case: the writers may be as fast as the
/// copy.
const ROUNDS_MAX: u64 = 100;
/// For pacing, each record counts as this many bytes more than it has: small records cost processor time by their
/// number.
const RECORD_COST_BYTES: u64 = 128;
const LOCK_ATTEMPTS_MAX: usize = 20;

/// Whether a new group has its slots.
#[derive(PartialEq)]
pub(crate) enum Child {
    Serves,
    LacksSlots,
}

impl Child {
    /// Reads the child's reply to a request to serve.
    pub(crate) fn of(reply: &Reply) -> Option<Self> {
        match reply {
            Reply::Done => Some(Self::Serves),
            Reply::Lost => Some(Self::LacksSlots),
            _ => None,
        }
    }
}

/// Makes one attempt at a split; `None` if it has failed.
pub(crate) async fn split(link: &Link, parent: GroupNumber, child: GroupNumber, first: u16) -> Option<Child> {
    let activation = match link.call(parent, &Request::Begin(first)).await? {
        Reply::Lost => return Some(Child::LacksSlots),
        Reply::Begun { attempt, slots } if slots.is_valid() => {
            // The child may serve already: a parent that was refounded after losing its majority can forget a split.
            if clear(link, child, attempt).await? == Child::Serves {
                return Some(Child::Serves);
            }
            let copy = SplitCopier {
                link,
                parent,
                child,
                attempt,
                pieces: 0,
                keys: 0,
            };
            copy.run(slots).await?
        }
        reply => activation_after(reply)?,
    };
    link.report(Report::Narrowed(parent, first));
    Child::of(&link.call(child, &activation).await?)
}

/// What to ask of the child, if the parent has given up the slots.
fn activation_after(reply: Reply) -> Option<Request> {
    match reply {
        Reply::Handed(handover) => Some(Request::Activate(handover)),
        Reply::HandedUnaligned(handover) => Some(Request::ActivateUnaligned(handover)),
        _ => None,
    }
}

/// Readies the child for the pieces of this attempt, unless it serves.
pub(crate) async fn clear(link: &Link, child: GroupNumber, attempt: u64) -> Option<Child> {
    let mut from = Name::new();
    loop {
        match link.call(child, &Request::Clear { attempt, from }).await? {
            Reply::More(next) => from = next,
            Reply::Done => return Some(Child::LacksSlots),
            Reply::Moved(_) => return Some(Child::Serves),
            _ => return None,
        }
    }
}

struct SplitCopier<'a> {
    link: &'a Link,
    parent: GroupNumber,
    child: GroupNumber,
    attempt: u64,
    pieces: u64,
    /// How many keys the child has so far.
    keys: u64,
}

impl SplitCopier<'_> {
    /// Copies all records and hands the slots over. Returns the request that activates the child.
    async fn run(mut self, slots: SlotRange) -> Option<Request> {
        while self.next_piece().await?.is_none() {}
        let mut coordinator = Coordinator::within(self.link.clone(), self.parent);
        for _ in 0..LOCK_ATTEMPTS_MAX {
            for _ in 0..ROUNDS_MAX {
                if self.next_piece().await?? <= BACKLOG_MAX {
                    break;
                }
            }
            if active(Mutant::SplitIgnoresLocks) {
                return self.hand(LockHandle::default()).await;
            }
            let Some(locks) = coordinator
                .lock(&slots.into(), LockMode::Exclusive, &Reads::default())
                .await
            else {
                continue;
            };
            let activation = self.finish(&mut coordinator, &locks).await;
            if activation.is_none() {
                coordinator.release(&locks);
            }
            return activation;
        }
        None
    }

    async fn finish(&mut self, coordinator: &mut Coordinator, locks: &HeldLocks) -> Option<Request> {
        while self.next_piece().await?? > 0 {
            coordinator.renew(locks);
        }
        self.hand(locks.handle(0)).await
    }

    async fn hand(&self, held: LockHandle) -> Option<Request> {
        let request = Request::Hand {
            held,
            attempt: self.attempt,
            pieces: self.pieces,
            keys: self.keys,
        };
        activation_after(self.link.call(self.parent, &request).await?)
    }

    /// Copies one piece, and returns its [backlog](crate::protocol::split::Piece::backlog). The outer `None` means
    /// failure.
    async fn next_piece(&mut self) -> Option<Option<u64>> {
        self.pieces += 1;
        let attempt = self.attempt;
        let number = self.pieces;
        let Reply::Piece(piece) = self.link.call(self.parent, &Request::Piece { attempt, number }).await? else {
            return None;
        };
        let backlog = piece.backlog;
        let cost = |write: &Write| length_of(write) as u64 + RECORD_COST_BYTES;
        let bytes = piece.writes.iter().map(cost).sum();
        if !piece.writes.is_empty() {
            let Reply::Keys(keys) = self.link.call(self.child, &Request::Take { attempt, piece }).await? else {
                return None;
            };
            self.keys = keys;
        }
        // Only the first pass is paced. After it the copy races the writers, and then blocks them with its lock.
        if backlog.is_none() {
            self.link.keep_pace(bytes).await;
        }
        Some(backlog)
    }
}
