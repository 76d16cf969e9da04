//! An operator's requests to secure the cluster and to change users. Each is an order that a host runs as a server
//! does, and copies of its commands come again much later. A node that is alone gives itself the order to secure.

use std::collections::BTreeMap;
use std::sync::Arc;

use torc_core::access::{Access, Authority, Change, Grant};
use torc_core::cluster::{Answer, Command, Refusal};
use torc_core::orders::{ChangeEvent, ChangeOrder, Failure, is_due_to_secure_alone, securing_command};
use torc_core::protocol::effect::Input;

use crate::access::checkers::securing;
use crate::access::secrets;
use crate::checkers::Violation;
use crate::coverage::Situation;
use crate::rng::Rng;
use crate::workloads::orders::{Progress, Running};
use crate::world::World;
use crate::world::handshakes::Transport;

/// The number of this module's random stream, which keeps its draws independent of all others.
const STREAM: u64 = 92;
/// There are few names, so that the name of a dropped user is soon given again.
const USERS: [&str; 3] = ["ana", "bo", "cy"];
const GRANTS: [&str; 12] = [
    "read:carts",
    "read:carts*",
    "read:shop-*",
    "read:*",
    "write:carts",
    "write:shop",
    "write:shop*",
    "admin:carts-old",
    "admin:shop-*",
    "channels:*",
    "monitor",
    "admin",
];

/// What an order is to do.
#[derive(Debug)]
enum Request {
    Secure(Authority),
    /// As `Secure`, but no operator has asked for it. The node was alone in the epoch `seen`.
    SecureAlone {
        authority: Authority,
        seen: u64,
    },
    Change(Change),
}

/// An order that a host is working on.
#[derive(Debug)]
struct Open {
    request: Request,
    order: Running<ChangeOrder>,
}

#[derive(Debug)]
pub(super) struct Requests {
    /// How many secrets were drawn.
    pub drawn: u64,
    rng: Rng,
    /// By host.
    open: BTreeMap<usize, Open>,
    /// All commands proposed so far, of which `duplicate` sends copies.
    proposed: Vec<Command>,
}

impl Requests {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            drawn: 0,
            rng: Rng::new(seed, STREAM),
            open: BTreeMap::new(),
            proposed: Vec::new(),
        }
    }

    /// True once a host has agreed to secure the cluster, and while one may still do so.
    pub(super) fn has_begun(&self) -> bool {
        !self.proposed.is_empty() || !self.open.is_empty()
    }

    /// Asks a host to secure the cluster, or to make a change if it is secured.
    pub(super) fn ask(&mut self, host: usize, world: &mut World) -> Result<(), Violation> {
        let is_free = world.is_awake(host) && !self.open.contains_key(&host);
        let Some(cluster) = world.cluster_at(host) else {
            return Ok(());
        };
        if !is_free {
            return Ok(());
        }
        self.drawn += 1;
        let (order, request) = match cluster.access() {
            // The operator leaves a lone node to itself, so the run fails unless that secures the cluster.
            None if cluster.living().count() == 1 => return Ok(()),
            None => (ChangeOrder::once(), Request::Secure(secrets::authority(self.drawn))),
            Some(access) => match self.draw_change(access) {
                Some(change) => (ChangeOrder::of_users(change.clone()), Request::Change(change)),
                None => return Ok(()),
            },
        };
        self.begin(host, order, request, world)
    }

    /// A host begins to secure its cluster if it is due to do so alone, as a server does. Call it periodically: that
    /// repeats an order that has failed.
    pub(super) fn secure_alone(&mut self, host: usize, world: &mut World) -> Result<(), Violation> {
        let this = &world.hosts[host];
        let is_tls_only = this.transport == Transport::TlsOnly;
        let Some(ring) = this.node.as_ref().map(|node| node.ring()) else {
            return Ok(());
        };
        if !is_due_to_secure_alone(ring, is_tls_only)
            || this.is_closed
            || this.is_paused
            || self.open.contains_key(&host)
        {
            return Ok(());
        }
        self.drawn += 1;
        let authority = secrets::authority(self.drawn);
        let seen = ring.cluster().epoch();
        let request = Request::SecureAlone { authority, seen };
        self.begin(host, ChangeOrder::once(), request, world)
    }

    fn begin(&mut self, host: usize, order: ChangeOrder, request: Request, world: &mut World) -> Result<(), Violation> {
        let order = Running::new(host, order, world);
        self.open.insert(host, Open { request, order });
        self.advance(host, world)
    }

    fn draw_change(&mut self, access: &Access) -> Option<Change> {
        let rng = &mut self.rng;
        let key = secrets::key(self.drawn);
        let name: Arc<str> = rng.pick(&USERS).into();
        let grant = |_| rng.pick(&GRANTS).parse().expect("a grant");
        let add: Vec<Grant> = (0..=self.drawn % 2).map(grant).collect();
        let Some(user) = access.users().get(&name) else {
            return Some(Change::CreateUser(name, add, key));
        };
        Some(match rng.below(10) {
            0 | 1 => Change::DropUser(name),
            2 | 3 => Change::AddKey(name, key),
            4 | 5 => Change::RevokeKey(name, user.keys.get(rng.index(user.keys.len()))?.id),
            6..=8 => {
                let goes = |grant: &&Grant| !add.contains(grant) && rng.percent(60);
                let remove = user.grants.iter().filter(goes).cloned().collect();
                Change::Grants {
                    user: name,
                    add,
                    remove,
                }
            }
            _ if access.authorities().len() > 1 => Change::FinishRotation,
            _ => Change::AddAuthority(secrets::authority(self.drawn)),
        })
    }

    /// Runs a host's order, if it has one, until that waits or ends.
    pub(super) fn advance(&mut self, host: usize, world: &mut World) -> Result<(), Violation> {
        let Some(mut open) = self.open.remove(&host) else {
            return Ok(());
        };
        loop {
            let command = match open.order.poll(world) {
                Progress::Waiting => break,
                Progress::Reported(ChangeEvent::Build) => build(&open.request, host, world),
                Progress::Reported(ChangeEvent::Ended(result)) => {
                    world.coverage.met.extend(situation_of(&open.request, result));
                    None
                }
                Progress::Died => None,
            };
            let Some(command) = command else {
                return Ok(());
            };
            match open.request {
                Request::Secure(_) => securing::check(host, world)?,
                Request::SecureAlone { .. } => securing::check_unasked(host, world)?,
                Request::Change(_) => {}
            }
            world
                .trace
                .event(world.now_us, host, || format!("proposes {command:?}"));
            self.proposed.push(command.clone());
            open.order.on_built(command, world);
        }
        self.open.insert(host, open);
        Ok(())
    }

    /// A copy of any earlier command reaches a host of a secured cluster.
    pub(super) fn duplicate(&mut self, host: usize, world: &mut World) {
        if world.is_awake(host) && world.cluster_at(host).is_some_and(|cluster| cluster.is_secured()) {
            let command = self.proposed[self.rng.index(self.proposed.len())].clone();
            world.step(host, Input::Propose(Box::new(command)));
        }
    }
}

/// What the end of an order adds to the coverage.
fn situation_of(request: &Request, result: Result<Answer, Failure>) -> Option<Situation> {
    match (request, result) {
        (Request::SecureAlone { .. }, Ok(_)) => Some(Situation::SecuredAlone),
        (Request::SecureAlone { .. }, Err(Failure::Refused(Refusal::Stale))) => Some(Situation::JoinOvertakesSecuring),
        _ => None,
    }
}

/// The command for a request, unless the host objects to it.
fn build(request: &Request, host: usize, world: &World) -> Option<Command> {
    let node = world.hosts[host].node.as_ref()?;
    let secure = |authority: &Authority, seen| {
        let link_to = |member| world.link_security(host, member);
        securing_command(node.ring().cluster(), seen, link_to, authority.clone()).ok()
    };
    match request {
        Request::Secure(authority) => secure(authority, None),
        Request::SecureAlone { authority, seen } => secure(authority, Some(*seen)),
        Request::Change(change) => node.group().cluster().changing(change.clone()).ok(),
    }
}
