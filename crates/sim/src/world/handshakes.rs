//! Links that begin with the real handshake, for runs about access control. The core's [`JoinGate`] decides whom a node
//! admits; this file does what the server does around it: it picks TLS or plain text, dials, and closes links that must
//! not stay. A handshake takes no time. Every frame that leaves a node is kept for the checkers.

use std::collections::BTreeMap;

use bytes::{Bytes, BytesMut};
use torc_core::base::id::NodeId;
use torc_core::cluster::handshake::{
    Bootstrap, Hello, JoinDecision, JoinGate, Lesson, Next, Origin, PROTOCOL, Reply, Standing,
};
use torc_core::cluster::ring::Ring;
use torc_core::cluster::{LinkSecurity, Member};
use torc_core::model::seal::Seals;
use torc_core::protocol::effect::Input;
use torc_core::protocol::message::Envelope;
use torc_core::protocol::wire::{encode_frame, encode_reply_frame};

use crate::world::World;
use crate::world::events::Event;
use crate::world::sending::Parcel;

/// A node's settings for its links, in the order in which an operator goes through them.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Transport {
    /// The node lacks the token, the secret by which nodes trust one another, and has only plain links.
    Plain,
    /// It has the token, but the setting `plain_peers` still allows plain links.
    PlainPeers,
    TlsOnly,
}

/// The process at the far end of a connection.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Remote {
    pub host: usize,
    boot: u32,
    /// `None` if it asks to join.
    pub id: Option<NodeId>,
    pub transport: Transport,
    /// The connection is encrypted.
    pub is_tls: bool,
}

/// A frame that has left a node, whether it arrives or not.
#[derive(Debug)]
pub(crate) struct Sent {
    /// The host, and its boot.
    pub from: (usize, u32),
    pub to: Remote,
    pub frame: Bytes,
}

impl Remote {
    fn security(self) -> LinkSecurity {
        LinkSecurity {
            is_tls: self.is_tls,
            is_tls_only: self.transport == Transport::TlsOnly,
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Handshakes {
    /// For the driver to look at after each event.
    pub sent: Vec<Sent>,
    /// Hosts that have begun a new disk since the driver looked.
    pub admitted: Vec<usize>,
    /// The far end of each link, by the link's generation (its serial number) and the host at its near end.
    remotes: BTreeMap<(u32, usize), Remote>,
}

fn name_of(host: usize) -> String {
    format!("n{}", host + 1)
}

/// How a host describes itself.
pub(super) fn member(host: usize, features: u64) -> Member {
    let name = name_of(host);
    Member {
        address: format!("{name}:7000").into(),
        features,
        ..Member::named(&name)
    }
}

impl World {
    /// The id of a host's running node. The cluster may have removed it, and know the host by a later one.
    pub(crate) fn running_id(&self, host: usize) -> Option<NodeId> {
        Some(self.hosts[host].node.as_ref()?.id())
    }

    /// True if a host's node runs, and is not paused.
    pub(crate) fn is_awake(&self, host: usize) -> bool {
        self.hosts[host].node.is_some() && !self.hosts[host].is_paused
    }

    /// What a host knows of its link to a member, or of itself.
    pub(crate) fn link_security(&self, host: usize, node: NodeId) -> Option<LinkSecurity> {
        if self.running_id(host) == Some(node) {
            let has_token = self.hosts[host].transport != Transport::Plain;
            return Some(self.remote(host, has_token).security());
        }
        self.link_to(host, node).map(Remote::security)
    }

    /// A host calls the members to which it has no link. With `seeks`, if a link is missing, it also asks all other
    /// hosts for a newer state of the cluster.
    pub(crate) fn call_missing(&mut self, host: usize, seeks: bool) {
        let Some(node) = &self.hosts[host].node else { return };
        let ids = node.ring().members().iter().map(|member| member.id);
        let missing = ids.filter(|id| *id != node.id() && self.link_to(host, *id).is_none());
        let missing: Vec<usize> = missing.map(|id| self.index_of(id)).collect();
        for &peer in &missing {
            self.call_member(host, peer);
        }
        if seeks && !missing.is_empty() {
            (0..self.hosts.len()).for_each(|other| self.call(host, other, None));
        }
    }

    /// A host calls another one, if its ring has a member there.
    pub(super) fn call_member(&mut self, caller: usize, called: usize) {
        let node = self.hosts[caller].node.as_ref();
        if let Some(id) = node.and_then(|node| node.ring().cluster().named(&name_of(called))) {
            self.call(caller, called, Some(id));
        }
    }

    /// One handshake. A caller without a node asks to join.
    pub(super) fn call(&mut self, caller: usize, called: usize, to: Option<NodeId>) {
        let Some(is_tls) = self.negotiate(caller, called) else {
            return;
        };
        let hello = self.hello(caller, to);
        let answerer = self.hello(called, None);
        let Some(Ok(decision)) = self.at_gate(called, |gate| gate.judge(&hello, Origin::Network)) else {
            return;
        };
        let reply = match decision {
            JoinDecision::Note | JoinDecision::Ahead => return,
            JoinDecision::Propose(command) => return self.step(called, Input::Propose(command)),
            JoinDecision::Link(_) => Reply::Linked(answerer),
            JoinDecision::Dismiss => Reply::Removed(answerer),
            JoinDecision::Tell | JoinDecision::Admit => {
                let node = self.hosts[called].node.as_ref().expect("it has judged");
                let snapshot = node.snapshot();
                let remote = self.remote(caller, is_tls);
                if !snapshot.cluster.may_be_told(remote.id, remote.security()) {
                    return;
                }
                Reply::Snapshot(answerer, Box::new(snapshot))
            }
        };
        let mut frame = BytesMut::new();
        encode_reply_frame(&reply, &mut frame).expect("a reply can be encoded");
        self.note_sent(called, self.remote(caller, is_tls), frame.freeze());
        let is_wanted = |gate: JoinGate<'_>, its: &Hello| gate.peer(its) == to && gate.may_share_with(its);
        match reply {
            reply if hello.standing.is_none() => self.enter(caller, hello, reply),
            Reply::Linked(its) if self.at_gate(caller, |gate| is_wanted(gate, &its)) == Some(true) => {
                self.link(caller, called, is_tls);
            }
            reply => self.learn(caller, reply),
        }
    }

    /// Whether a call is encrypted; `None` if no hello gets through.
    fn negotiate(&self, caller: usize, called: usize) -> Option<bool> {
        let is_reached = self.is_awake(called) && !self.network.is_severed(caller, called);
        if caller == called || self.hosts[caller].is_paused || !is_reached {
            return None;
        }
        let has_token = |host: usize| self.hosts[host].transport != Transport::Plain;
        let takes_plain = |host: usize| {
            let of_member = self.at_gate(host, |gate| gate.takes_plain_links());
            of_member.unwrap_or(self.hosts[host].transport != Transport::TlsOnly)
        };
        let is_tls = has_token(caller) && has_token(called);
        (is_tls || (takes_plain(caller) && takes_plain(called))).then_some(is_tls)
    }

    fn hello(&self, host: usize, to: Option<NodeId>) -> Hello {
        let this = &self.hosts[host];
        Hello {
            cluster: "torc".into(),
            member: member(host, self.setup.releases.features_at(self.now_us)),
            version: PROTOCOL,
            seals: Seals::public().fingerprint(),
            is_tls_only: this.transport == Transport::TlsOnly,
            process: ((host as u64) << 32) | u64::from(this.boot),
            standing: this.node.as_ref().map(|node| Standing {
                cluster: node.ring().cluster().id(),
                node: node.id(),
                ring: node.ring().cluster().epoch(),
            }),
            to,
        }
    }

    /// Asks the join gate of a running host.
    fn at_gate<T>(&self, host: usize, ask: impl FnOnce(JoinGate<'_>) -> T) -> Option<T> {
        let node = self.hosts[host].node.as_ref()?;
        Some(ask(JoinGate {
            id: node.id(),
            own: &self.hello(host, None),
            cluster: node.ring().cluster(),
            seals: &Seals::public(),
        }))
    }

    /// A host with an empty disk begins its log, if the reply admits it.
    fn enter(&mut self, host: usize, hello: Hello, reply: Reply) {
        if let Next::Join(id, snapshot) = Bootstrap::new(hello).on_round(&[(String::new(), Ok(reply))]) {
            self.hosts[host].disk.begin_log(snapshot.log_of(id, self.rng.draw()));
            self.handshakes().admitted.push(host);
        }
    }

    fn learn(&mut self, host: usize, reply: Reply) {
        let lesson = self.at_gate(host, |gate| match &reply {
            Reply::Snapshot(teller, snapshot) => gate.learn(teller, snapshot),
            Reply::Removed(teller) if gate.believes(teller) => Lesson::Removed,
            _ => Lesson::Nothing,
        });
        match (lesson, reply) {
            (Some(Lesson::Removed), _) => self.schedule(self.now_us, Event::Dismissed(host)),
            (Some(Lesson::News), Reply::Snapshot(_, snapshot)) => self.step(host, Input::Snapshot(snapshot)),
            _ => {}
        }
    }

    fn link(&mut self, a: usize, b: usize, is_tls: bool) {
        // The world announces a link under the peer host's newest node id, so a process with an older id gets no link.
        if [a, b]
            .iter()
            .any(|&host| self.running_id(host) != Some(self.hosts[host].id))
        {
            return;
        }
        self.open_link(a, b);
        for (host, peer) in [(a, b), (b, a)] {
            let end = (self.generation, host);
            let remote = self.remote(peer, is_tls);
            self.handshakes().remotes.insert(end, remote);
        }
    }

    fn remote(&self, host: usize, is_tls: bool) -> Remote {
        Remote {
            host,
            boot: self.hosts[host].boot,
            id: self.running_id(host),
            transport: self.hosts[host].transport,
            is_tls,
        }
    }

    /// The process that a host believes to be linked at another host.
    fn linked(&self, host: usize, peer: usize) -> Option<Remote> {
        let end = self.network.end(host, peer);
        let remote = self.handshakes.as_ref()?.remotes.get(&(end.generation, host));
        if end.is_up { remote.copied() } else { None }
    }

    fn link_to(&self, host: usize, node: NodeId) -> Option<Remote> {
        let remote = self.linked(host, *self.index_of.get(&node)?);
        remote.filter(|remote| remote.id == Some(node))
    }

    /// A host with a new ring closes its links to removed nodes, and those that are not fit for secrets.
    pub(super) fn review_links(&mut self, host: usize, ring: &Ring) {
        for peer in 0..self.hosts.len() {
            let Some(remote) = self.linked(host, peer) else {
                continue;
            };
            let its = Hello {
                is_tls_only: remote.transport == Transport::TlsOnly,
                ..self.hello(peer, None)
            };
            let is_fit = self.at_gate(host, |gate| gate.may_share_with(&its) && gate.may_share_with(gate.own));
            let is_member = remote.id.is_some_and(|id| ring.member(id).is_some());
            if !is_member || is_fit == Some(false) {
                self.disconnect(host, peer);
                let end = (self.network.end(host, peer).generation, host);
                self.handshakes().remotes.remove(&end);
            }
        }
    }

    /// A message reaches only the process that has made the link: a later one may have other settings.
    pub(super) fn send_on_links(&mut self, from: usize, to: &[NodeId], envelope: &Envelope) {
        let mut frame = BytesMut::new();
        encode_frame(envelope, &mut frame).expect("what a node sends can be encoded");
        let frame = frame.freeze();
        let sender = self.running_id(from).expect("it sends");
        let has_secrets = envelope.message.has_secrets(self.cluster_at(from).expect("it sends"));
        let may_carry = |remote: &Remote| !has_secrets || remote.security().is_fit_for_secrets();
        for &node in to {
            let Some(remote) = self.link_to(from, node).filter(may_carry) else {
                continue;
            };
            self.note_sent(from, remote, frame.clone());
            for delay_us in self.network.arrivals(from, remote.host) {
                let event = Event::DeliverOnLink(remote.host, remote.boot, sender, Parcel::Frame(frame.clone()));
                self.schedule(self.now_us + delay_us, event);
            }
        }
    }

    fn note_sent(&mut self, host: usize, to: Remote, frame: Bytes) {
        let from = (host, self.hosts[host].boot);
        self.handshakes().sent.push(Sent { from, to, frame });
    }

    pub(crate) fn handshakes(&mut self) -> &mut Handshakes {
        self.handshakes.as_mut().expect("the run is about access")
    }
}
