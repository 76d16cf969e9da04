//! An operator's requests to secure the cluster and to change users. Each is an order that a host runs as a server
//! does, and copies of its commands come again much later.

use std::collections::BTreeMap;
use std::sync::Arc;

use torc_core::access::{Access, Authority, Change, Grant};
use torc_core::cluster::Command;
use torc_core::orders::{ChangeEvent, ChangeOrder, securing_command};
use torc_core::protocol::effect::Input;

use crate::access::checkers::securing;
use crate::access::secrets;
use crate::checkers::Violation;
use crate::rng::Rng;
use crate::workloads::orders::{Progress, Running};
use crate::world::World;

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

/// What the operator asks for.
#[derive(Debug)]
enum Request {
    Secure(Authority),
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
        let Some(cluster) = world.cluster_at(host).filter(|_| is_free) else {
            return Ok(());
        };
        self.drawn += 1;
        let (order, request) = match cluster.access() {
            None => (ChangeOrder::once(), Request::Secure(secrets::authority(self.drawn))),
            Some(access) => match self.draw_change(access) {
                Some(change) => (ChangeOrder::of_users(change.clone()), Request::Change(change)),
                None => return Ok(()),
            },
        };
        let order = Running::new(host, order, world);
        self.open.insert(host, Open { request, order });
        self.advance(host, world)
    }

    fn draw_change(&mut self, access: &Access) -> Option<Change> {
        let (rng, key) = (&mut self.rng, secrets::key(self.drawn));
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
                Progress::Reported(ChangeEvent::Ended(_)) | Progress::Died => None,
            };
            let Some(command) = command else {
                return Ok(());
            };
            if matches!(command, Command::Secure { .. }) {
                securing::check(host, world)?;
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

/// The command for a request, unless the host objects to it.
fn build(request: &Request, host: usize, world: &World) -> Option<Command> {
    let node = world.hosts[host].node.as_ref()?;
    match request {
        Request::Secure(authority) => {
            let link_to = |member| world.link_security(host, member);
            securing_command(node.ring().cluster(), None, link_to, authority.clone()).ok()
        }
        Request::Change(change) => node.group().cluster().changing(change.clone()).ok(),
    }
}
