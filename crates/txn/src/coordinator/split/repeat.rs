//! Repeats a split that was lost in a *rescue*, the refounding of a group that has lost its majority. The split's new
//! group, the *child*, so gets its slots again.

use crate::coordinator::split::copy::{Child, clear, split};
use crate::coordinator::task::Link;
use crate::model::names::Name;
use crate::model::slots::SlotRange;
use crate::protocol::locks::GroupNumber;
use crate::protocol::requests::{Reply, Request};
use crate::protocol::split::Offer;

/// Repeats a split that a rescue has lost, from the nearest lower group that owns the slots or retains a copy of them.
/// If none does, the child continues with the records that it has. A group that lacks its own slots answers `Busy`, so
/// the lowest goes first. `None` if this attempt has failed.
pub(crate) async fn claim(link: &Link, child: GroupNumber, first: u16) -> Option<()> {
    let map = link.map();
    let end = map.ranges().find(|(_, slots)| slots.contains(first))?.1.end;
    let below = Vec::from_iter(map.ranges().filter(|(_, slots)| slots.first < first));
    let mut nearest = None;
    for (parent, _) in below.into_iter().rev() {
        if split(link, parent, child, first).await? == Child::Serves {
            return Some(());
        }
        let offer = match link.call(parent, &Request::Offer(SlotRange { first, end })).await? {
            Reply::Offer(offer) if offer.inheritance.is_valid() => offer,
            _ => return None,
        };
        if offer.has_copy {
            return take_offer(link, parent, child, offer).await;
        }
        nearest.get_or_insert((parent, offer));
    }
    let Some((parent, offer)) = nearest else {
        return link.call(child, &Request::TakeMappedSlots).await.map(drop);
    };
    match resume(link, child, offer.clone(), false).await? {
        Child::Serves => Some(()),
        // The child has no records left, and begins empty.
        Child::LacksSlots => take_offer(link, parent, child, offer).await,
    }
}

async fn take_offer(link: &Link, parent: GroupNumber, child: GroupNumber, offer: Box<Offer>) -> Option<()> {
    let slots = offer.inheritance.slots;
    let attempt = offer.inheritance.attempt;
    if clear(link, child, attempt).await? == Child::Serves {
        return Some(());
    }
    let flushes = offer.inheritance.root().flushes;
    let mut next = Some(Name::new());
    while let Some(from) = next {
        let piece;
        (piece, next) = match link.call(parent, &Request::Reread { slots, from }).await? {
            Reply::Reread(piece, next) if piece.flushes == flushes => (piece, next),
            _ => return None,
        };
        if !piece.writes.is_empty() {
            let reply = link.call(child, &Request::Take { attempt, piece }).await?;
            if !matches!(reply, Reply::Keys(_)) {
                return None;
            }
        }
    }
    (resume(link, child, offer, true).await? == Child::Serves).then_some(())
}

async fn resume(link: &Link, child: GroupNumber, offer: Box<Offer>, is_copied: bool) -> Option<Child> {
    Child::of(&link.call(child, &Request::Resume { offer, is_copied }).await?)
}
