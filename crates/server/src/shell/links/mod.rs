//! Links, this node's one connection to each peer: which peers are connected, their send queues with backpressure, and
//! injected network faults. While a peer's queue is long, its reads are *postponed*, since their replies would add to
//! it.

pub mod outgoing;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use bytes::BytesMut;
use smallvec::SmallVec;
use torc_core::base::id::{NodeId, OpId};
use torc_core::base::random::Random;
use torc_core::base::time::Time;
use torc_core::cluster::{Cluster, LinkSecurity};
use torc_core::model::outcome::{Cause, Certainty, Failure, Outcome};
use torc_core::protocol::message::{Envelope, ForwardReply, Message, Read, Urgency};
use torc_core::protocol::wire::encode_frame;

use outgoing::Outgoing;

/// A reply to a read counts as long from this size: Torc is tuned for values under 10 KB.
const LONG_ANSWER_BYTES: usize = 16 << 10;
/// The most reads of one peer that may be postponed, which is as many as it ever has in flight.
const POSTPONED_MAX: usize = 16_384;
/// How long a read may be postponed. Its coordinator has moved on to other replicas by then. It is also far below the
/// minute after which the sender renews the session token that the read carries (`SESSION_ROTATION_MS`).
const POSTPONED_MS_MAX: u64 = 1_000;
/// Outcomes of forwarded commands up to this size are always queued, like acknowledgements.
const SHORT_OUTCOME_BYTES: usize = 1 << 10;

/// A consistent bucket's message counts as large from this size. One such message may wait beyond a queue's limit.
const LARGE_FRAME_BYTES: usize = 4 << 20;

/// The longest buffer that is kept for encoding the next message.
const SCRATCH_BYTES_MAX: usize = 4 << 20;

/// Faults between nodes, for tests.
#[derive(Clone, Debug, Default)]
pub struct LinkFaults {
    /// Peers whose messages are dropped.
    pub cut: BTreeSet<NodeId>,
    /// `cut` drops only the messages that this node sends, not those that it receives.
    pub one_way: bool,
    /// The share of sent messages that is lost, 0 to 1.
    pub drop: f64,
    /// Sent messages are held back for a time between these, in milliseconds.
    pub delay_ms: Option<(u64, u64)>,
}

/// What is counted of a peer's connection.
#[derive(Clone, Copy, Debug, Default)]
pub struct LinkStats {
    /// Connections made.
    pub connections: u64,
    /// Messages queued.
    pub messages: u64,
    /// Bytes of the messages queued.
    pub bytes: u64,
    /// Messages that found no connection.
    pub unsent: u64,
    /// Connections given up because the peer read too slowly, and the send queue overflowed.
    pub overflows: u64,
    /// Messages that found too long a queue: whoever waits for them is told `busy`.
    pub refused: u64,
    /// Reads of the peer that were answered later, because earlier answers had not left.
    pub postponed: u64,
}

/// The state of the link to one peer, for the status and the metrics.
#[derive(Clone, Copy, Debug)]
pub struct LinkReport {
    pub peer: NodeId,
    pub is_up: bool,
    pub stats: LinkStats,
    pub queued_bytes: usize,
}

#[derive(Debug, Default)]
struct Link {
    outgoing: Option<Rc<Outgoing>>,
    /// How the current connection is protected.
    security: Option<LinkSecurity>,
    /// The log has said that secrets are withheld from this connection.
    has_warned: bool,
    stats: LinkStats,
}

/// The connections to all peers.
#[derive(Debug)]
pub struct Links {
    links: BTreeMap<NodeId, Link>,
    queue_bytes_max: usize,
    /// What all queues may hold together.
    shared_bytes_max: usize,
    /// Connections with newly queued messages, whose writers `write_out` has yet to wake.
    gathered: Vec<Rc<Outgoing>>,
    scratch: BytesMut,
    faults: LinkFaults,
    random: Random,
    /// The node is shutting down: it receives nothing more and accepts no new connection.
    is_ending: bool,
}

impl Links {
    /// Starts without peers. A connection with more than `queue_bytes_max` unsent bytes is ended; messages that clients
    /// cause are refused before that.
    pub fn new(queue_bytes_max: usize, seed: u64) -> Self {
        Self {
            links: BTreeMap::new(),
            queue_bytes_max,
            shared_bytes_max: usize::MAX,
            gathered: Vec::new(),
            scratch: BytesMut::new(),
            faults: LinkFaults::default(),
            random: Random::new(seed),
            is_ending: false,
        }
    }

    /// Sets the limit for all queues together.
    pub fn share(&mut self, bytes_max: usize) {
        self.shared_bytes_max = bytes_max;
    }

    pub fn queued_bytes(&self) -> usize {
        self.stats().map(|link| link.queued_bytes).sum()
    }

    /// How far client traffic may fill a peer's queue. While all queues together are over their limit, each gets only
    /// an equal share, so stalled peers leave memory for the others.
    fn usable_bytes(&self, node: NodeId) -> usize {
        let usable = self.queue_bytes_max.min(self.shared_bytes_max);
        let part = self.shared_bytes_max / self.links.len().max(1);
        let outgoing = self.links.get(&node).and_then(|link| link.outgoing.as_ref());
        let is_long = outgoing.is_some_and(|outgoing| outgoing.len() > part / 8);
        if is_long && self.queued_bytes() > self.shared_bytes_max / 4 * 3 {
            usable.min(part)
        } else {
            usable
        }
    }

    /// Replaces the set of peers. Connections to former peers end once their queues are empty.
    pub fn set_peers(&mut self, peers: impl Iterator<Item = NodeId>) {
        let mut former = std::mem::take(&mut self.links);
        self.links = peers.map(|id| (id, former.remove(&id).unwrap_or_default())).collect();
        let connections = former.into_values().filter_map(|link| link.outgoing);
        connections.for_each(|outgoing| outgoing.finish());
    }

    /// True if there is a connection to this peer.
    pub fn is_connected(&self, node: NodeId) -> bool {
        self.links.get(&node).is_some_and(|link| link.outgoing.is_some())
    }

    /// True if an injected fault drops this node's messages to that one.
    pub fn is_cut(&self, node: NodeId) -> bool {
        self.faults.cut.contains(&node)
    }

    /// Registers a new connection to a peer, and gives up the old one. Returns the new send queue, and whether there
    /// was an old connection; `None` if the node is no member, or this node is stopping.
    pub fn connect(&mut self, node: NodeId) -> Option<(Rc<Outgoing>, bool)> {
        let link = self.links.get_mut(&node)?;
        if self.is_ending {
            return None;
        }
        let outgoing = Rc::new(Outgoing::default());
        let replaced = link.outgoing.replace(Rc::clone(&outgoing));
        if let Some(old) = &replaced {
            old.give_up();
        }
        link.security = None;
        link.has_warned = false;
        link.stats.connections += 1;
        Some((outgoing, replaced.is_some()))
    }

    /// Notes what the handshake of a peer's new connection has shown.
    pub fn set_security(&mut self, node: NodeId, security: LinkSecurity) {
        if let Some(link) = self.links.get_mut(&node) {
            link.security = Some(security);
        }
    }

    /// How the connection to a peer is protected; `None` if there is none.
    pub fn security(&self, node: NodeId) -> Option<LinkSecurity> {
        if self.is_connected(node) {
            self.links.get(&node)?.security
        } else {
            None
        }
    }

    /// Registers the end of a connection. True if it was the current one, so that the peer is now unreachable.
    pub fn disconnect(&mut self, node: NodeId, outgoing: &Rc<Outgoing>) -> bool {
        let Some(link) = self.links.get_mut(&node) else {
            return false;
        };
        let is_current = link
            .outgoing
            .as_ref()
            .is_some_and(|current| Rc::ptr_eq(current, outgoing));
        if is_current {
            link.outgoing = None;
        }
        is_current
    }

    /// Gives up a peer's connection, if there is one, so that it is made anew.
    pub fn renew(&mut self, node: NodeId) {
        if let Some(outgoing) = self.links.get(&node).and_then(|link| link.outgoing.as_ref()) {
            outgoing.give_up();
        }
    }

    /// Stops receiving from all peers. Returns the connected ones, whose queued messages are still sent.
    pub fn stop_hearing(&mut self) -> Vec<NodeId> {
        self.is_ending = true;
        let connected = self.links.iter().filter(|link| link.1.outgoing.is_some());
        connected.map(|link| *link.0).collect()
    }

    /// Makes every connection end once its queue has been written and read.
    pub fn finish(&mut self) {
        let connections = self.links.values().filter_map(|link| link.outgoing.as_ref());
        connections.for_each(|outgoing| outgoing.finish());
    }

    /// True if there is a connection to anybody.
    pub fn is_any_connected(&self) -> bool {
        self.links.values().any(|link| link.outgoing.is_some())
    }

    /// Like [`Self::send`], but a message with secrets of the cluster goes only over TLS, to peers that take nothing
    /// else. For other peers it is dropped.
    #[must_use]
    pub fn send_guarded(&mut self, to: &[NodeId], envelope: &Envelope, cluster: &Cluster) -> SmallVec<NodeId, 3> {
        if !envelope.message.has_secrets(cluster) {
            return self.send(to, envelope);
        }
        let mut fit = Vec::new();
        for node in to {
            let Some(link) = self.links.get_mut(node) else { continue };
            if link.security.is_some_and(LinkSecurity::is_fit_for_secrets) {
                fit.push(*node);
            } else if link.outgoing.is_some() && !std::mem::replace(&mut link.has_warned, true) {
                tracing::warn!(
                    peer = cluster.member(*node).map(|member| &*member.name),
                    "the cluster's secrets are withheld from a peer that takes plain links, so it learns of no further \
                     decision; give it the `token_file`, remove `plain_peers` from its `allow`, and restart it"
                );
            }
        }
        self.send(&fit, envelope)
    }

    /// Queues a message for each of these nodes. Reports those whose queue is too long for it, or all if it can't be
    /// encoded. A large message is encoded later, and then such a failure is only logged.
    #[must_use]
    pub fn send(&mut self, to: &[NodeId], envelope: &Envelope) -> SmallVec<NodeId, 3> {
        let mut refused = SmallVec::new();
        self.scratch.clear();
        let unencoded_bytes = self.unencoded_bytes(to, &envelope.message);
        if unencoded_bytes.is_none()
            && let Err(error) = encode_frame(envelope, &mut self.scratch)
        {
            tracing::error!(%error, "a message could not be sent");
            return SmallVec::from(to);
        }
        let bytes = unencoded_bytes.unwrap_or(self.scratch.len());
        let urgency = envelope.message.urgency();
        for (at, node) in to.iter().enumerate() {
            if self.is_lost(*node) {
                continue;
            }
            let bytes_max = bytes_max(&envelope.message, bytes, self.usable_bytes(*node));
            let Some(link) = self.links.get_mut(node) else { continue };
            // A connection that was given up stays registered until its task has noticed.
            let Some(outgoing) = link.outgoing.as_ref().filter(|outgoing| !outgoing.is_given_up()) else {
                link.stats.unsent += 1;
                continue;
            };
            // An empty queue takes any message, or one above the bound could never be sent. But the queue of a busy
            // node is never empty, so one large message of a consistent bucket (a request, log entry or reply) is not
            // counted at all.
            let queued = outgoing.len() - outgoing.large_bytes();
            let is_large = matches!(envelope.message, Message::Consistent(_))
                && bytes > LARGE_FRAME_BYTES
                && outgoing.large_bytes() == 0;
            let added = if is_large { 0 } else { bytes };
            if outgoing.len() > 0 && bytes_max.is_some_and(|bytes_max| queued + added > bytes_max) {
                link.stats.refused += 1;
                refused.push(*node);
                continue;
            }
            if outgoing.is_idle_for(urgency) {
                self.gathered.push(Rc::clone(outgoing));
            }
            link.stats.messages += 1;
            link.stats.bytes += bytes as u64;
            let is_last = at + 1 == to.len();
            if unencoded_bytes.is_some() {
                outgoing.push_unencoded(envelope.clone(), bytes);
            } else if let Some((least, most)) = self.faults.delay_ms {
                let delay = Duration::from_millis(least + self.random.below(most.saturating_sub(least) + 1));
                outgoing.push_after(delay, self.scratch.clone(), urgency);
            } else if is_large {
                let frame = match is_last {
                    true => std::mem::take(&mut self.scratch),
                    false => self.scratch.clone(),
                };
                outgoing.push_large(frame, urgency);
            } else if is_last {
                outgoing.push_buffer(&mut self.scratch, urgency);
            } else {
                outgoing.push(&self.scratch, urgency);
            }
            if queued > 0 && !is_large && outgoing.len() - outgoing.large_bytes() > self.queue_bytes_max {
                tracing::warn!(
                    peer = node.0,
                    limit_bytes = self.queue_bytes_max,
                    "a peer takes its messages too slowly: its connection is made anew (limits.peer_queue_bytes_max)"
                );
                link.stats.overflows += 1;
                outgoing.give_up();
            }
        }
        if self.scratch.len() > SCRATCH_BYTES_MAX {
            self.scratch = BytesMut::new();
        }
        refused
    }

    /// The expected length of a large message, if all these nodes' queues can take it before it is encoded.
    fn unencoded_bytes(&self, to: &[NodeId], message: &Message) -> Option<usize> {
        let Message::Consistent(message) = message else {
            return None;
        };
        let mut queues = to.iter().filter_map(|node| self.links.get(node)?.outgoing.as_ref());
        let bytes = message.bytes_expected();
        (bytes > LARGE_FRAME_BYTES && self.faults.delay_ms.is_none() && queues.all(|queue| queue.large_bytes() == 0))
            .then_some(bytes)
    }

    /// Sends a frame that is no message of the core, at background urgency. False if there is no connection, or its
    /// queue is long.
    pub fn send_frame(&mut self, to: NodeId, frame: &[u8]) -> bool {
        let is_lost = self.is_lost(to);
        let bytes_max = self.usable_bytes(to) / 2;
        let outgoing = self.links.get(&to).and_then(|link| link.outgoing.as_ref());
        let Some(outgoing) = outgoing.filter(|outgoing| !is_lost && outgoing.len() <= bytes_max) else {
            return false;
        };
        outgoing.push(frame, Urgency::Background);
        outgoing.write_out();
        true
    }

    /// Flushes the queued messages.
    pub fn write_out(&mut self) {
        self.gathered.drain(..).for_each(|outgoing| outgoing.write_out());
    }

    /// True if [`Self::postpone`] would postpone a read of this peer.
    pub fn postpones_reads_of(&self, peer: NodeId) -> bool {
        let outgoing = self.links.get(&peer).and_then(|link| link.outgoing.as_ref());
        outgoing
            .is_some_and(|outgoing| !outgoing.postponed().is_empty() || is_crowded(outgoing, self.usable_bytes(peer)))
    }

    /// Postpones a peer's read while earlier replies are still queued, so that only the client that asks for more than
    /// the connection can carry waits. Returns what is to be handled now.
    pub fn postpone(&mut self, from: NodeId, envelope: Box<Envelope>, now: Time) -> Postponed {
        let op = match &envelope.message {
            Message::Read(Read { op, .. }) => op,
            Message::Compare(compare) if compare.wants_answers => &compare.op,
            _ => return Postponed::No(envelope),
        };
        if !self.postpones_reads_of(from) {
            return Postponed::No(envelope);
        }
        let Link { outgoing, stats, .. } = self.links.get_mut(&from).expect("its queue is long");
        let mut postponed = outgoing.as_ref().expect("its queue is long").postponed();
        // The reads of a refused batch or comparison come again one by one, and then wait their turn.
        if postponed.len() >= POSTPONED_MAX || !matches!(envelope.message, Message::Read(_)) {
            stats.refused += 1;
            return Postponed::Full(*op, envelope.message.attempt());
        }
        stats.postponed += 1;
        postponed.push_back((now, envelope));
        Postponed::Yes
    }

    /// The peer's next postponed read, once the queue has space for its reply or it has waited too long.
    pub fn next_postponed(&mut self, from: NodeId, now: Time) -> Option<Resumed> {
        let queue_bytes_max = self.usable_bytes(from);
        let link = self.links.get_mut(&from)?;
        let outgoing = link.outgoing.as_ref()?;
        let mut postponed = outgoing.postponed();
        let (since, oldest) = postponed.front()?;
        if since.ms_until(now) > POSTPONED_MS_MAX
            && let Message::Read(read) = &oldest.message
        {
            let late = Resumed::TooLate(read.op, read.attempt);
            postponed.pop_front();
            link.stats.refused += 1;
            return Some(late);
        }
        if is_crowded(outgoing, queue_bytes_max) {
            return None;
        }
        postponed.pop_front().map(|(_, envelope)| Resumed::Read(envelope))
    }

    /// True if messages from `node` are dropped, because this node is stopping or a fault is injected.
    pub fn is_deaf_to(&self, node: NodeId) -> bool {
        self.is_ending || (!self.faults.one_way && self.faults.cut.contains(&node))
    }

    /// Replaces the faults.
    pub fn set_faults(&mut self, faults: LinkFaults) {
        self.faults = faults;
    }

    /// The state of the link to every peer.
    pub fn stats(&self) -> impl Iterator<Item = LinkReport> {
        self.links.iter().map(|(&peer, link)| LinkReport {
            peer,
            is_up: link.outgoing.is_some(),
            stats: link.stats,
            queued_bytes: link.outgoing.as_ref().map_or(0, |outgoing| outgoing.len()),
        })
    }

    fn is_lost(&mut self, node: NodeId) -> bool {
        let LinkFaults { cut, drop, .. } = &self.faults;
        cut.contains(&node) || (*drop > 0.0 && self.random.below(1_000_000) < (drop * 1e6) as u64)
    }
}

/// What became of a read that may have to wait.
#[derive(Debug)]
pub enum Postponed {
    /// The message may be handled now.
    No(Box<Envelope>),
    /// The read is queued for later.
    Yes,
    /// Too many reads wait already, so this one is to be refused. It carries the read's operation and attempt.
    Full(OpId, u16),
}

/// A read that has waited.
#[derive(Debug, PartialEq)]
pub enum Resumed {
    /// The read may be answered now.
    Read(Box<Envelope>),
    /// The read has waited too long, and is to be refused. It carries the read's operation and attempt.
    TooLate(OpId, u16),
}

/// The longest that a queue may be with this message; `None` if it is small or sent one at a time, and always queued.
/// Long read replies leave space for short ones and for writes, and those leave space for the nodes' own control
/// messages, so no client can fill a queue.
fn bytes_max(message: &Message, bytes: usize, queue_bytes_max: usize) -> Option<usize> {
    match message {
        Message::ReadReply(_) | Message::CompareReply(_) if bytes > LONG_ANSWER_BYTES => Some(queue_bytes_max / 4),
        // A write without an operation id is a repair, for which nobody waits. If it is refused, anti-entropy makes up
        // for it.
        Message::Write(write) if write.op.is_none() => Some(queue_bytes_max / 4),
        // The items of a refused bundle are offered again one by one, each with its own limit.
        Message::Bundle(_) => (message.urgency() == Urgency::Client).then_some(queue_bytes_max / 4),
        Message::Read(_)
        | Message::Compare(_)
        | Message::CompareReply(_)
        | Message::ReadReply(_)
        | Message::Write(_)
        | Message::RelayWrite(_)
        | Message::RelayedWrite(..)
        | Message::Forward(_) => Some(queue_bytes_max / 4 * 3),
        Message::ForwardReply(_) if bytes > SHORT_OUTCOME_BYTES => Some(queue_bytes_max / 4 * 3),
        // A refused piece of a snapshot is asked for again.
        Message::PullReply(_) if bytes > LONG_ANSWER_BYTES => Some(queue_bytes_max / 2),
        // Refusing is safe: a call is sent again, and a peer notices a gap in the published messages.
        Message::Consistent(message) => (message.urgency() == Urgency::Client).then_some(queue_bytes_max / 4),
        // Refusing is safe: a peer that misses a change of subscriptions copies the whole registry.
        Message::Presence(_) => Some(queue_bytes_max / 4),
        Message::WriteReply(_)
        | Message::ForwardReply(_)
        | Message::Refused(_)
        | Message::Boot(_)
        | Message::BootReply(_)
        | Message::Pull(_)
        | Message::PullReply(_)
        | Message::Pulse
        | Message::Gossip(_)
        | Message::StepAside(_)
        | Message::Quotas(_)
        | Message::Closing(_)
        | Message::AntiEntropy(_)
        | Message::TombstoneGc(_)
        | Message::Raft(..)
        | Message::Cluster(_) => None,
    }
}

/// The peer's operation that waits for this reply, and must hear of it if the queue refuses the reply.
pub(crate) fn waiting_for(reply: &Message) -> Option<OpId> {
    match reply {
        Message::ReadReply(reply) => Some(reply.op),
        Message::CompareReply(reply) => Some(reply.op),
        Message::PullReply(reply) => Some(reply.op),
        _ => None,
    }
}

/// True if the queue is so long that further reads are postponed: at half of what long read replies may fill.
fn is_crowded(outgoing: &Outgoing, queue_bytes_max: usize) -> bool {
    outgoing.len() > queue_bytes_max / 8
}

/// The reply to a forwarded command whose outcome is too large for the queue: the command ran, but its result is lost.
pub(crate) fn without_answer(op: OpId) -> ForwardReply {
    let cause = Cause::Unavailable("the answer was too long for the queue between two nodes".into());
    let certainty = Certainty::Unknown;
    let outcome = Outcome::Failed(Failure { cause, certainty });
    ForwardReply { op, outcome }
}

#[cfg(test)]
mod tests;
