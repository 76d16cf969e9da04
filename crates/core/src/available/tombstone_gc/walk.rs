//! The walk of tombstone GC: goes through the partitions whose primary replica this node is, and scans those in which
//! it expects garbage. While the replicas of one *place* (one partition of one bucket) are asked, it reads in another.

use std::collections::VecDeque;

use crate::available::tombstone_gc::lead::{Block, Lead};
use crate::available::tombstone_gc::scan::Scan;
use crate::base::id::NodeId;
use crate::base::id::{Place, Token};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::model::bucket::Mode;
use crate::model::storage::{Direction, Range, StoreOp};
use crate::site::Site;

/// How long after the node's start the first walk begins, in milliseconds.
const FIRST_WALK_MS: u64 = 60_000;
/// Most walks that begin within one grace period, the time that a dead record must wait before its removal.
const WALKS_PER_GRACE: u64 = 6;
/// The least time between the starts of walks, in milliseconds.
const WALK_MS_MIN: u64 = 1_000;
/// Most places that are being scanned, and most batches for which answers are awaited.
const PLACES_MAX: usize = 8;
/// Most records in a page.
const PAGE_RECORDS_MAX: u32 = 1_000;
/// Most payload bytes in a page.
const PAGE_BYTES_MAX: usize = 1 << 20;

/// Reads the next page of a range, off the node's thread.
pub(super) fn read_page(range: Range, site: &mut Site) -> Token {
    let class = site.class_of(range.bucket);
    site.ask_store(StoreOp::Scan {
        range,
        direction: Direction::Forwards,
        class,
        records_max: PAGE_RECORDS_MAX,
        bytes_max: PAGE_BYTES_MAX,
        is_background: true,
    })
}

#[derive(Debug)]
pub(super) struct Walk {
    left: VecDeque<Place>,
    /// The walk scans every place, whether or not garbage is expected there.
    is_whole: bool,
    scans: VecDeque<Scan>,
    reading: Option<(Token, Scan)>,
    /// The walk waits for batches to end.
    is_held: bool,
    has_read: bool,
    /// When the next walk may begin.
    pub(super) begin_at: Time,
    /// When the next page may be read.
    due: Time,
    /// Completed walks that have read something.
    pub(super) walks: u64,
}

impl Walk {
    pub(super) fn new(now: Time) -> Self {
        Self {
            left: VecDeque::new(),
            is_whole: false,
            scans: VecDeque::new(),
            reading: None,
            is_held: false,
            has_read: false,
            begin_at: now.plus_ms(FIRST_WALK_MS),
            due: now,
            walks: 0,
        }
    }

    pub(super) fn begin(&mut self, is_whole: bool, site: &mut Site) {
        let now = site.now.time;
        self.left = follow_led_places(site);
        self.is_whole = is_whole;
        self.is_held = false;
        self.begin_at = now.plus_ms((site.gc_grace_ms / WALKS_PER_GRACE).max(WALK_MS_MIN));
    }

    /// Delays the next page until then.
    pub(super) fn wait(&mut self, until: Time) {
        self.due = self.due.max(until);
    }

    /// Lets the next page be read now.
    pub(super) fn end_pause(&mut self, now: Time) {
        self.due = now;
    }

    /// Lets a walk that waits for batches go on, since one may have ended.
    pub(super) fn resume(&mut self) {
        self.is_held = false;
    }

    /// When the next page is to be read.
    pub(super) fn due(&self) -> Time {
        let is_waiting = self.reading.is_some() || self.is_held || !self.is_walking();
        if is_waiting { Time::NEVER } else { self.due }
    }

    pub(super) fn is_walking(&self) -> bool {
        self.reading.is_some() || !self.scans.is_empty() || !self.left.is_empty()
    }

    /// Asks for the next page.
    pub(super) fn advance(&mut self, lead: &mut Lead, site: &mut Site) {
        if let Some(scan) = self.next_scan(lead, site)
            && let Some(range) = scan.range.clone()
        {
            self.has_read = true;
            self.reading = Some((read_page(range, site), scan));
            return;
        }
        self.is_held = true;
        self.count_if_over();
    }

    /// The scan that has asked for this page.
    pub(super) fn take_reading(&mut self, token: Token) -> Option<Scan> {
        let reading = self.reading.take_if(|reading| reading.0 == token);
        reading.map(|reading| reading.1)
    }

    /// A page has been dealt with; `scan` goes on unless it has ended or was abandoned.
    pub(super) fn after_page(&mut self, scan: Option<Scan>) {
        if let Some(scan) = scan.filter(|scan| scan.range.is_some()) {
            self.scans.push_front(scan);
        }
        self.count_if_over();
    }

    fn count_if_over(&mut self) {
        if !self.is_walking() {
            self.walks += u64::from(std::mem::take(&mut self.has_read));
        }
    }

    fn next_scan(&mut self, lead: &mut Lead, site: &mut Site) -> Option<Scan> {
        if lead.batches_asking() >= PLACES_MAX {
            return None;
        }
        while let Some(at) = self.scans.iter().position(|scan| !lead.is_asking_about(scan.place)) {
            let scan = self.scans.remove(at)?;
            if may_collect(scan.place, lead, site) && !site.deaths.is_resting(scan.place, site.now.time) {
                return Some(scan);
            }
            lead.has_left_some = true;
            scan.abandon(site);
        }
        while self.scans.len() < PLACES_MAX {
            let place = self.left.pop_front()?;
            if may_collect(place, lead, site)
                && let Some(scan) = Scan::begin(place, self.is_whole, site)
            {
                return Some(scan);
            }
        }
        None
    }
}

/// False if a scan would be in vain. Reports a node that is away.
fn may_collect(place: Place, lead: &mut Lead, site: &Site) -> bool {
    let replicas = site.routing.replicas(place);
    if replicas.first().is_none_or(|first| first.node != site.id) || !site.routing.is_at_rest(place) {
        return false;
    }
    let is_away = |node: &NodeId| !site.is_reachable(*node);
    let mut away = None;
    if !active(Mutant::GcWithoutAReplica) {
        away = replicas.iter().map(|replica| replica.node).find(is_away);
    }
    // Fallbacks (nodes that may keep hints) are asked too.
    if away.is_none()
        && let Some(part) = site.routing.ring().part(place)
    {
        away = part.fallbacks.iter().copied().find(is_away);
    }
    if let Some(node) = away {
        lead.block(node, Block::Away, site.now.time);
    }
    away.is_none()
}

/// Returns the partitions of all buckets whose primary replica this node is, and has the garbage in them estimated from
/// now on.
pub(super) fn follow_led_places(site: &mut Site) -> VecDeque<Place> {
    let mut places = VecDeque::new();
    for bucket in site.catalog.iter().filter(|bucket| bucket.mode == Mode::Available) {
        for partition in site.routing.partitions().all() {
            let place = (partition, bucket.id);
            let replicas = site.routing.replicas(place);
            if replicas.first().is_some_and(|replica| replica.node == site.id) {
                places.push_back(place);
            }
        }
    }
    site.deaths.follow(places.iter().copied(), site.now.time);
    places
}
