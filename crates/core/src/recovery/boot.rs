//! The boot handshake: after a start (a *boot*, named by a number and a random nonce), a node greets its peers, which
//! remember its earlier boots. Their answers establish whether its *actor epoch*, the identity in the dots that it
//! issues, may resume. They also show whether its disk is the one it had, or was wiped or restored from a backup
//! (*regressed*). Such a node *settles* by recording that it knows; peers exchange no data with it before. A disk
//! restored within one boot shows by its GC *generations*: the numbered rounds of tombstone GC that it has promised
//! (*pinned*) in each *place*, one partition of one bucket.

mod announced;

use std::collections::{BTreeMap, BTreeSet};

use crate::base::id::{BucketId, NodeId, PartitionId, Place, Token};
use crate::base::mutants::{Mutant, active};
use crate::base::random::Random;
use crate::base::time::Time;
use crate::model::storage::{BootState, CleanMarker, Generation, Meta, PeerMemory, ReplicaState, StoreOp};
use crate::protocol::effect::Notice;
use crate::protocol::message::{Boot, BootReply, Generations, Message};
use crate::recovery::boot::announced::AnnouncedBoots;
use crate::site::Site;

/// How long a cleanly stopped node waits for confirmations before it is ready, in milliseconds.
const CONFIRM_MS_MAX: u64 = 2_000;
/// How long a new boot waits for live peers to accept it before it is ready, in milliseconds. Connections come up
/// within a second; one that can't be made must not keep the node from serving for ever.
const WELCOME_MS_MAX: u64 = 10_000;

/// This node's boot, and what it remembers of its peers'.
#[derive(Debug)]
pub(crate) struct Boots {
    /// This boot's number.
    incarnation: u64,
    /// Nonces of this directory's last boots, this one at the end.
    lineage: Vec<u64>,
    announced: AnnouncedBoots,
    /// The peers that have accepted this boot.
    accepted_by: BTreeSet<NodeId>,
    has_regressed: bool,
    /// The write that records on disk what a peer has detected: that this disk has forgotten earlier boots.
    settling: Option<Token>,
    /// True once the write of `settling` is durable.
    settled: bool,
    /// The write of `settling` waits until this node knows what was collected since the state that its disk holds.
    learning: bool,
    /// This node keeps asking its peers for their GC generations, although it holds no record that could be older than
    /// what they have collected.
    asks_generations: bool,
    /// What the last clean stop wrote, while its actor epoch may still resume.
    marker: Option<CleanMarker>,
    /// The peers that have confirmed that the cleanly stopped boot of `marker` is the last one that they had seen.
    confirmed: BTreeSet<NodeId>,
    /// The peers that may confirm the marker's boot: those in the disk's ring. Every boot of this disk asks the same
    /// ones, whoever has joined since.
    witnesses: BTreeSet<NodeId>,
    /// Places for which the disk held hints or an unfinished copy, each with the epoch since which it did.
    kept_since: Vec<(PartitionId, BucketId, u64)>,
    started: Time,
    /// What this node remembers of each peer's boots.
    peers: BTreeMap<NodeId, PeerMemory>,
    /// Replies to peers' greetings, each waiting until this node's record of that peer's boot is durable.
    replies: BTreeMap<Token, (NodeId, BootReply)>,
}

/// What a peer's answer says about this node's disk.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum DiskFinding {
    /// Nothing is wrong.
    Healthy,
    /// The directory is older than what the peer has seen: it was wiped or restored from a backup.
    Regressed,
}

impl Boots {
    #[must_use]
    pub(crate) fn new(state: &BootState, site: &Site) -> Self {
        let members = site.routing.members().iter().map(|member| member.id);
        let copying = state
            .replica_states
            .iter()
            .filter(|held| held.1 == ReplicaState::Copying)
            .map(|held| held.0);
        let hinted = state.hints.iter().map(|hint| site.routing.place_of(&hint.key));
        let kept: BTreeSet<Place> = hinted.chain(copying).collect();
        let since = |(partition, bucket)| (partition, bucket, site.generation(partition, bucket).epoch.0);
        Self {
            witnesses: members.filter(|node| *node != site.id).collect(),
            kept_since: kept.into_iter().map(since).collect(),
            incarnation: state.incarnation,
            lineage: state.lineage.clone(),
            announced: AnnouncedBoots::new(state, site.id),
            accepted_by: BTreeSet::new(),
            has_regressed: false,
            settling: None,
            settled: false,
            learning: false,
            asks_generations: false,
            marker: state.marker,
            confirmed: BTreeSet::new(),
            peers: state.peers.iter().copied().collect(),
            replies: BTreeMap::new(),
            started: site.now.time,
        }
    }

    fn nonce(&self) -> u64 {
        self.lineage.last().copied().unwrap_or_default()
    }

    /// This boot's number.
    #[must_use]
    pub(crate) fn incarnation(&self) -> u64 {
        self.incarnation
    }

    /// A seed for each boot of this disk after number `seen`, from this boot backwards. No other boot has the same.
    pub(crate) fn seeds_after(&self, seen: u64) -> impl Iterator<Item = u64> {
        let numbers = (seen.saturating_add(1)..=self.incarnation).rev();
        let boots = numbers.zip(self.lineage.iter().rev());
        boots.map(|(number, nonce)| Random::new(*nonce).next_u64() ^ number)
    }

    /// True while peers may still confirm that the actor epoch from before the clean stop can resume.
    #[must_use]
    pub(crate) fn is_waiting(&self, site: &Site) -> bool {
        let is_early = site.now.time < self.started.plus_ms(CONFIRM_MS_MAX);
        self.marker.is_some() && is_early && !self.witnesses.is_empty()
    }

    /// True while live peers can still be expected to complete the handshake.
    #[must_use]
    pub(crate) fn is_new_here(&self, site: &Site) -> bool {
        site.now.time < self.started.plus_ms(WELCOME_MS_MAX)
    }

    /// Says to a peer that this node has started, and asks what it remembers.
    pub(crate) fn greet(&mut self, peer: NodeId, site: &mut Site) {
        site.peers.set_accepting(peer, false);
        self.announced.on_greeting(self.nonce(), site);
        self.say(peer, site);
    }

    /// Greets again the peers that have not answered or not introduced themselves. No data is exchanged until both are
    /// done.
    pub(crate) fn advance(&self, site: &mut Site) {
        let needs_greeting = |peer: &NodeId| self.learning || self.asks_generations || !site.peers.has_met(*peer);
        let peers: Vec<NodeId> = site.peers.connected().filter(needs_greeting).collect();
        for peer in peers {
            self.say(peer, site);
        }
    }

    fn say(&self, peer: NodeId, site: &mut Site) {
        let boot = Boot {
            incarnation: self.incarnation,
            nonce: self.nonce(),
            lineage: self.announced.before(&self.lineage),
            settled: self.settled,
            asks: !site.peers.is_introduced(peer),
            must_learn: self.learning || self.asks_generations,
            pinned: numbers(site, |generation| generation.pinned),
            kept_since: self.kept_since.clone(),
        };
        site.send(&[peer], Message::Boot(boot));
    }

    /// A peer has started: remember it durably, then answer.
    pub(crate) fn on_boot(&mut self, from: NodeId, boot: &Boot, unsure_of: Vec<Place>, site: &mut Site) {
        if boot.asks && site.peers.set_accepting(from, false) {
            self.say(from, site);
        }
        let known = self.peers.get(&from).copied().unwrap_or_default();
        // This boot is already judged. A late duplicate of its greeting lacks the promises that it has given since.
        let is_judged =
            known.nonce == boot.nonce && site.peers.is_introduced(from) && !active(Mutant::LateGreetingJudged);
        let is_behind = !is_judged && is_behind(from, boot, site);
        // On its newer ring the peer may owe less: the bucket may be gone. It greets again, and this node catches up
        // meanwhile.
        if is_behind && site.peers.ring_number_of(from) > site.routing.ring_epoch().number {
            return;
        }
        let memory = remember(known, boot);
        let reply = BootReply {
            nonce: boot.nonce,
            highest_before: highest_before(&known, boot),
            regressed: !boot.settled && (is_foreign(&known, boot) || is_behind),
            collected: boot.must_learn.then(|| Generations {
                known: numbers(site, |generation| generation.pinned),
                epochs: numbers(site, |generation| generation.epoch.0),
                rebuilding: unsure_of,
            }),
        };
        // A late greeting of an earlier boot says nothing about the current one. A restarted peer comes over a new
        // connection, and is unverified until it has greeted.
        if boot.incarnation >= known.incarnation {
            site.peers.set_introduced(from, memory == known && !reply.regressed);
        }
        if memory == known {
            site.send(&[from], Message::BootReply(reply));
            return;
        }
        self.peers.insert(from, memory);
        let token = site.ask_store(StoreOp::PutMeta(Meta::Peer(from, memory)));
        self.replies.insert(token, (from, reply));
    }

    /// Handles the end of a metadata write; true if it was one of the handshake's.
    pub(crate) fn on_stored(&mut self, token: Token, done: bool, site: &mut Site) -> bool {
        if self.settling == Some(token) {
            self.settling = None;
            self.settled = done;
            // A store that failed stays out of service until the next boot, which will be told again.
            if done {
                let connected: Vec<NodeId> = site.peers.connected().collect();
                for peer in connected {
                    self.greet(peer, site);
                }
            }
            return true;
        }
        let Some((node, reply)) = self.replies.remove(&token) else {
            return false;
        };
        if done {
            let is_latest = self.peers.get(&node).is_some_and(|known| known.nonce == reply.nonce);
            if is_latest && !reply.regressed {
                site.peers.set_introduced(node, true);
            }
            site.send(&[node], Message::BootReply(reply));
        }
        true
    }

    /// Handles a peer's reply to this node's greeting, which says what the peer remembers of this node.
    pub(crate) fn on_reply(&mut self, from: NodeId, reply: &BootReply, site: &mut Site) -> DiskFinding {
        if reply.nonce != self.nonce() {
            return DiskFinding::Healthy;
        }
        if !reply.regressed {
            site.peers.set_accepting(from, true);
        }
        let is_older = reply.highest_before >= self.incarnation;
        if is_older || (reply.regressed && !self.settled && !self.learning && self.settling.is_none()) {
            let marker = self.marker.take();
            if active(Mutant::ActorReused)
                && let Some(marker) = marker
            {
                site.stamper.resume(&marker);
            }
            self.incarnation = self.incarnation.max(reply.highest_before.saturating_add(1));
            if !active(Mutant::ActorReused) {
                site.new_actor_epoch("a peer has seen a later actor epoch of this node");
            }
            site.notice(Notice::Regressed);
            self.has_regressed = true;
            return DiskFinding::Regressed;
        }
        if !reply.regressed {
            self.on_accepted(from, site);
        }
        if let Some(marker) = self.marker
            && marker.incarnation == reply.highest_before
            && self.witnesses.contains(&from)
        {
            self.confirmed.insert(from);
            // One peer may have been down while a later boot of this node resumed the same actor epoch, and that boot's
            // disk was then replaced by an older copy. A majority of the peers confirmed such a boot, so any majority
            // includes one that knows.
            if 2 * self.confirmed.len() > self.witnesses.len() {
                self.marker = None;
                site.stamper.resume(&marker);
            }
        }
        DiskFinding::Healthy
    }

    fn on_accepted(&mut self, by: NodeId, site: &mut Site) {
        self.accepted_by.insert(by);
        let mut members = site.routing.members().iter();
        if members.all(|member| member.id == site.id || self.accepted_by.contains(&member.id)) {
            self.announced.on_accepted_by_all(self.nonce(), site);
        }
    }

    /// True if a peer has told this boot that its disk was wiped or restored.
    #[must_use]
    pub(crate) fn has_regressed(&self) -> bool {
        self.has_regressed
    }

    /// True if this answers the current boot's greeting.
    #[must_use]
    pub(crate) fn is_answer(&self, reply: &BootReply) -> bool {
        reply.nonce == self.nonce()
    }

    /// True if the directory has been booted before: it may hold something old.
    #[must_use]
    pub(crate) fn has_a_past(&self) -> bool {
        self.lineage.len() > 1
    }

    /// Forgets the places for which the disk no longer holds anything.
    pub(crate) fn retain_kept(&mut self, is_kept: impl Fn(Place) -> bool) {
        self.kept_since.retain(|kept| is_kept((kept.0, kept.1)));
    }

    /// Starts or stops asking peers for their GC generations.
    pub(crate) fn ask_generations(&mut self, asks: bool) {
        self.asks_generations = asks;
    }

    /// Asks the peers what tombstone GC has collected. This node must know that before it may settle.
    pub(crate) fn learn(&mut self, site: &mut Site) {
        self.learning = true;
        let connected: Vec<NodeId> = site.peers.connected().collect();
        for peer in connected {
            self.say(peer, site);
        }
    }

    /// The node has begun to rebuild all its replicas, and has asked its disk to record that. Once this incarnation is
    /// durable, and with it the earlier writes, peers may forget the boots that this disk does not know.
    pub(crate) fn settle(&mut self, site: &mut Site) {
        self.settled = false;
        self.learning = false;
        self.settling = Some(site.ask_store(StoreOp::PutMeta(Meta::Incarnation(self.incarnation))));
    }
}

/// What to remember of a peer after this greeting. A disk that knows all boots heard of is the same or a newer one, and
/// its current boot subsumes them. Otherwise each is kept until the peer's disk itself records that it has forgotten
/// them.
fn remember(known: PeerMemory, boot: &Boot) -> PeerMemory {
    // A late greeting of an earlier boot, or a disk replaced by an older copy, which will settle with a higher number.
    if boot.incarnation < known.incarnation {
        return known;
    }
    let mut heard = known.heard;
    if boot.settled || !is_foreign(&known, boot) {
        heard = [boot.nonce, 0, 0, 0];
    } else if !heard.contains(&boot.nonce)
        && let Some(free) = heard.iter_mut().find(|nonce| **nonce == 0)
    {
        *free = boot.nonce;
    }
    PeerMemory {
        incarnation: boot.incarnation,
        nonce: boot.nonce,
        before: highest_before(&known, boot),
        heard,
    }
}

/// The highest number of the peer's earlier boots. While its disk lacks some of them, later ones that it knows don't
/// count: the peer learns from the number what it may have forgotten, even if it restarts before it has settled.
fn highest_before(known: &PeerMemory, boot: &Boot) -> u64 {
    let follows_last = boot.incarnation > known.incarnation && boot.lineage.contains(&known.nonce);
    if known.nonce == boot.nonce || (follows_last && is_foreign(known, boot)) {
        known.before
    } else {
        known.incarnation
    }
}

/// For each place in which this disk has pinned a GC generation, the counter that `number` selects from it.
fn numbers(site: &Site, number: fn(&Generation) -> u64) -> Vec<(PartitionId, BucketId, u64)> {
    let promised = site
        .generations
        .iter()
        .filter(|entry| entry.1.pinned > 0 && site.routing.part(*entry.0).is_some());
    promised
        .map(|(place, generation)| (place.0, place.1, number(generation)))
        .collect()
}

/// True if a node has promised the GC generation under which a place was collected. Either it is a replica (a new one
/// inherits the promises with the data), or it may be a fallback and already could be then.
fn has_promised(node: NodeId, place: Place, collected: Generation, site: &Site) -> bool {
    let is_as_then = site.routing.epoch_at(place) == collected.epoch;
    site.routing.is_replica(node, place) || (is_as_then && site.routing.fallbacks(place).contains(&node))
}

/// True if the peer's disk does not know of a promise that it gave, and under which records were collected here. That
/// may be the only way to tell the disk from a copy made since its last boot.
fn is_behind(peer: NodeId, boot: &Boot, site: &Site) -> bool {
    let by_place = |list: &[(PartitionId, BucketId, u64)]| -> BTreeMap<Place, u64> {
        list.iter().map(|&(p, b, number)| ((p, b), number)).collect()
    };
    let known = by_place(&boot.pinned);
    let kept_since = by_place(&boot.kept_since);
    let mut collected = site
        .generations
        .iter()
        .filter(|entry| site.routing.is_replica(site.id, *entry.0));
    collected.any(|(place, generation)| {
        let kept_then = kept_since.get(place).is_some_and(|since| *since <= generation.epoch.0);
        (kept_then || has_promised(peer, *place, *generation, site))
            && known.get(place).copied().unwrap_or(0) < generation.collected
    })
}

/// True if a boot was heard of that the peer's disk knows nothing of.
fn is_foreign(known: &PeerMemory, boot: &Boot) -> bool {
    let mut heard = known.heard.iter().filter(|&&nonce| nonce != 0);
    heard.any(|nonce| !boot.lineage.contains(nonce))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::id::Epoch;
    use crate::model::storage::HEARD_MAX;
    use crate::site::tests::alone;

    fn boot(incarnation: u64, lineage: &[u64], settled: bool) -> Boot {
        Boot {
            incarnation,
            nonce: lineage.last().copied().expect("its own"),
            lineage: lineage.to_vec(),
            settled,
            asks: false,
            must_learn: false,
            pinned: Vec::new(),
            kept_since: Vec::new(),
        }
    }

    /// What is remembered after these boots, each found as foreign as said.
    fn after(boots: &[(Boot, bool)]) -> PeerMemory {
        let mut known = PeerMemory::default();
        for (boot, expected) in boots {
            assert_eq!(is_foreign(&known, boot), *expected, "{boot:?} after {known:?}");
            known = remember(known, boot);
        }
        known
    }

    #[test]
    fn a_disk_that_remembers_all_boots_is_the_one_it_was() {
        let known = after(&[
            (boot(1, &[11], false), false),
            (boot(2, &[11, 12], false), false),
            (boot(5, &[11, 12, 13, 14, 15], false), false),
        ]);
        assert_eq!((known.incarnation, known.before, known.nonce), (5, 2, 15));
        assert_eq!(known.heard, [15, 0, 0, 0]);
    }

    #[test]
    fn a_restart_does_not_make_a_forgotten_boot_more_recent() {
        // This peer missed that the disk was replaced. If it named boot 5, the node would give up that boot's valid
        // member id.
        let known = after(&[(boot(1, &[11], false), false), (boot(5, &[21, 25], false), true)]);
        assert_eq!(highest_before(&known, &boot(6, &[21, 25, 26], false)), 1);
        assert_eq!(highest_before(&known, &boot(6, &[21, 36], false)), 5);
    }

    #[test]
    fn an_older_copy_that_has_booted_as_often_is_not_the_disk_it_was() {
        // The copy was taken after the first boot, and booted once where nobody heard of it.
        after(&[
            (boot(2, &[11, 12], false), false),
            (boot(3, &[11, 22, 23], false), true),
        ]);
    }

    #[test]
    fn an_older_copy_that_crashed_before_its_disk_said_so_is_caught_at_its_next_boot() {
        let known = after(&[
            (boot(7, &[11, 17], false), false),
            (boot(8, &[11, 28], false), true),
            (boot(9, &[11, 28, 29], false), true),
            // Now its marks are durable: the boots before are forgotten, and the next is no news.
            (boot(10, &[11, 28, 29], true), true),
            (boot(11, &[11, 28, 29, 31], false), false),
        ]);
        assert_eq!(known.heard, [31, 0, 0, 0]);
    }

    /// The ring has changed since the replicas collected, so it does not say who was a fallback then.
    #[test]
    fn a_disk_is_old_if_it_has_kept_hints_since_before_a_tombstone_gc_that_it_does_not_know() {
        let mut site = alone();
        let partition = PartitionId(3);
        let bucket = BucketId(1);
        let pinned = 2;
        let collected = 2;
        let epoch = Epoch(7);
        site.keep_generation(
            partition,
            bucket,
            Generation {
                pinned,
                collected,
                epoch,
            },
        );
        let is_old = |since, pinned| {
            let kept_since = vec![(partition, bucket, since)];
            let pinned = vec![(partition, bucket, pinned)];
            is_behind(
                NodeId(9),
                &Boot {
                    kept_since,
                    pinned,
                    ..boot(1, &[11], false)
                },
                &site,
            )
        };
        assert!(is_old(7, 1));
        assert!(!is_old(7, 2), "it knows its promise");
        assert!(!is_old(8, 0), "it came later, and has promised nothing");
    }

    #[test]
    fn more_old_copies_than_a_peer_can_remember_are_all_caught() {
        let copies = (0..2 * HEARD_MAX as u64).map(|copy| (boot(3 + copy, &[1, 10 + copy], false), true));
        after(&Vec::from_iter(
            [(boot(2, &[1, 2], false), false)].into_iter().chain(copies),
        ));
    }

    #[test]
    fn words_of_an_earlier_boot_that_come_late_change_nothing() {
        let known = after(&[(boot(1, &[11], false), false), (boot(2, &[11, 12], false), false)]);
        assert_eq!(remember(known, &boot(1, &[11], false)), known);
    }
}
