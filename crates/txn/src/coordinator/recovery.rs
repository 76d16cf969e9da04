//! What a group's leader finishes: the transactions in its ledger whose coordinators have gone silent, the copies
//! that it keeps for new groups, and what a rescue has lost.

use std::rc::Rc;

use crate::coordinator::reconciling::reconcile;
use crate::coordinator::routing::map::{GroupNumber, Map};
use crate::coordinator::split::copy::{Child, clear, split};
use crate::coordinator::task::{Link, Routine};
use crate::language::Languages;
use crate::model::names::Name;
use crate::model::slots::SlotRange;
use crate::model::step::Moment;
use crate::mutants::{Mutant, active};
use crate::participant::retained_copies::Offer;
use crate::protocol::requests::{Reply, Request};
use crate::state::group::locks::TxnId;

/// A parent asks so often whether it may delete a copy, in milliseconds.
const RELEASE_MS: u64 = 500;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Errand {
    /// The group is prepared, and its home knows the outcome.
    Ask { txn: TxnId, home: GroupNumber },
    /// The group has decided, and the others may not have heard.
    Tell { txn: TxnId, others: Vec<GroupNumber> },
    /// The group should have the slots from this one on, and has none.
    Claim(u16),
    /// The group still has the slots between these two, which should be others'.
    Narrow(u16, u16),
    /// The group keeps a copy of the slots between these two, which their groups may no longer need.
    Release(u16, u16),
    /// The group is prepared, and a rescue of the cluster group has lost its home.
    Abort(TxnId),
    /// The group may lack changes that all others have, and serves no client.
    Reconcile,
}

impl Routine {
    /// Makes one attempt. If that fails, `group` has the errand again soon. `children` are the founded groups of the
    /// splits that are under way.
    pub fn errand(
        map: Rc<Map>,
        moment: Moment,
        languages: Languages,
        (group, children): (GroupNumber, Vec<GroupNumber>),
        errand: Errand,
    ) -> Self {
        Self::new(map, moment, async move |link| match errand {
            Errand::Ask { txn, home } => {
                let is_committed = match link.call(home, &Request::Outcome(txn)).await {
                    Some(Reply::Done) => true,
                    Some(Reply::Lost) => false,
                    _ => return,
                };
                link.call(group, &Request::End { txn, is_committed }).await;
            }
            Errand::Claim(first) => drop(claim(&link, group, first).await),
            Errand::Narrow(first, end) => {
                let map = link.map();
                let heirs = map.ranges().filter(|(_, slots)| (first..end).contains(&slots.first));
                let replies = link.call_all(heirs.map(|(heir, _)| (heir, Request::Serves))).await;
                if replies.iter().all(|reply| *reply == Some(Reply::Done)) {
                    link.call(group, &Request::TakeMappedSlots).await;
                }
            }
            Errand::Release(first, end) => release(&link, group, SlotRange { first, end }).await,
            Errand::Reconcile => reconcile(&link, &languages, group, &children).await,
            Errand::Abort(txn) => {
                let is_committed = false;
                link.call(group, &Request::End { txn, is_committed }).await;
            }
            Errand::Tell { txn, others } if others.is_empty() => drop(link.call(group, &Request::Forget(txn)).await),
            Errand::Tell { txn, others } => {
                // The errand comes from the leader's memory, where a decision stands before it is committed.
                let outcome = Request::Outcome(txn);
                if active(Mutant::TellsUnconfirmed) || link.call(group, &outcome).await == Some(Reply::Done) {
                    tell_commit(&link, txn, group, &others).await;
                }
            }
        })
    }
}

async fn release(link: &Link, parent: GroupNumber, kept: SlotRange) {
    let mut questions = Vec::new();
    for (heir, slots) in link.map().ranges() {
        let (first, end) = (slots.first.max(kept.first), slots.end.min(kept.end));
        questions.extend((first < end).then_some((heir, Request::Replicated(SlotRange { first, end }))));
    }
    let replies = link.call_all(questions).await;
    if replies.iter().all(|reply| *reply == Some(Reply::Done)) {
        link.call(parent, &Request::Release(kept.first)).await;
    } else {
        link.sleep(RELEASE_MS).await;
    }
}

/// Repeats a split that a rescue has lost, from the nearest group below that has the slots or keeps a copy of them. If
/// none does, the child goes on with the records that it has. A group that lacks its own slots is busy, so the lowest
/// goes first. `None` if this attempt has failed.
pub(crate) async fn claim(link: &Link, child: GroupNumber, first: u16) -> Option<()> {
    let (map, has_split_recovery) = (link.map(), link.shared().moment.has_split_recovery);
    let end = map.ranges().find(|(_, slots)| slots.contains(first))?.1.end;
    let below = Vec::from_iter(map.ranges().filter(|(_, slots)| slots.first < first));
    let mut nearest = None;
    for (parent, _) in below.into_iter().rev() {
        if split(link, parent, child, first).await? == Child::Serves {
            return Some(());
        } else if has_split_recovery {
            let offer = match link.call(parent, &Request::Offer(SlotRange { first, end })).await? {
                Reply::Offer(offer) if offer.inheritance.is_sound() => offer,
                _ => return None,
            };
            if offer.has_copy {
                return take_offer(link, parent, child, offer).await;
            }
            nearest.get_or_insert((parent, offer));
        }
    }
    let Some((parent, offer)) = nearest else {
        return link.call(child, &Request::TakeMappedSlots).await.map(drop);
    };
    match resume(link, child, offer.clone(), false).await? {
        Child::Serves => Some(()),
        // It has nothing, and begins empty.
        Child::LacksSlots => take_offer(link, parent, child, offer).await,
    }
}

async fn take_offer(link: &Link, parent: GroupNumber, child: GroupNumber, offer: Box<Offer>) -> Option<()> {
    let (slots, attempt) = (offer.inheritance.slots, offer.inheritance.attempt);
    if clear(link, child, attempt).await? == Child::Serves {
        return Some(());
    }
    let (flushes, mut next) = (offer.inheritance.root().flushes, Some(Name::new()));
    while let Some(from) = next {
        let piece;
        (piece, next) = match link.call(parent, &Request::Reread { slots, from }).await? {
            Reply::Reread(piece, next) if piece.flushes == flushes => (piece, next),
            _ => return None,
        };
        if !piece.writes.is_empty() {
            let reply = link.call(child, &Request::Take { attempt, piece }).await?;
            matches!(reply, Reply::Keys(_)).then_some(())?;
        }
    }
    (resume(link, child, offer, true).await? == Child::Serves).then_some(())
}

async fn resume(link: &Link, child: GroupNumber, offer: Box<Offer>, is_copied: bool) -> Option<Child> {
    Child::of(&link.call(child, &Request::Resume { offer, is_copied }).await?)
}

/// The home forgets the decision only when all others have committed their parts: they would take it for aborted.
pub(crate) async fn tell_commit(link: &Link, txn: TxnId, home: GroupNumber, others: &[GroupNumber]) -> bool {
    let is_committed = true;
    let replies = link.call_all(others.iter().map(|group| (*group, Request::End { txn, is_committed })));
    if active(Mutant::DecisionDroppedEarly) {
        link.tell(home, &Request::Forget(txn));
    }
    let is_applied = replies.await.iter().all(|reply| *reply == Some(Reply::Done));
    if is_applied && !others.is_empty() {
        link.tell(home, &Request::Forget(txn));
    }
    is_applied
}
