//! What the operator does to machines in runs about access control: it restarts them with other TLS settings, removes
//! them, wipes them and starts them again. The cluster group (the Raft group that decides on members and users) always
//! keeps its majority, since re-founding it after a loss may undo any decision.

use torc_core::base::id::CLUSTER_GROUP;
use torc_core::raft::{HardState, MemberId};

use crate::rng::Rng;
use crate::workloads::live_removal::{LiveRemoval, RemovalProgress};
use crate::world::World;
use crate::world::handshakes::Transport;
use crate::world::lifecycle::Death;
use crate::world::membership::Standing;

/// The number of this module's random stream, which keeps its draws independent of all others.
const STREAM: u64 = 93;
const VOTERS_MIN: usize = 3;
/// The host of the first member.
const FOUNDER: usize = 0;

#[derive(Debug)]
pub(super) struct Machines {
    rng: Rng,
    removal: Option<LiveRemoval>,
}

impl Machines {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            rng: Rng::new(seed, STREAM),
            removal: None,
        }
    }

    /// Moves a host one step towards TLS alone. Mostly that is the host which is furthest behind, and otherwise `any`.
    pub(super) fn advance(&mut self, any: usize, world: &mut World) {
        let last = (0..world.hosts.len()).min_by_key(|host| (world.hosts[*host].transport, *host != any));
        let host = match last {
            Some(last) if self.rng.percent(80) => last,
            _ => any,
        };
        let is_removed = world
            .running_id(host)
            .is_some_and(|id| world.ring.cluster().was_removed(id));
        match world.hosts[host].transport {
            // A removed host that has a token keeps its settings: it must learn of its removal unaided.
            Transport::PlainPeers if is_removed => {}
            Transport::Plain => self.restart(host, Transport::PlainPeers, world),
            Transport::PlainPeers => self.restart(host, Transport::TlsOnly, world),
            Transport::TlsOnly => {}
        }
    }

    /// Restarts a host with settings that take plain links again, or with its own if those are laxer.
    pub(super) fn go_back(&mut self, host: usize, world: &mut World) {
        let transport = self
            .rng
            .pick(&[Transport::Plain, Transport::PlainPeers, Transport::PlainPeers]);
        self.restart(host, transport.min(world.hosts[host].transport), world);
    }

    fn restart(&mut self, host: usize, transport: Transport, world: &mut World) {
        world
            .trace
            .event(world.now_us, host, || format!("gets the settings {transport:?}"));
        world.kill(host, Death::Process, self.rng.log_between(5_000, 1_000_000));
        world.hosts[host].transport = transport;
    }

    /// Begins to remove a host's node, which must learn of that unaided.
    pub(super) fn remove(&mut self, host: usize, world: &mut World) {
        let is_member = world.running_id(host).is_some_and(|id| world.ring.member(id).is_some());
        if is_member && world.ring.members().len() > VOTERS_MIN && self.can_lose_one(world) {
            self.removal = Some(LiveRemoval::begin(host, world));
        }
    }

    pub(super) fn wipe(&mut self, host: usize, world: &mut World) {
        if self.can_lose_one(world) {
            world.kill(host, Death::Wipe, self.rng.log_between(5_000, 3_000_000));
        }
    }

    /// Advances the pending removal, and orders it at one more host. A host that has learned of its removal may be
    /// started again, with an empty disk. Spare hosts start once the founder takes only TLS, so that their joins race
    /// with its securing.
    pub(super) fn tend(&mut self, world: &mut World) {
        let host = self.rng.index(world.hosts.len());
        if let Some(removal) = &mut self.removal {
            removal.order_at(host, world);
            match removal.advance(world) {
                RemovalProgress::Removed => self.removal = None,
                // The host is down while its removal is decided, and comes back with its disk.
                RemovalProgress::Reconnected if self.rng.percent(50) => {
                    world.kill(removal.host, Death::Process, self.rng.between(500_000, 15_000_000));
                }
                RemovalProgress::Reconnected | RemovalProgress::Waiting => {}
            }
        }
        let is_founder_ready = world.is_awake(FOUNDER) && world.hosts[FOUNDER].transport == Transport::TlsOnly;
        match world.hosts[host].standing {
            Standing::Gone if self.rng.percent(50) => world.add(host),
            Standing::Spare if is_founder_ready => world.add(host),
            Standing::Gone | Standing::Spare | Standing::Wanted | Standing::GivenUp => {}
        }
    }

    pub(super) fn is_removing(&self) -> bool {
        self.removal.is_some()
    }

    /// True if all members run and agree on the voters, and the group can lose one of those.
    fn can_lose_one(&self, world: &World) -> bool {
        let mut views = world.ring.members().iter().map(|member| {
            let node = world.hosts[world.index_of(member.id)].node.as_ref()?;
            let voters = node.snapshot().start.voters;
            let is_settled = node.group().voters().eq(voters.iter().map(|voter| voter.node));
            let is_current = node.id() == member.id && node.ring().epoch() == world.ring.epoch();
            (is_settled && is_current).then_some(voters)
        });
        let voters = views.next().flatten().unwrap_or_default();
        let is_there = |voter: &MemberId| world.ring.member(voter.node).is_some() && has_its_log(*voter, world);
        let is_healthy = voters.len() >= VOTERS_MIN && voters.iter().all(is_there) && !self.is_removing();
        is_healthy && views.all(|other| other.as_ref() == Some(&voters))
    }
}

/// True if a voter's disk still has the log of this member id, its identity in the Raft group. A wiped node takes a new
/// member id, and another one when the first peer shows that it has forgotten something.
fn has_its_log(voter: MemberId, world: &World) -> bool {
    let disk = &world.hosts[world.index_of(voter.node)].disk;
    let head = disk
        .durable()
        .logs
        .get(&CLUSTER_GROUP)
        .and_then(|log| HardState::from_bytes(&log.head));
    head.is_some_and(|head| head.member_id == voter)
}
