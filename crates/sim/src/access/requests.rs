//! An operator's requests to secure the cluster and to change users. Each is a command that a host proposes to the
//! cluster's Raft group. The host repeats it as a server does, and copies of it come again much later.

use std::collections::BTreeMap;
use std::sync::Arc;

use torc_core::access::{Access, Change, Grant};
use torc_core::cluster::{Answer, Command, Refusal};
use torc_core::protocol::effect::Input;

use crate::access::checkers::securing;
use crate::access::secrets;
use crate::checkers::Violation;
use crate::rng::Rng;
use crate::world::World;

/// The number of this module's random stream, which keeps its draws independent of all others.
const STREAM: u64 = 92;
/// How long a host repeats a command, in microseconds.
const DECISION_US_MAX: u64 = 10_000_000;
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

/// A command for whose verdict a host waits.
#[derive(Debug)]
struct Open {
    boot: u32,
    command: Command,
    until_us: u64,
    is_repeated: bool,
}

#[derive(Debug)]
pub(super) struct Requests {
    /// How many secrets were drawn.
    pub drawn: u64,
    rng: Rng,
    /// The command that each host waits for.
    open: BTreeMap<usize, Open>,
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

    /// True once a host has agreed to secure the cluster.
    pub(super) fn has_begun(&self) -> bool {
        !self.proposed.is_empty()
    }

    /// Asks a host to secure the cluster, or to make a change if it is secured.
    pub(super) fn ask(&mut self, host: usize, world: &mut World) -> Result<(), Violation> {
        let is_free = world.is_awake(host) && !self.open.contains_key(&host);
        let Some(cluster) = world.cluster_at(host).filter(|_| is_free) else {
            return Ok(());
        };
        self.drawn += 1;
        let link_to = |node| world.link_security(host, node);
        let command = match cluster.access() {
            None => cluster.securing(link_to, secrets::authority(self.drawn)).ok(),
            Some(access) => self
                .draw_change(access)
                .and_then(|change| cluster.changing(change).ok()),
        };
        if matches!(command, Some(Command::Secure { .. })) {
            securing::check(host, world)?;
        }
        if let Some(command) = command {
            self.begin(host, command, world);
        }
        Ok(())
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

    fn begin(&mut self, host: usize, command: Command, world: &mut World) {
        world
            .trace
            .event(world.now_us, host, || format!("proposes {command:?}"));
        world.step(host, Input::Propose(Box::new(command.clone())));
        self.proposed.push(command.clone());
        let (boot, until_us) = (world.hosts[host].boot, world.now_us + DECISION_US_MAX);
        self.open.insert(
            host,
            Open {
                boot,
                command,
                until_us,
                is_repeated: false,
            },
        );
    }

    /// Each host proposes again the command that it waits for.
    pub(super) fn repeat(&mut self, world: &mut World) {
        self.open
            .retain(|host, open| world.hosts[*host].boot == open.boot && world.now_us < open.until_us);
        for (&host, open) in &mut self.open {
            if world.is_awake(host) {
                open.is_repeated = true;
                world.step(host, Input::Propose(Box::new(open.command.clone())));
            }
        }
    }

    /// A copy of any earlier command reaches a host of a secured cluster.
    pub(super) fn duplicate(&mut self, host: usize, world: &mut World) {
        if world.is_awake(host) && world.cluster_at(host).is_some_and(|cluster| cluster.is_secured()) {
            let command = self.proposed[self.rng.index(self.proposed.len())].clone();
            world.step(host, Input::Propose(Box::new(command)));
        }
    }

    /// A host has got the verdict on a command. A change that was refused as stale is proposed for the new revision,
    /// unless an earlier copy of it may have been applied.
    pub(super) fn on_decided(
        &mut self,
        host: usize,
        command: &Command,
        verdict: Result<Answer, Refusal>,
        world: &mut World,
    ) {
        let is_awaited = |open: &Open| open.boot == world.hosts[host].boot && open.command == *command;
        if !self.open.get(&host).is_some_and(is_awaited) {
            return;
        }
        let is_first = self.open.remove(&host).is_some_and(|open| !open.is_repeated);
        if let (Command::Access { change, .. }, Err(Refusal::Stale)) = (command, verdict)
            && is_first
            && let Some(cluster) = world.cluster_at(host)
            && cluster.access().is_some_and(|access| !access.shows(change))
            && let Ok(command) = cluster.changing(change.clone())
        {
            self.begin(host, command, world);
        }
    }
}
