//! Anti-entropy scheduling: when this node builds ("counts") its Merkle trees, and with whom it compares them. Ranges
//! known to differ go first, then every peer and partition in turn, at the pace of `Work::AntiEntropy`. A *dirty* range
//! is one known to differ. A *run* is a full pass that an operator has asked for. A *replay* sends a peer the writes
//! that it is known to have missed.
//!
//! ```text
//! idle ──every 5 s, when a peer comes up, or asked for──▶ round: dirty ranges, then all peers ──one at a time──▶ idle
//! ```

use std::cmp::Reverse;
use std::collections::{BTreeSet, VecDeque};

use crate::available::anti_entropy::answer::Answers;
use crate::available::anti_entropy::exchange::Exchange;
use crate::available::anti_entropy::flow::after_pause;
use crate::available::anti_entropy::listing::Answered;
use crate::available::anti_entropy::replay;
use crate::base::id::{BucketId, NodeId, OpId, PartitionId, Token};
use crate::base::random::Random;
use crate::base::time::Time;
use crate::model::hashes::HashRange;
use crate::model::storage::{ScanPage, StoreError, StoreReply};
use crate::protocol::anti_entropy::{AntiEntropyMessage, Level, TreeSet};
use crate::protocol::message::Message;
use crate::protocol::work::Work;
use crate::site::Site;
use crate::site::background::{Runs, page_at};
use crate::site::event::Event;
use crate::site::merkle::trees::TreeId;

/// The pause between two rounds that find little, in milliseconds.
const ROUND_MS: u64 = 5_000;
/// The delay before an exchange with a peer that has come up, in milliseconds: its hints are delivered first.
const UP_MS: u64 = 1_000;
/// A peer that has missed this many writes is far behind. Its exchange waits neither for hints nor for writes in
/// flight.
const FAR_BEHIND_NAMES: usize = 2_048;
/// Partitions whose roots go into one message.
const ROOTS_MAX: usize = 512;
/// Records of a page that is read to build a tree: the node's thread adds so many hashes in well under a millisecond.
const COUNTED_RECORDS_MAX: u32 = 1_000;
/// Payload bytes of such a page.
const COUNTED_BYTES_MAX: usize = 1 << 20;
/// The delay before a failed read of the store is retried, in milliseconds.
const RETRY_MS: u64 = 5_000;
/// A run gives up after this many passes in a row without progress: against a paused peer that never builds its trees,
/// with contradictory replicas, or under continuous writes.
const VAIN_PASSES_MAX: u8 = 12;
/// Anti-entropy has its own random generator, so that it does not perturb other random choices.
const SEED: u64 = 0x656e_7472_6f70_7921;

/// Anti-entropy's progress, for operators.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct AntiEntropyProgress {
    /// Trees that are built.
    pub trees_counted: usize,
    /// All trees of this node.
    pub trees: usize,
    /// Partitions known to differ from another replica's, one for each such replica and each group of buckets.
    pub dirty_ranges: usize,
    /// A comparison is under way.
    pub is_comparing: bool,
}

#[derive(Debug)]
pub(crate) struct AntiEntropy {
    random: Random,
    op: u64,
    /// The store's read of a page for a tree, while it is under way.
    counting: Option<Token>,
    count_due: Time,
    round_at: Time,
    /// Operators' runs: every partition is compared with every peer, after its tree is built if need be.
    runs: Runs,
    /// Rounds since a peer came up. Its parity decides which of two replicas starts the exchange for a partition.
    rounds: u16,
    /// The peers that are down and have missed at least `FAR_BEHIND_NAMES` writes.
    away: Vec<NodeId>,
    /// The exchanges that this round has yet to begin.
    left: VecDeque<(NodeId, TreeSet, Vec<PartitionId>)>,
    exchange: Option<Exchange>,
    /// The records that this round has found by their trees, and repaired.
    repairs: usize,
    /// This round has begun without a pause, for the partitions that the last one left out.
    is_second_half: bool,
    answers: Answers,
    dirty: BTreeSet<(TreeId, NodeId)>,
    /// What the current pass has not found equal yet: one for each partition, group and peer that it took on.
    open: usize,
    /// The lowest `open` that a pass of this run ended with.
    open_min: usize,
    /// Passes since that minimum.
    vain_passes: u8,
}

impl AntiEntropy {
    #[must_use]
    pub(crate) fn new(seed: u64, now: Time) -> Self {
        let mut random = Random::new(seed ^ SEED);
        Self {
            op: random.next_u64(),
            random,
            counting: None,
            count_due: now,
            round_at: now.plus_ms(ROUND_MS),
            runs: Runs::default(),
            rounds: 0,
            away: Vec::new(),
            left: VecDeque::new(),
            exchange: None,
            repairs: 0,
            is_second_half: false,
            answers: Answers::default(),
            dirty: BTreeSet::new(),
            open: 0,
            open_min: usize::MAX,
            vain_passes: 0,
        }
    }

    /// Marks a partition of a bucket as differing from a peer's, to be compared first. If this node only coordinated
    /// the write or holds a hint, the comparison is left to the replicas.
    pub(crate) fn mark_dirty(&mut self, partition: PartitionId, bucket: BucketId, peer: NodeId, site: &Site) {
        if let Some(group) = site.trees.group(bucket)
            && site.routing.is_replica(site.id, (partition, bucket))
        {
            self.dirty.insert((TreeId { partition, group }, peer));
        }
    }

    #[must_use]
    pub(crate) fn progress(&self, site: &Site) -> AntiEntropyProgress {
        let (trees_counted, trees) = site.trees.progress();
        AntiEntropyProgress {
            trees_counted,
            trees,
            dirty_ranges: self.dirty.len(),
            is_comparing: self.exchange.is_some(),
        }
    }

    /// True while an operator's run is in progress.
    #[must_use]
    pub(crate) fn is_run_going(&self) -> bool {
        self.runs.is_going()
    }

    #[must_use]
    pub(crate) fn due(&self, site: &Site) -> Time {
        let count = if self.counting.is_none() && site.trees.is_counting() {
            self.count_due
        } else {
            Time::NEVER
        };
        count.min(self.exchange.as_ref().map_or(self.round_at, Exchange::due))
    }

    /// Does what is due.
    pub(crate) fn advance(&mut self, site: &mut Site) {
        let pace = *site.background.pace(Work::AntiEntropy);
        let now = site.now.time;
        if self.runs.begins(&pace) {
            self.end_early(site);
            self.open_min = usize::MAX;
            self.vain_passes = 0;
            self.round_at = now;
            self.count_due = now;
        }
        if self.runs.ends_pause(&pace) {
            self.count_due = self.count_due.min(now);
            self.exchange
                .iter_mut()
                .for_each(|exchange| exchange.flow.end_pause(now));
        }
        self.check_for_returns(site);
        if self.due(site) > now {
            return;
        }
        let may_begin = !site.out_of_service && !self.runs.is_paused(&pace);
        if !may_begin {
            self.count_due = self.count_due.max(now.plus_ms(RETRY_MS));
            if self.exchange.is_none() {
                self.round_at = self.round_at.max(now.plus_ms(RETRY_MS));
            }
        }
        if may_begin && self.counting.is_none() && self.count_due <= now {
            self.count(site);
        }
        self.compare(may_begin, site);
        let records_left = self.records_left(site);
        site.background.set_backlog(Work::AntiEntropy, records_left as u64);
    }

    /// A new round begins as soon as a peer that is far behind can be asked again.
    fn check_for_returns(&mut self, site: &mut Site) {
        if self.away.iter().any(|peer| site.peers.is_up(*peer)) {
            self.end_early(site);
            self.round_at = site.now.time;
        }
        self.away.clear();
        let far_behind = site.missed.replicas_with(FAR_BEHIND_NAMES);
        self.away.extend(far_behind.filter(|peer| !site.peers.is_up(*peer)));
    }

    /// An estimate of the records that are yet to be replayed, repaired or counted.
    fn records_left(&self, site: &Site) -> usize {
        let to_replay: usize = site.peers.up().map(|peer| site.missed.names_for(peer)).sum();
        to_replay + self.exchange.as_ref().map_or(0, Exchange::records_left) + site.trees.records_left()
    }

    fn count(&mut self, site: &mut Site) {
        let Some((range, group)) = site.trees.next_page() else {
            return;
        };
        let share = site.background.anti_entropy.share();
        let size = page_at(share, COUNTED_RECORDS_MAX, COUNTED_BYTES_MAX);
        self.counting = Some(site.ask_store(HashRange::new(range, group.class, size).into()));
    }

    fn compare(&mut self, may_begin: bool, site: &mut Site) {
        let now = site.now.time;
        loop {
            match &mut self.exchange {
                // A pause ends the exchange at once: it may have a million records left.
                Some(_) if !may_begin => self.end_early(site),
                Some(exchange) if exchange.deadline() <= now => {
                    // A replay batch that can't arrive in time is left to the comparison of trees, or it would hold up
                    // every exchange.
                    if !exchange.flow.has_repaired {
                        exchange.replay = replay::Replay::default();
                    }
                    self.break_off(site);
                }
                Some(exchange) => {
                    if exchange.advance(site) {
                        return;
                    }
                    exchange.record_caught_up(site);
                    self.end(site);
                }
                None => {
                    if !may_begin || self.round_at > now {
                        return;
                    }
                    if self.left.is_empty() {
                        self.plan(site);
                    }
                    let Some((peer, group, partitions)) = self.left.pop_front() else {
                        self.end_round(site);
                        return;
                    };
                    self.op = self.op.wrapping_add(1 << 32);
                    let mut exchange = Exchange::new(peer, group, partitions, OpId(self.op), site);
                    let is_far_behind = self.is_second_half || site.missed.names_for(peer) >= FAR_BEHIND_NAMES;
                    exchange.descent.is_last_check = is_far_behind;
                    self.exchange = Some(exchange);
                }
            }
        }
    }

    /// Ends the current exchange, and the round with it.
    fn end_early(&mut self, site: &mut Site) {
        self.left.clear();
        self.end(site);
    }

    /// Ends an exchange that was refused or got no answer. If it has repaired something there may be much more, so the
    /// next round begins soon.
    fn break_off(&mut self, site: &mut Site) {
        let has_repaired = self
            .exchange
            .as_ref()
            .is_some_and(|exchange| exchange.flow.has_repaired);
        self.end(site);
        if has_repaired {
            self.round_at = self.round_at.min(site.now.time.plus_ms(UP_MS));
        }
    }

    /// Ends the current exchange, complete or not.
    fn end(&mut self, site: &mut Site) {
        let Some(exchange) = self.exchange.take() else { return };
        site.stats.entropy_exchanges += 1;
        if exchange.flow.has_repaired {
            self.repairs += exchange.repairs;
        }
        let group = exchange.group;
        let peer = exchange.flow.peer;
        exchange.replay.give_back(peer, site);
        self.open = self.open.saturating_sub(exchange.descent.equal.len());
        for partition in exchange.descent.equal {
            self.dirty.remove(&(TreeId { partition, group }, peer));
        }
        for partition in exchange.descent.differing {
            self.dirty.insert((TreeId { partition, group }, peer));
        }
        if self.left.is_empty() {
            self.end_round(site);
        }
    }

    fn end_round(&mut self, site: &Site) {
        if self.needs_another_pass(site) {
            self.runs.miss();
        }
        self.runs.end_pass();
        self.rounds = self.rounds.wrapping_add(1);
        let is_coming_up = |peer| !site.peers.is_up(peer) && site.missed.names_for(peer) > 0;
        let is_awaited = site.peers.connected().any(is_coming_up);
        // A round covers half of the partitions. If those were far behind, the others are too.
        self.is_second_half = std::mem::take(&mut self.repairs) >= FAR_BEHIND_NAMES && !self.is_second_half;
        let pause_ms = match self.is_second_half {
            true => 0,
            false if is_awaited => UP_MS,
            false => ROUND_MS,
        };
        self.round_at = site.now.time.plus_ms(pause_ms);
    }

    /// A run must find everything equal, including what it has repaired: some repairs may not have arrived.
    fn needs_another_pass(&mut self, site: &Site) -> bool {
        let (counted, trees) = site.trees.progress();
        if counted < trees {
            return true;
        }
        if self.open < self.open_min {
            self.open_min = self.open;
            self.vain_passes = 0;
        } else {
            self.vain_passes = self.vain_passes.saturating_add(1);
        }
        self.open > 0 && self.vain_passes < VAIN_PASSES_MAX
    }

    /// Plans the partitions shared with reachable peers: dirty ranges first, then half of the rest.
    fn plan(&mut self, site: &mut Site) {
        self.runs.begin_pass();
        self.open = 0;
        let mut peers: Vec<NodeId> = site.peers.up().collect();
        // Peers that have missed the most writes go first: a replay is short, and a comparison may take hours.
        peers.sort_by_cached_key(|&peer| Reverse(site.missed.names_for(peer)));
        let groups = site.trees.groups();
        for is_dirty in [true, false] {
            for &peer in &peers {
                for &group in &groups {
                    let mut wanted: Vec<PartitionId> = site
                        .trees
                        .counted_of(group)
                        .filter(|&partition| {
                            self.is_dirty(TreeId { partition, group }, peer, site) == is_dirty
                                && (is_dirty
                                    || self.runs.is_going()
                                    || starts_exchange(partition, self.rounds, site.id < peer))
                                && TreeId { partition, group }.is_at(peer, site.routing.ring())
                        })
                        .collect();
                    if is_dirty {
                        // Missed writes don't wait for this node's trees, which take hours at a billion keys.
                        let has_missed = |&partition: &_| !replay::noted(peer, partition, group, site).is_empty();
                        wanted.extend(site.trees.uncounted_of(group).filter(has_missed));
                    }
                    // All other replicas repair one that was away. They shuffle their order, or each would send it the
                    // same records.
                    for at in 1..wanted.len() {
                        wanted.swap(at, self.random.below(at as u64 + 1) as usize);
                    }
                    self.open += wanted.len();
                    let chunks = wanted.chunks(ROOTS_MAX);
                    self.left.extend(chunks.map(|chunk| (peer, group, chunk.to_vec())));
                }
            }
        }
    }

    fn is_dirty(&self, id: TreeId, peer: NodeId, site: &Site) -> bool {
        self.dirty.contains(&(id, peer))
            || site.remote_lag.is_behind(id, peer)
            || !replay::noted(peer, id.partition, id.group, site).is_empty()
    }

    pub(crate) fn on_message(&mut self, from: NodeId, message: AntiEntropyMessage, site: &mut Site) {
        let exchange = self.exchange.as_mut().filter(|exchange| exchange.flow.peer == from);
        let is_replaying = exchange.as_ref().is_some_and(|exchange| exchange.is_replaying);
        match message {
            // During our replay, claim to have no tree. Otherwise the peer would read whole leaves to find the records
            // that are on their way to it.
            AntiEntropyMessage::Digests {
                op,
                level: Level::Blocks(_),
                digests,
                ..
            } if is_replaying => {
                let numbers = Vec::new();
                let uncounted = digests.iter().map(|digest| digest.0).collect();
                let reply = AntiEntropyMessage::Differing { op, numbers, uncounted };
                site.send(&[from], Message::AntiEntropy(reply));
            }
            AntiEntropyMessage::Digests {
                op,
                group,
                level,
                digests,
            } => {
                let equal = Answers::on_digests(from, op, group, level, &digests, site);
                if level == Level::Roots {
                    // The peer has repaired a range that was dirty here; anti-entropy may be paused on this node.
                    for partition in equal.into_iter().map(PartitionId) {
                        self.dirty.remove(&(TreeId { partition, group }, from));
                        replay::forget(from, partition, group, site);
                        (site.remote_lag).on_compared(TreeId { partition, group }, from, site.now.time);
                    }
                }
            }
            AntiEntropyMessage::Differing { op, numbers, uncounted } => {
                if let Some(exchange) = exchange {
                    exchange.on_differing(op, numbers, &uncounted, site);
                }
            }
            AntiEntropyMessage::Keys { op, range, entries } => self.answers.on_keys(from, op, range, entries, site),
            AntiEntropyMessage::Records {
                op,
                complete_up_to,
                records,
                missing,
                failed,
            } => {
                let answered = Answered {
                    complete_up_to,
                    records,
                    missing,
                    failed,
                };
                if let Some(exchange) = exchange {
                    exchange.on_records(op, answered, site);
                }
            }
            AntiEntropyMessage::Recount { group, partition, leaf } => {
                if leaf < crate::site::merkle::tree::LEAVES {
                    site.trees.recount(TreeId { partition, group }, leaf);
                }
            }
        }
    }

    /// Handles an event that is for no operation. After a refusal the partitions stay dirty.
    pub(crate) fn on_event(&mut self, op: OpId, event: Event, site: &mut Site) {
        if let Some(exchange) = &mut self.exchange
            && exchange.flow.is_own(op)
            && !exchange.on_event(op, event, site)
        {
            self.break_off(site);
        }
    }

    /// Handles a store reply, or returns it if it is not for anti-entropy.
    pub(crate) fn on_stored(&mut self, token: Token, reply: StoreReply, site: &mut Site) -> Option<StoreReply> {
        let is_exchange = self
            .exchange
            .as_ref()
            .is_some_and(|exchange| exchange.is_reading(token));
        if self.counting == Some(token) {
            self.counting = None;
            let page = page_of(reply, site);
            self.on_counted(page, site);
        } else if is_exchange {
            if let Some(exchange) = &mut self.exchange {
                let page = page_of(reply, site);
                exchange.on_page(token, page, site);
            }
        } else if self.answers.is_reading(token) {
            let page = page_of(reply, site);
            self.answers.on_page(token, page, site);
        } else {
            return Some(reply);
        }
        None
    }

    fn on_counted(&mut self, page: Option<ScanPage>, site: &mut Site) {
        let Some(page) = page else {
            site.trees.on_page(None);
            self.count_due = site.now.time.plus_ms(RETRY_MS);
            return;
        };
        for key in &page.damaged {
            site.record_damage(key);
        }
        site.stats.entropy_records_counted += page.hashes.len() as u64;
        self.count_due = after_pause(self.count_due, page.hashed_weight as usize, site);
        site.trees.on_page(Some(&page));
    }

    /// The ring has changed: what two nodes don't share any more is not compared.
    pub(crate) fn on_ring(&mut self, site: &mut Site) {
        let ring = site.routing.ring();
        let is_replica = |node, id: TreeId| id.is_at(node, ring) && ring.member(node).is_some();
        self.dirty
            .retain(|(id, peer)| is_replica(site.id, *id) && is_replica(*peer, *id));
        let takes_writes = |node, place| site.routing.is_replica(node, place) && ring.member(node).is_some();
        site.missed
            .retain(|peer, place| takes_writes(site.id, place) && takes_writes(peer, place));
    }

    /// A peer has come up. A round begins soon, since the peer may lack what was written without it.
    pub(crate) fn on_peer_up(&mut self, node: NodeId, site: &mut Site) {
        // An exchange with another peer may take hours, and loses little if it starts again.
        let is_with_another = self
            .exchange
            .as_ref()
            .is_some_and(|exchange| exchange.flow.peer != node);
        if is_with_another && site.missed.names_for(node) > 0 {
            self.end_early(site);
        }
        // The peer resets its count of rounds now too, so both agree on whose turn it is.
        self.rounds = 0;
        self.round_at = self.round_at.min(site.now.time.plus_ms(UP_MS));
    }

    /// A peer went away: what was asked of it stays unanswered.
    pub(crate) fn on_peer_down(&mut self, node: NodeId, site: &mut Site) {
        self.left.retain(|entry| entry.0 != node);
        if self
            .exchange
            .as_ref()
            .is_some_and(|exchange| exchange.flow.peer == node)
        {
            self.end(site);
        }
    }
}

/// True if it is this side's turn to start the exchange for a partition. One exchange repairs both replicas, so two at
/// once would send everything twice. Turns alternate each round, so that a paused node is still compared.
fn starts_exchange(partition: PartitionId, rounds: u16, is_lower: bool) -> bool {
    partition.0.wrapping_add(rounds).is_multiple_of(2) == is_lower
}

/// A page, unless it could not be read; if that was for damage, a scrub must find out what is damaged.
fn page_of(reply: StoreReply, site: &mut Site) -> Option<ScanPage> {
    match reply {
        StoreReply::Page(page) => Some(page),
        StoreReply::Failed(StoreError::Damaged) => {
            site.damage.record_somewhere();
            None
        }
        StoreReply::Record(_)
        | StoreReply::Done
        | StoreReply::Entries(_)
        | StoreReply::Scrubbed(_)
        | StoreReply::Failed(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_replicas_take_turns_and_each_of_them_compares_everything_in_two_rounds() {
        for partition in [0, 1, 254, 255].map(PartitionId) {
            for rounds in [0, 1, u16::MAX] {
                assert_ne!(
                    starts_exchange(partition, rounds, true),
                    starts_exchange(partition, rounds, false)
                );
                let next = rounds.wrapping_add(1);
                assert_ne!(
                    starts_exchange(partition, rounds, true),
                    starts_exchange(partition, next, true)
                );
            }
        }
    }
}
