//! Drives a split that the cluster has ordered, and finds the slot at which to order one. Either can be begun again at
//! any time, at any node.

use std::collections::BTreeMap;
use std::rc::Rc;

use crate::coordinator::commit::Coordinator;
use crate::coordinator::recovery::claim;
use crate::coordinator::routing::map::{GroupNumber, Map};
use crate::coordinator::task::{Link, Report, Routine};
use crate::model::feed::entries::Write;
use crate::model::names::Name;
use crate::model::slots::SlotRange;
use crate::model::step::Moment;
use crate::mutants::{Mutant, active};
use crate::participant::split::length_of;
use crate::protocol::requests::{Held, Reads, Reply, Request};
use crate::state::group::locks::Mode;
use crate::state::held_locks::Granted;

/// The slots are locked once so few written records are left to copy.
const BACKLOG_MAX: u64 = 500;
/// Or after so many pieces of them, if the writers are as fast as the copy.
const ROUNDS_MAX: u64 = 100;
/// For the pace, each record counts as so many bytes more than it has: small ones cost processor time by their number.
const RECORD_COST_BYTES: u64 = 128;
const LOCK_ATTEMPTS_MAX: usize = 20;
/// Each half of an automatic split has at least this share of the bytes.
const HALF_SHARE_MIN: u64 = 10;
/// In a bucket with a size, a half's share of the bytes exceeds its share of the slots by so much at most.
const UNEVEN_PERCENT_MAX: u128 = 10;

impl Routine {
    /// Makes one attempt to move the slots from `first` on, and reports [`Report::Split`] if they have moved.
    pub fn split(map: Rc<Map>, moment: Moment, parent: GroupNumber, child: GroupNumber, first: u16) -> Self {
        Self::new(map, moment, async move |link| {
            let serves = match split(&link, parent, child, first).await {
                Some(Child::Serves) => true,
                Some(Child::LacksSlots) => moment.has_split_recovery && claim(&link, child, first).await.is_some(),
                None => false,
            };
            if serves {
                link.report(Report::Split);
            }
        })
    }

    /// Reads the group's records, and reports [`Report::Median`], [`Report::Indivisible`] or [`Report::Uneven`], unless
    /// a call fails or the group has been emptied.
    pub fn measure(map: Rc<Map>, moment: Moment, group: GroupNumber) -> Self {
        Self::new(map, moment, async move |link| {
            let (mut sizes, mut next) = (BTreeMap::<u16, u64>::new(), Some(Name::new()));
            while let Some(from) = next {
                let Some(Reply::Sizes(page, rest)) = link.call(group, &Request::Measure(from)).await else {
                    return;
                };
                let mut read_bytes = 0;
                for (slot, bytes) in page {
                    *sizes.entry(slot).or_default() += bytes.min(1 << 32);
                    read_bytes += bytes.min(1 << 32);
                }
                link.keep_pace(read_bytes).await;
                next = rest;
            }
            let Some((&largest, _)) = sizes.iter().max_by_key(|(_, bytes)| **bytes) else {
                return;
            };
            let slots = link
                .map()
                .ranges()
                .find(|(other, _)| *other == group)
                .map(|(_, slots)| slots);
            let may_split = |first| moment.size.bytes_max == 0 || slots.is_some_and(|it| is_even(&sizes, it, first));
            link.report(match median(&sizes) {
                Some(first) if may_split(first) => Report::Median(first),
                Some(_) => Report::Uneven,
                None => Report::Indivisible(largest),
            });
        })
    }
}

/// False if one half would have far more of the bytes than of the slots. Its share of a size would make it evict keys
/// that the bucket has room for.
fn is_even(sizes: &BTreeMap<u16, u64>, slots: SlotRange, first: u16) -> bool {
    let (all, below) = (
        sizes.values().sum::<u64>(),
        sizes.range(..first).map(|(_, bytes)| bytes).sum(),
    );
    let lower = first.saturating_sub(slots.first);
    let fits = |(bytes, own): (u64, u16)| {
        100 * u128::from(bytes) * u128::from(slots.len())
            <= (100 + UNEVEN_PERCENT_MAX) * u128::from(all) * u128::from(own)
    };
    fits((below, lower)) && fits((all - below, slots.len().saturating_sub(lower)))
}

/// The slot from which on the bytes are nearest to half.
fn median(sizes: &BTreeMap<u16, u64>) -> Option<u16> {
    let (total, mut below) = (sizes.values().sum::<u64>(), 0);
    let smaller_half = |(&slot, &bytes): (&u16, &u64)| {
        below += bytes;
        ((below - bytes).min(total - (below - bytes)), slot)
    };
    let (bytes, slot) = sizes.iter().map(smaller_half).max()?;
    (bytes > 0 && bytes >= total / HALF_SHARE_MIN).then_some(slot)
}

/// Whether a new group has its slots.
#[derive(PartialEq)]
pub(crate) enum Child {
    Serves,
    LacksSlots,
}

impl Child {
    /// From the child's reply to a request to serve.
    pub(crate) fn of(reply: &Reply) -> Option<Self> {
        match reply {
            Reply::Done => Some(Self::Serves),
            Reply::Lost => Some(Self::LacksSlots),
            _ => None,
        }
    }
}

/// One attempt; `None` if it has failed.
pub(crate) async fn split(link: &Link, parent: GroupNumber, child: GroupNumber, first: u16) -> Option<Child> {
    let activation = match link.call(parent, &Request::Begin(first)).await? {
        Reply::Lost => return Some(Child::LacksSlots),
        Reply::Begun { attempt, slots } if slots.is_sound() => {
            // The child serves, and a rescue has made the parent forget that.
            if clear(link, child, attempt).await? == Child::Serves {
                return Some(Child::Serves);
            }
            let copy = Copy {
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

struct Copy<'a> {
    link: &'a Link,
    parent: GroupNumber,
    child: GroupNumber,
    attempt: u64,
    pieces: u64,
    /// How many the child has.
    keys: u64,
}

impl Copy<'_> {
    /// Answers the request that activates the child.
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
                return self.hand(Held::default()).await;
            }
            let Some(granted) = coordinator
                .lock(&slots.into(), Mode::Exclusive, &Reads::default())
                .await
            else {
                continue;
            };
            let activation = self.finish(&mut coordinator, &granted).await;
            if activation.is_none() {
                coordinator.release(&granted);
            }
            return activation;
        }
        None
    }

    async fn finish(&mut self, coordinator: &mut Coordinator, granted: &Granted) -> Option<Request> {
        while self.next_piece().await?? > 0 {
            coordinator.renew(granted);
        }
        self.hand(granted.held(0).1).await
    }

    async fn hand(&self, held: Held) -> Option<Request> {
        let request = Request::Hand {
            held,
            attempt: self.attempt,
            pieces: self.pieces,
            keys: self.keys,
        };
        activation_after(self.link.call(self.parent, &request).await?)
    }

    /// Answers its [backlog](crate::participant::split::Piece::backlog).
    async fn next_piece(&mut self) -> Option<Option<u64>> {
        self.pieces += 1;
        let (attempt, number) = (self.attempt, self.pieces);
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
        // Once all was read, the copy races the writers, and then holds their lock.
        if backlog.is_none() {
            self.link.keep_pace(bytes).await;
        }
        Some(backlog)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_median_halves_the_bytes_unless_one_slot_has_nearly_all() {
        assert_eq!(median(&[(1, 10), (2, 10), (7, 5), (9, 15)].into()), Some(7));
        assert_eq!(median(&[(1, 20), (2, 100), (3, 5)].into()), Some(2));
        assert_eq!(median(&[(1, 5), (2, 100), (3, 5)].into()), None);
        assert_eq!(median(&[(4, 100)].into()), None);
    }
}
