//! Rebuilds: streaming a partition from other replicas, after data loss or for a move. Each request carries
//! fingerprints of the records that the node already has, so only what it lacks is sent, and a repeated or restarted
//! rebuild is cheap. A *place* is one partition of one bucket.
//!
//! ```text
//! read a local page ──▶ ask a replica for what else it has there ──▶ merge ──▶ … ──enough replicas read──▶ pulled
//! ```

mod doubts;
mod gap;
mod link;
mod pulls;
pub(crate) mod replacement;
mod sources;

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::base::id::{BucketId, NodeId, OpId, Place, Token};
use crate::base::limits::{PULL_BYTES_MAX, PULL_RECORDS_MAX, PULLS_GIVEN_MAX, PULLS_MAX, PULLS_MAX_REBUILDING};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::model::causality::codec;
use crate::model::hashes;
use crate::model::key::RecordKey;
use crate::model::storage::{DiskSpace, Generation, Range, ReplicaState, ScanPage, StoreReply};
use crate::protocol::message::{Message, Pull, PullReply};
use crate::recovery::rebuild::doubts::Doubts;
use crate::recovery::rebuild::gap::inherit_lost;
use crate::recovery::rebuild::link::{Link, Trip};
pub(crate) use crate::recovery::rebuild::pulls::first_page;
use crate::recovery::rebuild::pulls::{MERGE_MS, PULL_TIMEOUT_MS};
pub(crate) use crate::recovery::rebuild::sources::Aim;
pub use crate::recovery::rebuild::sources::Shortfall;
use crate::recovery::rebuild::sources::Sources;
use crate::site::Site;
use crate::site::background::density::{Density, share_between};
use crate::site::background::pacer::Pacer;
use crate::site::background::{Runs, microseconds_at, page_at};
use crate::site::backlog::Account;

/// The delay before retrying a place of which something could not be read or merged, in milliseconds.
const AGAIN_MS: u64 = 5_000;
/// How long a replica that refused is not asked, in milliseconds. Most often it is about to hear of a new ring.
const REFUSED_MS: u64 = 100;
/// Each record counts as this many extra bytes against the rate: small ones cost CPU rather than network.
const RECORD_COST_BYTES: u64 = 128;
/// A record that both nodes have costs its weight divided by this: it is hashed, but neither sent nor written.
const HELD_PARTS: u64 = 4;

/// A page in flight.
#[derive(Debug)]
struct Pulling {
    aim: Aim,
    from: NodeId,
    range: Range,
    /// Set while this node still reads its own page.
    local_read: Option<Token>,
    op: OpId,
    deadline: Time,
    /// The rate that sizes the page at both nodes.
    bytes_per_second: u64,
    /// The records that this node has in the page's range, and their weight.
    own_records: usize,
    own_bytes: u64,
    /// This node's damaged records in the page's range.
    own_damaged: Vec<RecordKey>,
    /// The local read has shown that this node has no record in the range.
    is_empty: bool,
    /// What the page was charged in advance against the two pacers, `Rebuild::share` and `Rebuild::ceiling`, in
    /// microseconds.
    share_us: u64,
    ceiling_us: u64,
}

impl Pulling {
    /// Asks the other replica for all records but those with these fingerprints.
    fn ask(&self, place: Place, held: Vec<u64>, site: &mut Site) {
        let pull = Pull {
            op: self.op,
            epoch: site.routing.epoch_at(place),
            range: self.range.clone(),
            bytes_per_second: self.bytes_per_second,
            held,
        };
        site.send(&[self.from], Message::Pull(pull));
    }
}

/// What is left to pull.
#[derive(Debug, Default)]
pub struct Rebuild {
    left: BTreeMap<(Aim, Place), Sources>,
    pulling: BTreeMap<Place, Pulling>,
    /// What is left of a range in which this node has found no record. Reading it again for each page would scan the
    /// same tombstones each time. A record that has come since is merely sent once more.
    empty: BTreeMap<Place, Range>,
    /// Places that are fully pulled.
    pulled: BTreeMap<Place, Aim>,
    pub(crate) doubts: Doubts,
    /// The buckets that are being rebuilt, each with the number of its places that are fully pulled.
    begun: BTreeMap<BucketId, usize>,
    /// Replicas that are not asked before then.
    refused: BTreeMap<NodeId, Time>,
    /// Paces all pages to the capacity that the clients of both nodes leave.
    share: Pacer,
    /// Keeps pages below the operator's ceiling, except for catching up: until a move's target has caught up, writes
    /// need both the old and the new replicas.
    ceiling: Pacer,
    /// The rate that the source of the last page can bear.
    of_source: Option<u64>,
    link: Link,
    density: Density,
    runs: Runs,
    due: Time,
}

impl Rebuild {
    /// Plans to pull a place; true if there is nothing to pull: no other node holds a copy.
    pub fn begin(&mut self, place: Place, aim: Aim, site: &mut Site) -> bool {
        self.forget(place);
        let sources = Sources::new(place, aim, site);
        let at = site.now.time;
        if sources.is_done() {
            self.doubts.on_sources_read(place, sources.is_proven());
            sources.gap.record_lost(place, site);
            if aim == Aim::CatchUp {
                gap::record_if_orphaned(place, site);
            }
            return true;
        }
        if aim == Aim::Restore {
            self.begun.entry(place.1).or_default();
        }
        self.left.insert((aim, place), sources);
        self.due = at;
        false
    }

    /// Plans to pull a place again, after a pause, because some of what came could not be merged.
    pub(crate) fn begin_again(&mut self, place: Place, aim: Aim, site: &mut Site) {
        self.begin(place, aim, site);
        self.rest(aim, place, None, site);
    }

    fn rest(&mut self, aim: Aim, place: Place, source: Option<NodeId>, site: &Site) {
        if let Some(sources) = self.left.get_mut(&(aim, place)) {
            sources.rest(source, site.now.time.plus_ms(AGAIN_MS));
        }
    }

    /// Drops the plan of a place.
    pub fn forget(&mut self, place: Place) {
        for aim in [Aim::CatchUp, Aim::Restore, Aim::FirstCopy] {
            self.left.remove(&(aim, place));
        }
        self.pulling.remove(&place);
        self.empty.remove(&place);
        self.pulled.remove(&place);
    }

    /// True if nothing is left to pull.
    #[must_use]
    pub(crate) fn is_idle(&self) -> bool {
        self.left.is_empty()
    }

    /// When `advance` is due, beside the node's housekeeping.
    #[must_use]
    pub fn due(&self) -> Time {
        self.due
    }

    /// Asks for the next pages. Pages that are `merging` are not durable yet, and count like those on their way.
    pub fn advance(&mut self, merging: usize, site: &mut Site) {
        let now = site.now.time;
        let late = self.pulling.extract_if(.., |_, pulling| pulling.deadline <= now);
        for (place, pulling) in late.collect::<Vec<_>>() {
            self.rest(pulling.aim, place, Some(pulling.from), site);
            self.link.on_timeout();
        }
        if self.left.is_empty() {
            self.link = Link::default();
        }
        self.refused.retain(|_, until| *until > now);
        self.begun
            .retain(|bucket, _| site.replica_states.is_rebuilding(*bucket));
        if self.runs.ends_pause(&site.background.transfers) {
            self.ceiling = Pacer::default();
            self.pulling.values_mut().for_each(|pulling| pulling.ceiling_us = 0);
        }
        // A node that is still cleaning up a restored disk would remove the incoming records along with its obsolete
        // ones.
        if !site.is_unsettled && !site.out_of_service {
            self.ask_pages(merging, site);
        }
        let paces = [self.share.due(), self.ceiling.due()];
        let waits = self.refused.values().copied().chain(paces);
        let waits = waits.chain((merging > 0).then(|| now.plus_ms(MERGE_MS)));
        self.due = waits.filter(|until| *until > now).min().unwrap_or(Time::NEVER);
    }

    fn ask_pages(&mut self, merging: usize, site: &mut Site) {
        let now = site.now.time;
        let pulls_max = if self.begun.is_empty() {
            PULLS_MAX
        } else {
            PULLS_MAX_REBUILDING
        };
        // The shorter the pages, the more of them are needed to bridge a round trip.
        let bytes_per_second = self.rate(site);
        let (records, _) = page_at(bytes_per_second, PULL_RECORDS_MAX, PULL_BYTES_MAX);
        let pulls_max = (pulls_max * PULL_RECORDS_MAX as usize / records as usize).min(PULLS_GIVEN_MAX);
        while self.pulling.len() + merging < pulls_max
            && !site.backlog.is_full(Account::Copied)
            && self.share.due() <= now
            && let Some((aim, place, from, range)) = self.choose(site)
        {
            let empty = self.empty.remove(&place).filter(|empty| empty.start == range.start);
            let read_locally = || site.ask_store(first_page(range.clone(), bytes_per_second, site).into());
            let pulling = Pulling {
                aim,
                from,
                local_read: empty.is_none().then(read_locally),
                bytes_per_second,
                is_empty: empty.is_some(),
                range: empty.unwrap_or(range),
                op: OpId(site.random.next_u64()),
                deadline: now.plus_ms(PULL_TIMEOUT_MS),
                own_records: 0,
                own_bytes: 0,
                own_damaged: Vec::new(),
                share_us: self.share.begin(now),
                ceiling_us: if aim == Aim::CatchUp {
                    0
                } else {
                    self.ceiling.begin(now)
                },
            };
            if pulling.local_read.is_none() {
                pulling.ask(place, Vec::new(), site);
            }
            self.pulling.insert(place, pulling);
        }
    }

    /// The most urgent page that can be asked for.
    fn choose(&self, site: &Site) -> Option<(Aim, Place, NodeId, Range)> {
        let is_in_pace = self.ceiling.due() <= site.now.time;
        let may_go = |aim: Aim| match aim {
            Aim::CatchUp => true,
            Aim::Restore => is_in_pace,
            Aim::FirstCopy if active(Mutant::FullStillCopies) => is_in_pace,
            Aim::FirstCopy => is_in_pace && !site.background.transfers.paused && site.health.space == DiskSpace::Enough,
        };
        let allowed = self.left.iter().take_while(|((aim, _), _)| may_go(*aim));
        let mut idle = allowed.filter(|((_, place), _)| !self.pulling.contains_key(place));
        idle.find_map(|(&(aim, place), sources)| {
            let (from, next) = sources.next(|node| !self.refused.contains_key(&node), site)?;
            let whole = wanted_of(place, site);
            let start = next.unwrap_or_else(|| whole.start.clone());
            Some((aim, place, from, Range { start, ..whole }))
        })
    }

    /// The local page is read: asks the other replica. Returns the reply if it is not for a rebuild.
    pub(crate) fn on_stored(&mut self, token: Token, reply: StoreReply, site: &mut Site) -> Option<StoreReply> {
        let Some((&place, pulling)) = self.pulling.iter_mut().find(|entry| entry.1.local_read == Some(token)) else {
            return Some(reply);
        };
        pulling.is_empty = matches!(&reply, StoreReply::Page(page) if page.hashes.is_empty());
        // What can't be read here is sent again.
        let own = if let StoreReply::Page(page) = reply {
            page
        } else {
            ScanPage::default()
        };
        pulling.local_read = None;
        pulling.own_records = own.hashes.len();
        pulling.own_bytes = own.hashed_weight;
        pulling.own_damaged = own.damaged;
        pulling.range.end = own.next.or(pulling.range.end.take());
        pulling.ask(
            place,
            own.hashes.iter().map(|(_, hash)| hashes::fingerprint(*hash)).collect(),
            site,
        );
        None
    }

    /// A page has come. True if its records are to be merged.
    pub fn on_page(&mut self, from: NodeId, reply: &PullReply, site: &mut Site) -> bool {
        let Some((place, pulling)) = self.take_pulling(from, reply.op) else {
            return false;
        };
        let aim = pulling.aim;
        let range = &pulling.range;
        let deadline = pulling.deadline;
        let is_of_place = reply.records.iter().all(|(key, _)| site.routing.place_of(key) == place);
        let has_advanced = reply.next.as_ref().is_none_or(|next| *next > range.start);
        // A page that was read long ago may hold records that all replicas have collected since.
        if reply.failed || deadline <= site.now.time || !is_of_place || !has_advanced {
            if let Some(sources) = self.left.get_mut(&(aim, place))
                && reply.failed
            {
                sources.on_failed(from);
            }
            if !active(Mutant::FailedSourceAskedAtOnce) {
                self.rest(aim, place, Some(from), site);
            }
            return false;
        }
        if active(Mutant::EmptyNeverArrives) && aim == Aim::FirstCopy && reply.records.is_empty() {
            self.rest(aim, place, None, site);
            return false;
        }
        take_over(place, reply.generation, site);
        inherit_lost(place, &reply.lost, site);
        self.charge(&pulling, reply, site);
        for key in &pulling.own_damaged {
            if reply.records.iter().any(|(sent, _)| sent == key) {
                self.doubts.on_replaced(place, key, site);
            }
        }
        let partitions = site.routing.partitions();
        let page_end = reply.next.clone().or_else(|| range.end.clone());
        let share = share_between(place.1, &range.start, page_end.as_deref(), partitions);
        // If the source's page ended first, it is not known how many of this node's records lie in it.
        if pulling.own_records == 0 || reply.next.is_none() {
            let records = reply.records.len().max(pulling.own_records);
            self.density.record(place.1, records, share);
        }
        let is_within = |next: &&Bytes| range.end.as_ref().is_none_or(|end| *next < end);
        if let Some(start) = reply.next.as_ref().filter(is_within).cloned()
            && pulling.is_empty
        {
            self.empty.insert(place, Range { start, ..range.clone() });
        }
        let end = wanted_of(place, site).end;
        let next = page_end.filter(|next| end.is_none_or(|end| *next < end));
        if let Some(sources) = self.left.get_mut(&(aim, place)) {
            sources.record_read(share);
            sources.on_lacking(from, reply);
            sources.on_page(from, reply.partial, next);
        }
        self.end_if_read(aim, place, site);
        true
    }

    fn end_if_read(&mut self, aim: Aim, place: Place, site: &mut Site) {
        let Some(sources) = self.left.get_mut(&(aim, place)) else {
            return;
        };
        sources.drop_absent_spares(site);
        if let Some(repetition) = sources.repetition(place, aim, site) {
            *sources = repetition;
            sources.rest(None, site.now.time.plus_ms(AGAIN_MS));
        }
        if !sources.is_done() {
            return;
        }
        std::mem::take(&mut sources.gap).record_lost(place, site);
        self.doubts.on_sources_read(place, sources.is_proven());
        self.left.remove(&(aim, place));
        self.pulled.insert(place, aim);
        self.begun
            .entry(place.1)
            .and_modify(|done| *done += usize::from(aim == Aim::Restore));
    }

    fn take_pulling(&mut self, from: NodeId, op: OpId) -> Option<(Place, Pulling)> {
        self.pulling
            .extract_if(.., |_, pulling| (pulling.from, pulling.op) == (from, op))
            .next()
    }

    /// Counts a page, and settles what it was charged in advance.
    fn charge(&mut self, pulling: &Pulling, reply: &PullReply, site: &mut Site) {
        let mut encoded = Vec::new();
        let mut bytes = 0;
        for (key, record) in &reply.records {
            encoded.clear();
            codec::encode_into(record, &mut encoded);
            bytes += (key.as_bytes().len() + encoded.len()) as u64;
        }
        let records = reply.records.len() as u64;
        match pulling.aim {
            Aim::Restore => site.stats.rebuilt_records += records,
            Aim::CatchUp | Aim::FirstCopy => site.stats.copied_bytes += bytes,
        }
        let background = &mut site.background;
        let cost = bytes + records * RECORD_COST_BYTES;
        if pulling.aim != Aim::CatchUp {
            let pause_us = microseconds_at(background.transfers.bytes_per_second, cost);
            self.ceiling.end(pulling.ceiling_us, pause_us);
        }
        let now = site.now.time;
        if reply.has_clients {
            background.controller.record_client_of_source(now);
        }
        let trip = Trip {
            from: pulling.from,
            took_us: now.plus_ms(PULL_TIMEOUT_MS).0.saturating_sub(pulling.deadline.0),
            in_flight_bytes: (cost + pulling.own_bytes / HELD_PARTS) * (self.pulling.len() as u64 + 1),
        };
        self.link.on_page(trip, background.controller.is_felt(now));
        self.of_source = Some(reply.bytes_per_second);
        let pause_us = microseconds_at(self.rate(site), cost + pulling.own_bytes / HELD_PARTS);
        self.share.end(pulling.share_us, pause_us);
    }

    /// The rate that clients leave for transfers at this node, at the last source and on the network, in bytes a
    /// second.
    fn rate(&self, site: &Site) -> u64 {
        let of_source = if active(Mutant::SourceNotSpared) {
            None
        } else {
            self.of_source
        };
        let of_others = of_source.unwrap_or(u64::MAX).min(self.link.bytes_per_second);
        let background = &site.background;
        of_others
            .max(background.transfers_floor())
            .min(background.transfers.share())
    }

    /// About how many records the places hold that are still to be read.
    #[must_use]
    pub(crate) fn records_left(&self) -> u64 {
        let left = self.left.iter();
        left.map(|((_, place), sources)| self.density.records_in(place.1, sources.share_left()))
            .sum()
    }

    /// True if a replica is being rebuilt, or the next move replaces one that is lost.
    #[must_use]
    pub(crate) fn restores_redundancy(&self, site: &Site) -> bool {
        let lacks_replica = |(_, place): &(Aim, Place)| {
            let replicas = site.routing.replicas(*place);
            site.routing.living(&replicas) < replicas.len()
        };
        !self.begun.is_empty() || self.left.keys().next().is_some_and(lacks_replica)
    }

    /// Places of which everything is pulled and, as `is_merging` says, durable.
    pub(crate) fn take_pulled(&mut self, is_merging: impl Fn(Place) -> bool) -> Vec<(Place, Aim)> {
        self.pulled.extract_if(.., |place, _| !is_merging(*place)).collect()
    }

    /// A peer went down: its page is requested again, from it or another replica.
    pub(crate) fn on_peer_down(&mut self, node: NodeId, site: &mut Site) {
        self.pulling.retain(|_, pulling| pulling.from != node);
        self.left.values_mut().for_each(|sources| sources.on_peer_down(node));
        let is_idle = |&(aim, place): &(Aim, Place)| aim == Aim::Restore && !self.pulling.contains_key(&place);
        for (aim, place) in Vec::from_iter(self.left.keys().copied().filter(is_idle)) {
            self.end_if_read(aim, place, site);
        }
    }

    /// A peer refused: it is asked again later.
    pub(crate) fn on_refused(&mut self, node: NodeId, op: OpId, now: Time) {
        if self.take_pulling(node, op).is_some() {
            self.refused.insert(node, now.plus_ms(REFUSED_MS));
            self.due = now;
        }
    }

    fn left_of(&self, bucket: BucketId) -> impl Iterator<Item = &Sources> {
        let left = self
            .left
            .iter()
            .filter(move |((aim, place), _)| *aim == Aim::Restore && place.1 == bucket);
        left.map(|entry| entry.1)
    }

    /// Share of a bucket's rebuild that is done, 0 to 1.
    #[must_use]
    pub fn progress(&self, bucket: BucketId) -> f64 {
        let done = self.begun.get(&bucket).copied().unwrap_or(0);
        done as f64 / (done + self.left_of(bucket).count()).max(1) as f64
    }

    /// The replicas without which a bucket's rebuild can't end, each once, and what they lack.
    #[must_use]
    pub fn waits_for(&self, bucket: BucketId, site: &Site) -> Vec<(NodeId, Shortfall)> {
        let lacks: BTreeMap<_, _> = self
            .left_of(bucket)
            .flat_map(|sources| sources.waits_for(site))
            .collect();
        lacks.into_iter().collect()
    }
}

/// The range of a place that is pulled.
fn wanted_of(place: Place, site: &Site) -> Range {
    let hole = site.replica_states.hole(place).cloned();
    hole.unwrap_or_else(|| site.routing.partitions().range(place))
}

/// The target of a move adopts its source's tombstone GC generation, or peers would take its disk for a restored one. A
/// replica that has lost data does not: it must still find out what was collected meanwhile.
fn take_over((partition, bucket): Place, given: Generation, site: &mut Site) {
    let own = site.generation(partition, bucket);
    let is_target =
        site.replica_states.of((partition, bucket)) == Some(ReplicaState::Copying) && !active(Mutant::NewReplicaIsOld);
    if is_target && (given.pinned > own.pinned || given.collected > own.collected) {
        let last = if given.collected > own.collected { given } else { own };
        let pinned = given.pinned.max(own.pinned);
        site.keep_generation(partition, bucket, Generation { pinned, ..last });
    }
}
