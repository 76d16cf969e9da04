//! Membership: how this node joins a cluster, finds the others, and learns that it was removed.
//! `torc_core::cluster::handshake` decides; this module has the sockets, the timers and a few small files.
//!
//! Nodes exchange a *hello* in each handshake: a description of the sender, with its *standing* (cluster id, node id
//! and version of the ring) if it is a member. The *ring* is the cluster's current state. A connection that two members
//! keep is their *link*.

mod accept;
mod bootstrap;
mod connection;
mod dial;
mod first_start;
mod handshake;
mod join_check;
mod remembered;
mod startup;
mod transport;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use tokio::net::TcpListener;
use tokio::sync::Notify;
use tokio::task::spawn_local;
use torc_core::base::id::NodeId;
use torc_core::cluster::handshake::{Hello, JoinGate, Standing};
use torc_core::cluster::ring::Ring;
use torc_core::cluster::{Command, Member};
use torc_core::model::seal::Seals;
use torc_core::orders::RepeatedProposal;
use torc_host::config::peer_address;
use torc_host::data_dir::departure::Departure;

use crate::shell::admin::decisions::drive_by_ring;
use crate::shell::clients;
use crate::shell::state::Shell;
use crate::shell::system::random::seed;
pub use bootstrap::{enter, resume};
pub use first_start::check_first_start;
pub use join_check::JoinCheck;
pub use remembered::knows_others;

/// How often a node proposes its new address or release until the cluster shows it.
const DESCRIBE_EVERY_MS: u64 = 300;

/// What the tasks of this module share.
pub struct Membership {
    shell: Rc<Shell>,
    /// This node's hello, without a standing.
    own: Hello,
    /// The keys, derived from the configured `secret`, that sign the contexts and cursors given to clients. The
    /// handshake compares these, since a joining node can't know a secret that the cluster has drawn itself.
    seals: Seals,
    /// The addresses that members have announced, if the ring lists different ones. They are dialled too, since the
    /// Raft group that decides on the ring may need those members to record the change.
    moved: RefCell<BTreeMap<NodeId, String>>,
    /// What each peer said of itself when its last link was made.
    linked: RefCell<BTreeMap<NodeId, Hello>>,
    /// The last caller that has a newer ring and is not in this node's: the version of its ring, and its address.
    /// `dial::seek` calls it back to fetch that ring.
    ahead: Cell<Option<(u64, String)>>,
    /// Whether this node had handed over all its data, by the last ring that had it as a member.
    has_handed_over: Cell<bool>,
    departure: Cell<Option<Departure>>,
    departed: Notify,
    /// Notified when a link has ended.
    unlinked: Notify,
}

impl Membership {
    /// Starts the tasks that answer other nodes and maintain the links.
    pub fn start(shell: &Rc<Shell>, listener: Option<TcpListener>) -> Rc<Self> {
        let config = &shell.shared.config;
        let membership = Rc::new(Self {
            shell: Rc::clone(shell),
            own: config.hello(seed()),
            seals: config.seals(),
            moved: RefCell::default(),
            linked: RefCell::default(),
            ahead: Cell::default(),
            has_handed_over: Cell::new(false),
            departure: Cell::default(),
            departed: Notify::new(),
            unlinked: Notify::new(),
        });
        spawn_local(Rc::clone(&membership).follow_ring());
        spawn_local(Rc::clone(&membership).describe());
        if let Some(listener) = listener {
            spawn_local(accept::accept(Rc::clone(&membership), listener));
        }
        spawn_local(dial::seek(Rc::clone(&membership)));
        spawn_local(remembered::keep(Rc::clone(shell)));
        membership
    }

    /// Waits until this node is no member any more.
    pub async fn ended(&self) {
        self.departed.notified().await;
    }

    /// How this node ceased to be a member, if it has.
    pub fn departure(&self) -> Option<Departure> {
        self.departure.get()
    }

    /// Begins to call each new member, and notices this node's own removal.
    async fn follow_ring(self: Rc<Self>) {
        let shared = &self.shell.shared;
        let mut rings = shared.rings();
        let mut known = BTreeSet::new();
        loop {
            let ring = shared.ring();
            if ring.member(shared.id).is_none() {
                return self.depart();
            }
            self.has_handed_over.set(self.join_gate(&ring).has_handed_over());
            self.end_unsafe_links(&ring);
            let members: BTreeSet<NodeId> = ring.members().iter().map(|member| member.id).collect();
            for &peer in members.difference(&known).filter(|id| **id != shared.id) {
                spawn_local(dial::keep_link(Rc::clone(&self), peer));
            }
            if !known.is_empty() && members.len() != known.len() {
                match clients::connections_max(&shared.config, members.len(), Some(shared.clients.max())) {
                    Ok(max) => shared.clients.set_max(max),
                    Err(error) => tracing::error!("{error}"),
                }
            }
            known = members;
            if rings.changed().await.is_err() {
                return;
            }
        }
    }

    /// Ends the links that may not carry a secured cluster's secrets. A node may have gone back to plain links just as
    /// its cluster was secured.
    fn end_unsafe_links(&self, ring: &Ring) {
        let gate = self.join_gate(ring);
        let linked = self.linked.borrow();
        for (peer, _) in linked
            .iter()
            .filter(|(_, its)| !gate.may_share_with(its) || !gate.may_share_with(&self.own))
        {
            self.shell.engine.borrow_mut().links.renew(*peer);
        }
    }

    /// Keeps this node's address, machine and release up to date in the cluster state.
    async fn describe(self: Rc<Self>) {
        let mut rings = self.shell.shared.rings();
        loop {
            let order = RepeatedProposal::new(DESCRIBE_EVERY_MS, || self.own_proposal());
            drive_by_ring(&self.shell, order).await;
            if rings.changed().await.is_err() {
                return;
            }
        }
    }

    fn own_proposal(&self) -> Option<Command> {
        let shared = &self.shell.shared;
        let now = shared.agreed_wall(shared.clock.now());
        let ring = shared.ring();
        let cluster = ring.cluster();
        cluster.own_proposal(shared.id, &self.own.member, shared.config.upgrade_hold, now)
    }

    fn depart(&self) {
        let departure = if self.has_handed_over.get() {
            Departure::Left
        } else {
            Departure::Removed
        };
        self.departure.set(Some(departure));
        self.departed.notify_one();
    }

    /// The core's rules for judging other nodes' hellos and replies, applied to this ring.
    fn join_gate<'a>(&'a self, ring: &'a Ring) -> JoinGate<'a> {
        JoinGate {
            id: self.shell.shared.id,
            own: &self.own,
            cluster: ring.cluster(),
            seals: &self.seals,
        }
    }

    fn policy(&self) -> transport::TransportPolicy {
        transport::TransportPolicy {
            trust: self.shell.shared.security.peer_trust(),
            takes_plain: self.join_gate(&self.shell.shared.ring()).takes_plain_links(),
        }
    }

    fn hello(&self, to: Option<NodeId>) -> Hello {
        let ring = self.shell.shared.ring();
        let standing = Some(Standing {
            cluster: ring.cluster().id(),
            node: self.shell.shared.id,
            ring: ring.cluster().epoch(),
        });
        Hello {
            standing,
            to,
            ..self.own.clone()
        }
    }

    /// Notes where a peer says that it is. Gives its id, or `None` if it is no peer.
    fn meet(&self, hello: &Hello) -> Option<NodeId> {
        let ring = self.shell.shared.ring();
        let peer = self.join_gate(&ring).peer(hello)?;
        let mut moved = self.moved.borrow_mut();
        if ring.cluster().member(peer)?.address == hello.member.address {
            moved.remove(&peer);
        } else {
            moved.insert(peer, peer_address(&hello.member)?);
        }
        Some(peer)
    }

    fn is_linked(&self, peer: NodeId) -> bool {
        self.shell.engine.borrow().links.is_connected(peer)
    }

    /// The reason to refuse a caller, if another process is already connected under its name. Two processes must not
    /// act as one member.
    fn second_process(&self, caller: &Hello) -> Option<String> {
        let peer = self.shell.shared.ring().cluster().named(&caller.member.name)?;
        let linked = self.linked.borrow();
        let first = linked
            .get(&peer)
            .filter(|first| first.process != caller.process && self.is_linked(peer))?;
        let Member { name, address, .. } = &first.member;
        Some(format!(
            "another process is connected as '{name}', from {address}; stop one of the two"
        ))
    }

    /// Uses a connection as the link to a peer, until it ends.
    async fn link(&self, peer: NodeId, hello: &Hello, call: handshake::Call) {
        let name = &*hello.member.name;
        if !self.seals.takes(hello.seals) {
            tracing::warn!(
                peer = name,
                "a peer has another secret: contexts that it gives out are refused here; set `secret` to the same at \
                 every node"
            );
        }
        let security = call.security(hello);
        // The cluster may have been secured during the handshake, and `end_unsafe_links` has then missed this link.
        if self.shell.shared.ring().cluster().is_secured() && !security.is_fit_for_secrets() {
            return;
        }
        self.linked.borrow_mut().insert(peer, hello.clone());
        let end = tokio::select! {
            biased;
            end = connection::run(&self.shell, peer, security, call.stream, call.buffer) => end,
            never = self.renew_when_due(peer, call.proof) => never,
        };
        self.unlinked.notify_waiters();
        tracing::info!(
            peer = name,
            reason = format!("{end:#}"),
            "the connection to a peer ended"
        );
    }
}
