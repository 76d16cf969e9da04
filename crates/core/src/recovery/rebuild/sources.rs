//! Whose copies of a place a node must read, and how far it has read them.

use bytes::Bytes;
use smallvec::SmallVec;

use crate::base::id::{NodeId, Place};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::site::Site;

/// A home that goes and can't read a page so many times in a row has a damaged disk: the other homes are read instead.
const FAILURES_MAX: u8 = 12;

/// Why a place is read from other homes, the most urgent first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Aim {
    /// The homes change, and this node must have all that was acknowledged before. The complete copy of the home that goes is
    /// enough. If there is none, all homes are read: that also proves that each of them knows of the change.
    CatchUp,
    /// A home may have lost something. Any n − w + 1 complete copies hold every acknowledged write.
    Restore,
    /// A newcomer reads any one complete copy, so that little is left to catch up with.
    FirstCopy,
}

/// Why a home can't give what is needed of it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Shortfall {
    /// It can't be asked.
    Away,
    /// Its own copy is not complete: what it gives proves nothing.
    Incomplete,
}

impl Shortfall {
    /// Its name in answers.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Away => "away",
            Self::Incomplete => "incomplete",
        }
    }

    /// The same for people.
    #[must_use]
    pub fn words(self) -> &'static str {
        match self {
            Self::Away => "which is away",
            Self::Incomplete => "whose own copy is not complete",
        }
    }
}

/// See the module.
#[derive(Debug)]
pub(super) struct Sources {
    /// So many complete copies more.
    needed: usize,
    /// This home is read before all others, and its complete copy is enough.
    leaver: Option<NodeId>,
    /// Pages in a row that could not be read.
    failures: u8,
    /// Homes that have not been read to their end; one that is being read comes first.
    givers: SmallVec<[Giver; 3]>,
}

#[derive(Debug)]
struct Giver {
    node: NodeId,
    /// Where the next page begins, if one has come.
    next: Option<Bytes>,
    /// A page came from a copy that is not complete.
    is_partial: bool,
    /// It is not asked before then.
    due: Time,
}

impl Sources {
    pub fn new(place: Place, aim: Aim, site: &Site) -> Self {
        let (homes, own_dc) = (site.places.homes(place), site.places.own_dc());
        let mut others: SmallVec<[_; 3]> = homes.iter().filter(|home| site.peers.is_known(home.node)).collect();
        if others.is_empty() {
            // The only home has lost its copy: the one before it may not have cleared out yet.
            let before = homes.others().iter();
            others.extend(before.filter(|home| site.peers.is_known(home.node)));
        }
        others.sort_by_key(|home| home.dc != own_dc);
        let needed = match aim {
            Aim::CatchUp if active(Mutant::LostGiverUnread) => 1,
            Aim::CatchUp => others.len(),
            Aim::Restore => {
                let w = site
                    .bucket(place.1)
                    .and_then(|bucket| bucket.w.need(&homes, own_dc).ok());
                let w = w.map_or(1, |need| usize::from(need.count()));
                (homes.len() + 1).saturating_sub(w).max(1)
            }
            Aim::FirstCopy => 1,
        };
        let gives = site.places.part(place).and_then(|part| part.change?.gives);
        Self {
            failures: 0,
            needed: needed.min(others.len()),
            leaver: gives.filter(|node| aim == Aim::CatchUp && site.peers.is_known(*node)),
            givers: others.iter().map(|home| Giver::new(home.node)).collect(),
        }
    }

    /// True if enough was read, or all that there is.
    pub fn is_done(&self) -> bool {
        self.needed == 0 || self.givers.is_empty()
    }

    /// Whom to ask now, and from where on.
    pub fn next(&self, is_free: impl Fn(NodeId) -> bool, site: &Site) -> Option<(NodeId, Option<Bytes>)> {
        let mut wanted = self.givers.iter().filter(|giver| {
            self.leaver
                .is_none_or(|leaver| leaver == giver.node || (active(Mutant::GoneUnsaid) && !site.peers.is_up(leaver)))
        });
        let giver =
            wanted.find(|giver| giver.due <= site.now.time && site.peers.is_up(giver.node) && is_free(giver.node))?;
        Some((giver.node, giver.next.clone()))
    }

    /// A page has come. Without `next` it was the last one.
    pub fn on_page(&mut self, from: NodeId, is_partial: bool, next: Option<Bytes>) {
        let Some(at) = self.givers.iter().position(|giver| giver.node == from) else {
            return;
        };
        let mut giver = self.givers.remove(at);
        giver.is_partial |= is_partial;
        giver.next = next;
        self.failures = 0;
        if giver.next.is_some() {
            return self.givers.insert(0, giver);
        }
        let is_leaver = self.leaver.take().is_some();
        if !giver.is_partial {
            self.needed = if is_leaver { 0 } else { self.needed - 1 };
        }
    }

    /// A home could not read a page.
    pub fn on_failed(&mut self, from: NodeId) {
        self.failures = self.failures.saturating_add(1);
        if self.leaver == Some(from) && self.failures >= FAILURES_MAX && self.givers.len() > 1 {
            self.on_page(from, true, None);
        }
    }

    /// This home, or with `None` every home, is not asked before then.
    pub fn rest(&mut self, node: Option<NodeId>, until: Time) {
        let resting = self
            .givers
            .iter_mut()
            .filter(|giver| node.is_none_or(|node| node == giver.node));
        resting.for_each(|giver| giver.due = until);
    }

    /// A home went away. It may come back with another disk, so it is read from the beginning.
    pub fn on_peer_down(&mut self, node: NodeId) {
        let gone = self.givers.iter_mut().filter(|giver| giver.node == node);
        gone.for_each(|giver| *giver = Giver::new(node));
    }

    /// The homes without which it can't end, and what they lack.
    pub fn waits_for(&self, site: &Site) -> Vec<(NodeId, Shortfall)> {
        let lack = |giver: &Giver| {
            if !site.peers.is_up(giver.node) {
                return Some((giver.node, Shortfall::Away));
            }
            giver.is_partial.then_some((giver.node, Shortfall::Incomplete))
        };
        let lacking: Vec<_> = self.givers.iter().filter_map(lack).collect();
        if self.givers.len() < self.needed + lacking.len() {
            lacking
        } else {
            Vec::new()
        }
    }
}

impl Giver {
    fn new(node: NodeId) -> Self {
        Self {
            node,
            next: None,
            is_partial: false,
            due: Time(0),
        }
    }
}
