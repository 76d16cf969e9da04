//! `PUBLISH` across nodes, whatever the kind of the client's bucket. A message goes to every connected peer, and each
//! node's driver (the server around this crate) passes it to its own subscribers. The core does not route by
//! subscription: `client_registry` replicates the lists of subscriptions, but delivery does not depend on them.
//!
//! Nothing is sent twice. Instead a node learns when it may have missed a message, and its driver then disconnects the
//! subscribers. For that each node numbers its messages, and *announces* the last number from time to time. A peer may
//! have missed one if a number is skipped, or if the publisher restarts or stays out of reach without having announced
//! that it stops.

use std::collections::BTreeMap;

use crate::base::features;
use crate::base::id::NodeId;
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::protocol::client_registry::Version;
use crate::protocol::consistent::{ConsistentMessage, Publication};
use crate::protocol::effect::Effect;
use crate::protocol::message::Message;
use crate::site::Site;

/// How often a node announces its last number, in milliseconds.
const ANNOUNCE_MS: u64 = 5_000;
/// For how many milliseconds a peer may be out of reach before its messages count as missed. If it is back sooner, its
/// numbers show whether any were.
const ABSENCE_MS_MAX: u64 = 6_000;

/// Sends a published message to all connected peers, for their subscribers.
pub(crate) fn publish(publication: Publication, site: &mut Site) {
    let message = match next_number(site) {
        Some(version) => ConsistentMessage::Numbered(version, publication),
        None => ConsistentMessage::Published(publication.channel, publication.message),
    };
    send_to_all(message, site);
}

/// Publishes a message that a job has produced, to the subscribers of the peers and of this node.
pub(super) fn publish_from_job(publication: Publication, site: &mut Site) {
    publish(publication.clone(), site);
    site.out.push(Effect::Published(publication));
}

/// Tells all nodes that a job has messages which this node will not publish, although the job may be committed.
pub(super) fn report_unpublished(site: &mut Site) {
    if active(Mutant::UnpublishedUnreported) {
        return;
    }
    site.out.push(Effect::MessagesMissed);
    if next_number(site).is_some() {
        announce(false, site);
    }
}

/// Sends this node's last number to all peers. `is_final` promises that it publishes nothing more.
pub(crate) fn announce(is_final: bool, site: &mut Site) {
    if let Some(last) = last_number(site) {
        send_to_all(ConsistentMessage::LastNumber(last, is_final), site);
    }
}

/// Sends this node's last number to a peer that has just connected.
pub(crate) fn greet(peer: NodeId, site: &mut Site) {
    if let Some(last) = last_number(site) {
        site.send(&[peer], Message::Consistent(ConsistentMessage::LastNumber(last, false)));
    }
}

/// `None` while messages are not numbered.
fn last_number(site: &Site) -> Option<Version> {
    site.has_feature(features::RELEASE_0_6).then_some(site.last_published?)
}

fn next_number(site: &mut Site) -> Option<Version> {
    let mut version = last_number(site)?;
    version.number += 1;
    site.last_published = Some(version);
    Some(version)
}

fn send_to_all(message: ConsistentMessage, site: &mut Site) {
    let peers: Vec<NodeId> = site.peers.connected().collect();
    if !peers.is_empty() {
        site.send(&peers, Message::Consistent(message));
    }
}

/// How far this node has followed the messages of each peer.
#[derive(Debug)]
pub(crate) struct Publishers {
    peers: BTreeMap<NodeId, Publisher>,
    announce_at: Time,
}

#[derive(Debug)]
struct Publisher {
    last: Version,
    /// When the peer was last heard or in reach.
    seen_at: Time,
    /// The peer has announced that it stops.
    has_stopped: bool,
    /// Its present absence has been reported.
    is_reported: bool,
}

impl Publishers {
    /// From now on this node numbers its messages. `run` differs with each start of the node.
    pub(crate) fn new(run: u64, site: &mut Site) -> Self {
        site.last_published = Some(Version { run, number: 0 });
        Self {
            peers: BTreeMap::new(),
            announce_at: site.now.time,
        }
    }

    /// Delivers a peer's message, unless it is a duplicate or later ones have overtaken it.
    pub(crate) fn on_numbered(&mut self, from: NodeId, version: Version, publication: Publication, site: &mut Site) {
        let number = version.number.saturating_sub(1);
        let publisher = self.catch_up(from, Version { number, ..version }, site);
        if publisher.last.number < version.number {
            publisher.last = version;
            site.out.push(Effect::Published(publication));
        }
    }

    pub(crate) fn on_last_number(&mut self, from: NodeId, last: Version, is_final: bool, site: &mut Site) {
        self.catch_up(from, last, site).has_stopped = is_final;
    }

    /// Notes that a peer has published all messages up to `sent`, and reports it if some of them have not come.
    fn catch_up(&mut self, from: NodeId, sent: Version, site: &mut Site) -> &mut Publisher {
        let start = Version { number: 0, ..sent };
        let publisher = self.peers.entry(from).or_insert(Publisher {
            last: start,
            seen_at: site.now.time,
            has_stopped: false,
            is_reported: false,
        });
        let has_restarted = publisher.last.run != sent.run;
        // A peer whose absence was reported may only have been cut off, and have published for later subscribers.
        let has_crashed = has_restarted && !publisher.has_stopped && !active(Mutant::PublisherRestartUnnoticed);
        if has_restarted {
            publisher.last = start;
        }
        let has_gap = publisher.last.number < sent.number && !active(Mutant::SkippedMessageUnnoticed);
        if has_crashed || has_gap {
            site.out.push(Effect::MessagesMissed);
        }
        publisher.last.number = publisher.last.number.max(sent.number);
        publisher.seen_at = site.now.time;
        publisher.has_stopped = false;
        publisher.is_reported = false;
        publisher
    }

    /// Reports the peers that have been out of reach for too long, and announces this node's last number when due.
    pub(crate) fn advance(&mut self, site: &mut Site) {
        let now = site.now.time;
        for (_, removed) in self.peers.extract_if(.., |node, _| !site.peers.is_known(*node)) {
            if !removed.has_stopped && removed.is_reported {
                site.out.push(Effect::MessagesMissed);
            }
        }
        for (node, publisher) in &mut self.peers {
            if site.peers.is_up(*node) || active(Mutant::AbsentPublisherUnnoticed) {
                publisher.seen_at = now;
            } else if !publisher.has_stopped
                && !publisher.is_reported
                && now >= publisher.seen_at.plus_ms(ABSENCE_MS_MAX)
            {
                publisher.is_reported = true;
                site.out.push(Effect::MessagesMissed);
            }
        }
        if now >= self.announce_at {
            self.announce_at = now.plus_ms(ANNOUNCE_MS);
            announce(false, site);
        }
    }
}
