//! The initiator's side of an anti-entropy exchange with one peer. Where roots are not equal, it first replays the
//! writes that the peer is known to have missed. Then it descends to the leaves that still differ, and *lists* them
//! (compares their records), several runs of neighbouring leaves at a time.
//!
//! ```text
//! roots ──differ──▶ pause ──▶ roots ──differ──▶ replay ──▶ blocks ──▶ leaves ──▶ pages of keys ──▶ merge, send
//!   └──equal: done              └──equal: done                  no record differs, the leaf does: both count it again
//! ```

use crate::available::anti_entropy::descent::Descent;
use crate::available::anti_entropy::flow::{Flow, WINDOW_MAX};
use crate::available::anti_entropy::listing::{Answered, Listing};
use crate::available::anti_entropy::replay::{self, Replay};
use crate::base::id::{NodeId, OpId, PartitionId, Token};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::model::storage::ScanPage;
use crate::protocol::anti_entropy::TreeSet;
use crate::protocol::message::WriteResult;
use crate::site::Site;
use crate::site::event::Event;
use crate::site::merkle::trees::TreeId;

#[derive(Debug)]
pub(super) struct Exchange {
    pub(super) group: TreeSet,
    pub(super) flow: Flow,
    pub(super) descent: Descent,
    pub(super) replay: Replay,
    /// The descent waits until the replay is durable at the peer, whose trees show it only then.
    pub(super) is_replaying: bool,
    listings: Vec<Listing>,
    /// Repairs that listings have made.
    pub(super) repairs: usize,
    /// False while the exchange can start nothing new; the next answer sets it again.
    may_advance: bool,
}

impl Exchange {
    pub(super) fn new(peer: NodeId, group: TreeSet, partitions: Vec<PartitionId>, op: OpId, site: &Site) -> Self {
        // A partition without a tree here has no root to compare, so its replay comes first.
        let mut replay = Replay::default();
        let uncounted = site.trees.uncounted_of(group);
        for partition in uncounted.filter(|partition| partitions.contains(partition)) {
            replay.add(peer, partition, group, site);
        }
        Self {
            group,
            flow: Flow::new(peer, op, site.now.time),
            descent: Descent::new(group, partitions),
            is_replaying: replay.has_more(),
            replay,
            listings: Vec::new(),
            repairs: 0,
            may_advance: true,
        }
    }

    /// When `advance` has something to do.
    pub(super) fn due(&self) -> Time {
        let next = if self.may_advance { self.flow.due() } else { Time::NEVER };
        next.min(self.deadline())
    }

    /// When the first outstanding answer counts as lost.
    pub(super) fn deadline(&self) -> Time {
        let others = [self.flow.deadline(), self.descent.deadline(), self.replay.deadline()];
        let deadlines = self.listings.iter().map(Listing::deadline).chain(others);
        deadlines.min().unwrap_or(Time::NEVER)
    }

    /// Starts as many requests as the rate limit and the window of pages in flight allow; false once everything is
    /// done.
    pub(super) fn advance(&mut self, site: &mut Site) -> bool {
        while self.may_advance && self.flow.due() <= site.now.time {
            self.may_advance = self.begin_next(site);
        }
        self.may_advance || self.pages() > 0 || self.descent.is_waiting()
    }

    /// Call this once everything is done: the peer now has what the differing partitions held at the beginning.
    pub(super) fn record_caught_up(&self, site: &mut Site) {
        let is_repaired = |partition: &&PartitionId| !self.flow.has_gaps && !self.descent.skipped.contains(partition);
        for &partition in self.descent.differing.iter().filter(is_repaired) {
            self.record_compared(partition, site);
        }
    }

    fn record_compared(&self, partition: PartitionId, site: &mut Site) {
        let group = self.group;
        (site.remote_lag).on_compared(TreeId { partition, group }, self.flow.peer, self.flow.began_at);
    }

    /// How many records the listings have yet to repair, if the remaining partitions are like those so far.
    pub(super) fn records_left(&self) -> usize {
        let left = self.descent.partitions_left();
        self.repairs * left / (self.descent.differing.len() - left).max(1)
    }

    fn pages(&self) -> usize {
        let listed = self.listings.iter().filter(|listing| listing.is_waiting());
        listed.count() + self.replay.reads() + self.flow.writes()
    }

    /// Starts the next request of the replay, the descent or a listing. False if none can start before the next answer.
    fn begin_next(&mut self, site: &mut Site) -> bool {
        let has_room = self.pages() < self.flow.window;
        if self.is_replaying {
            if has_room && self.replay.advance(&mut self.flow, site) {
                return true;
            }
            self.is_replaying = self.pages() > 0;
            return !self.is_replaying;
        }
        // The descent stays just ahead of the listings: what it finds may soon be repaired by another replica.
        let needs_runs = !self.descent.is_waiting() && self.descent.runs.len() < WINDOW_MAX;
        (needs_runs && self.descent.advance(&mut self.flow, site)) || (has_room && self.list(site))
    }

    /// Goes on with a listing, or begins one; false if there is none.
    fn list(&mut self, site: &mut Site) -> bool {
        if let Some(at) = self.listings.iter().position(|listing| !listing.is_waiting()) {
            if !self.listings[at].advance(&mut self.flow, site) {
                self.descent.suspects.extend(self.listings.remove(at).into_suspect());
            }
            return true;
        }
        let Some(run) = self.descent.runs.pop_front() else {
            return false;
        };
        self.listings.push(Listing::new(run, self.group, site));
        true
    }

    /// The peer says which digests differ.
    pub(super) fn on_differing(&mut self, op: OpId, numbers: Vec<u16>, uncounted: &[u16], site: &mut Site) {
        self.may_advance = true;
        if !self.descent.on_differing(op, numbers, uncounted, &mut self.flow, site) {
            return;
        }
        for &partition in &self.descent.equal {
            replay::forget(self.flow.peer, partition, self.group, site);
            self.record_compared(partition, site);
        }
        if active(Mutant::CaughtUpBeforeRepair) {
            self.record_caught_up(site);
        }
        // Missed writes are also replayed where the peer has no tree yet, so after a crash it gets them before its
        // trees are rebuilt.
        for &partition in self.descent.differing.iter().chain(&self.descent.uncounted) {
            self.replay.add(self.flow.peer, partition, self.group, site);
        }
        self.is_replaying = self.replay.has_more();
    }

    /// True if the store was asked for a page under the token.
    pub(super) fn is_reading(&self, token: Token) -> bool {
        self.listings.iter().any(|listing| listing.is_reading(token))
    }

    /// A page of this node's own records has been read; `None`: it could not be.
    pub(super) fn on_page(&mut self, token: Token, page: Option<ScanPage>, site: &mut Site) {
        self.may_advance = true;
        if let Some(listing) = self.listings.iter_mut().find(|listing| listing.is_reading(token)) {
            listing.on_page(page, &mut self.flow, site);
        }
    }

    /// The peer sends its records that differ from a page.
    pub(super) fn on_records(&mut self, op: OpId, answer: Answered, site: &mut Site) {
        self.may_advance = true;
        if let Some(listing) = self.listings.iter_mut().find(|listing| listing.has_asked(op)) {
            self.repairs += listing.on_records(answer, &mut self.flow, site);
        }
    }

    /// A replica answers a read or a repair. False if going on would be futile.
    pub(super) fn on_event(&mut self, op: OpId, event: Event, site: &mut Site) -> bool {
        self.may_advance = true;
        // A record that can't be read here, or is damaged there, must not hold up every later exchange.
        let is_settled = matches!(
            event,
            Event::Wrote(_, _, WriteResult::Done { .. } | WriteResult::Failed)
        );
        if is_settled || matches!(event, Event::Refused(node, ..) if node == site.id) {
            self.replay.drop_batch(op);
        }
        match event {
            Event::Read(_, _, answer) => self.replay.on_read(op, answer, &mut self.flow, site),
            Event::Wrote(_, _, WriteResult::Done { .. }) => self.flow.on_written(op, true),
            // The page had a record that is damaged here, and the others were merged.
            Event::Wrote(node, _, WriteResult::Failed) if node == site.id => self.flow.on_written(op, false),
            Event::Wrote(..) | Event::Refused(..) => return false,
            Event::Changed(_)
            | Event::Forwarded(..)
            | Event::PeerDown(_)
            | Event::Compared(_)
            | Event::CompareReply(..)
            | Event::LockGranted
            | Event::Coalesced(_)
            | Event::Child(..)
            | Event::Check
            | Event::Deadline => {}
        }
        true
    }
}
