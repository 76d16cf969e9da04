//! Rebuild sources: which replicas of a *place* (one partition of one bucket) a node must read to fill its own, and how
//! far it has read each.

use bytes::Bytes;
use smallvec::SmallVec;

use crate::base::id::{NodeId, Place};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::model::loss::LostRanges;
use crate::model::quorum::{QuorumSize, Replica};
use crate::protocol::message::PullReply;
use crate::recovery::rebuild::gap::Gap;
use crate::site::Site;

/// A leaving replica that fails to read a page this many times in a row has a damaged disk: the others are read
/// instead, and suffice if enough of them are complete.
const FAILURES_MAX: u8 = 12;

/// Why a place is read from other replicas, the most urgent first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Aim {
    /// The replicas change, and this node must have every acknowledged write. The leaving replica's complete copy is
    /// enough. Without one, all replicas are read, which also proves that each knows of the change.
    CatchUp,
    /// A replica may have lost something. Any n − w + 1 complete copies hold every acknowledged write. If w is a local
    /// quorum, only this data centre counts: the others hold their own writes, and anti-entropy brings those.
    Restore,
    /// The target of a move reads any one complete copy, so that little is left to catch up with.
    FirstCopy,
}

/// Why a replica can't give what is needed of it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Shortfall {
    /// The replica is unreachable.
    Away,
    /// The replica's own copy is not complete or can't be read, so it does not prove that nothing is missing.
    Incomplete,
}

impl Shortfall {
    /// Its name in API responses.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Away => "away",
            Self::Incomplete => "incomplete",
        }
    }

    /// A description for people.
    #[must_use]
    pub fn words(self) -> &'static str {
        match self {
            Self::Away => "which is away",
            Self::Incomplete => "whose own copy is not complete",
        }
    }
}

#[derive(Debug)]
pub(super) struct Sources {
    /// How many more complete copies are needed.
    needed: usize,
    /// How many more complete copies would prove that no acknowledged write is missing. There may not be so many.
    needed_for_proof: usize,
    /// How many copies are to be read if all goes well, and how much of that was read.
    copies: f64,
    read: f64,
    /// This replica is read before all others, and its complete copy is enough.
    leaver: Option<NodeId>,
    /// The leaving replica was not read to its end, because its pages kept failing.
    has_skipped_leaver: bool,
    /// All sources were read before, and too few were complete.
    is_repeated: bool,
    /// Replicas that have not been read to their end; one that is being read comes first.
    sources: SmallVec<Source, 3>,
    /// One of the replicas that were read was complete.
    has_complete_copy: bool,
    pub gap: Gap,
}

#[derive(Debug)]
struct Source {
    node: NodeId,
    /// Where the next page begins, if one has come.
    next: Option<Bytes>,
    /// The replica is outside the local write quorum. Its copy proves nothing, and is read only if it is needed and up.
    is_spare: bool,
    /// A page came from a copy that is not complete.
    is_partial: bool,
    /// What those pages lack; `None` if the replica can't tell.
    lacking: Option<LostRanges>,
    /// Pages in a row that could not be read.
    failures: u8,
    /// The replica is not asked before this time.
    due: Time,
}

impl Sources {
    pub(crate) fn new(place: Place, aim: Aim, site: &Site) -> Self {
        let replicas = site.routing.replicas(place);
        let own_dc = site.routing.own_dc();
        let mut others: SmallVec<_, 3> = replicas
            .iter()
            .filter(|replica| site.peers.is_known(replica.node))
            .collect();
        if others.is_empty() {
            // The only replica has lost its data, but its predecessor may not have cleaned up yet.
            let before = replicas.others().iter();
            others.extend(before.filter(|replica| site.peers.is_known(replica.node)));
        }
        others.sort_by_key(|replica| replica.dc != own_dc);
        let w = site.bucket(place.1).map(|bucket| bucket.w);
        let is_local = aim == Aim::Restore
            && w.is_some_and(QuorumSize::is_local)
            && others.first().is_some_and(|replica| replica.dc == own_dc)
            && !active(Mutant::RebuildWaitsForRemote);
        let is_spare = |replica: &Replica| is_local && replica.dc != own_dc;
        let w = w.and_then(|w| w.need(&replicas, own_dc).ok());
        let w = w.map_or(1, |need| usize::from(need.count()));
        let n = replicas.iter().filter(|replica| !is_spare(replica)).count();
        let meeting_all_writes = (n + 1).saturating_sub(w).max(1);
        let own_copies = usize::from(site.replica_states.is_complete(place));
        let needed_for_proof = match aim {
            // An operator who has removed replicas has accepted the loss of what only they held.
            Aim::CatchUp => (meeting_all_writes - own_copies).min(others.len()),
            Aim::Restore => meeting_all_writes,
            Aim::FirstCopy => 0,
        };
        let needed = match aim {
            Aim::CatchUp if active(Mutant::LostSourceUnread) => 1,
            Aim::CatchUp => others.len(),
            Aim::Restore if is_local && active(Mutant::RebuildFromOneLocalCopy) => 1,
            Aim::Restore => meeting_all_writes,
            Aim::FirstCopy => 1,
        };
        let source = site.routing.part(place).and_then(|part| part.change?.source);
        let leaver = source.filter(|node| aim == Aim::CatchUp && site.peers.is_known(*node));
        let needed = needed.min(others.iter().filter(|replica| !is_spare(replica)).count());
        Self {
            needed,
            needed_for_proof,
            has_skipped_leaver: false,
            is_repeated: false,
            copies: if leaver.is_some() { 1.0 } else { needed as f64 },
            read: 0.0,
            leaver,
            has_complete_copy: false,
            gap: Gap::default(),
            sources: (others
                .iter()
                .map(|replica| Source::new(replica.node, is_spare(replica))))
            .collect(),
        }
    }

    /// True if enough was read, or all that there is.
    pub(crate) fn is_done(&self) -> bool {
        self.needed == 0 || self.sources.is_empty()
    }

    /// True if the copies that were read hold every acknowledged write.
    pub(crate) fn is_proven(&self) -> bool {
        self.needed_for_proof == 0
    }

    /// The plan to read all sources again, if a move or the repair of blocks has found too few complete copies.
    /// Incomplete sources get one more chance, since they may be about to repair themselves. An unreadable leaver gets
    /// any number: after the move it would delete records that may be intact, and the only copies.
    pub(crate) fn repetition(&self, place: Place, aim: Aim, site: &Site) -> Option<Self> {
        let may_find_more = self.has_skipped_leaver || !self.is_repeated;
        let is_repeatable = aim == Aim::CatchUp || site.replica_states.hole(place).is_some();
        if !is_repeatable || !self.is_done() || self.is_proven() || !may_find_more {
            return None;
        }
        Some(Self {
            is_repeated: true,
            ..Self::new(place, aim, site)
        })
    }

    /// Records that this fraction of one copy was read.
    pub(crate) fn record_read(&mut self, share: f64) {
        self.read += share;
    }

    /// The share of the work on this place that is left, 0 to 1.
    pub(crate) fn share_left(&self) -> f64 {
        (1.0 - self.read / self.copies.max(1.0)).max(0.0)
    }

    /// The replica to ask now, and the name from which to read on.
    pub(crate) fn next(&self, is_free: impl Fn(NodeId) -> bool, site: &Site) -> Option<(NodeId, Option<Bytes>)> {
        let wanted = self.sources.iter().filter(|source| {
            self.leaver
                .is_none_or(|leaver| leaver == source.node || (active(Mutant::GoneUnsaid) && !site.peers.is_up(leaver)))
        });
        let is_own_up = |source: &Source| !source.is_spare && site.peers.is_up(source.node);
        let needs_spares = !self.sources.iter().any(is_own_up);
        let source = wanted
            .filter(|source| needs_spares || !source.is_spare)
            .find(|source| source.due <= site.now.time && site.peers.is_up(source.node) && is_free(source.node))?;
        Some((source.node, source.next.clone()))
    }

    /// Notes what a page lacks. This comes before [`Self::on_page`].
    pub(crate) fn on_lacking(&mut self, from: NodeId, page: &PullReply) {
        let Some(source) = self.sources.iter_mut().find(|source| source.node == from) else {
            return;
        };
        if page.partial && page.lacking.is_empty() {
            source.lacking = None;
        } else if let Some(lacking) = &mut source.lacking {
            lacking.add_all(page.lacking.as_slice());
        }
    }

    /// A page has come. Without `next` it was the last one.
    pub(crate) fn on_page(&mut self, from: NodeId, is_partial: bool, next: Option<Bytes>) {
        let Some(at) = self.sources.iter().position(|source| source.node == from) else {
            return;
        };
        let mut source = self.sources.remove(at);
        source.is_partial |= is_partial && !active(Mutant::PartialSourceCounts);
        source.next = next;
        source.failures = 0;
        if source.next.is_some() {
            return self.sources.insert(0, source);
        }
        self.has_complete_copy |= !source.is_partial;
        self.gap.narrow(source.lacking);
        let is_leaver = self.leaver.take().is_some();
        if !source.is_partial && !source.is_spare {
            let left_of = |needed: usize| if is_leaver { 0 } else { needed.saturating_sub(1) };
            self.needed = left_of(self.needed);
            self.needed_for_proof = left_of(self.needed_for_proof);
        }
    }

    /// Gives up the spare replicas that are away, once all others were read and some copy was complete.
    pub(crate) fn drop_absent_spares(&mut self, site: &Site) {
        if self.has_complete_copy && self.sources.iter().all(|source| source.is_spare) {
            self.sources.retain(|source| site.peers.is_up(source.node));
        }
    }

    /// A replica could not read a page.
    pub(crate) fn on_failed(&mut self, from: NodeId) {
        let has_others = self.sources.len() > 1;
        let Some(source) = self.sources.iter_mut().find(|source| source.node == from) else {
            return;
        };
        source.failures = source.failures.saturating_add(1);
        if self.leaver == Some(from) && source.failures >= FAILURES_MAX && has_others {
            source.lacking = None;
            self.has_skipped_leaver = true;
            self.on_page(from, true, None);
        }
    }

    /// This replica, or with `None` every replica, is not asked before then.
    pub(crate) fn rest(&mut self, node: Option<NodeId>, until: Time) {
        let resting = self
            .sources
            .iter_mut()
            .filter(|source| node.is_none_or(|node| node == source.node));
        resting.for_each(|source| source.due = until);
    }

    /// A replica went away. It may come back with another disk, so it is read from the beginning.
    pub(crate) fn on_peer_down(&mut self, node: NodeId) {
        let gone = self.sources.iter_mut().filter(|source| source.node == node);
        gone.for_each(|source| *source = Source::new(node, source.is_spare));
    }

    /// The replicas without which the rebuild can't end, and what they lack.
    pub(crate) fn waits_for(&self, site: &Site) -> Vec<(NodeId, Shortfall)> {
        let lack = |source: &Source| {
            if !site.peers.is_up(source.node) {
                return Some((source.node, Shortfall::Away));
            }
            (source.is_partial || source.failures > 0).then_some((source.node, Shortfall::Incomplete))
        };
        let only_spares = self.sources.iter().all(|source| source.is_spare);
        let awaited = self.sources.iter().filter(|source| only_spares || !source.is_spare);
        let lacking: Vec<_> = awaited.clone().filter_map(lack).collect();
        if awaited.count() < self.needed + lacking.len() {
            lacking
        } else {
            Vec::new()
        }
    }
}

impl Source {
    fn new(node: NodeId, is_spare: bool) -> Self {
        Self {
            node,
            is_spare,
            next: None,
            is_partial: false,
            lacking: Some(LostRanges::default()),
            failures: 0,
            due: Time(0),
        }
    }
}
