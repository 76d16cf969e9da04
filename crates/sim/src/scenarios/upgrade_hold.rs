//! Scenarios in which an operator holds the upgrade of three nodes. No feature of the new release may turn on between
//! an acknowledged hold and its end.

use torc_core::base::features::{ALL, PREVIOUS};
use torc_core::base::id::BucketId;
use torc_core::base::time::Wall;
use torc_core::cluster::{Cluster, Command, Member, UPGRADE_MARKER, UpgradeStep};
use torc_core::model::bucket::{Bucket, Conflict};
use torc_core::orders::{ChangeEvent, ChangeOrder};
use torc_core::protocol::effect::Input;

use crate::scenarios::fixture::{BUCKET, Fixture, id};
use crate::setup::releases::ReleasePlan;
use crate::workloads::orders::{Progress, Running};

const NODES: usize = 3;
/// How often a node repeats what it proposes about itself, in milliseconds.
const PROPOSE_EVERY_MS: u64 = 300;

/// What a host is started with.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Program {
    Old,
    New,
    /// The new release with the setting `upgrade_hold`.
    Holding,
}

struct Upgrading {
    fixture: Fixture,
    programs: [Program; NODES],
}

impl Upgrading {
    fn new(seed: u64) -> Self {
        let bucket = Bucket::available(BucketId(1), BUCKET, Conflict::Siblings);
        let releases = ReleasePlan::staying_at(PREVIOUS);
        Self {
            fixture: Fixture::with_setup(seed, NODES, bucket, |setup| setup.releases = releases),
            programs: [Program::Old; NODES],
        }
    }

    /// What a server would propose about itself at this host.
    fn own_proposal(&self, host: usize) -> Option<Command> {
        let cluster = self.fixture.world.cluster_at(host)?;
        let program = self.programs[host];
        let own = Member {
            features: if program == Program::Old { PREVIOUS } else { ALL },
            ..cluster.member(id(host))?.clone()
        };
        let now = self.fixture.wall_after_ms(0);
        cluster.own_proposal(id(host), &own, program == Program::Holding, now)
    }

    fn propose_at(&mut self, host: usize) {
        if let Some(command) = self.own_proposal(host) {
            self.fixture.world.step(host, Input::Propose(Box::new(command)));
        }
    }

    /// Returns the cluster's features once no node has more to propose.
    fn settle(&mut self) -> u64 {
        for _ in 0..100 {
            (0..NODES).for_each(|host| self.propose_at(host));
            self.fixture.pass_ms(PROPOSE_EVERY_MS);
            if (0..NODES).all(|host| self.own_proposal(host).is_none()) {
                return self.fixture.cluster().features();
            }
        }
        panic!("the nodes never stop proposing");
    }

    fn restart(&mut self, host: usize, program: Program) {
        self.fixture.kill(host);
        self.programs[host] = program;
        self.fixture.start(host);
    }

    /// Restarts these hosts one by one, and returns the cluster's features.
    fn roll(&mut self, hosts: std::ops::Range<usize>, program: Program) -> u64 {
        for host in hosts {
            self.restart(host, program);
            self.settle();
        }
        self.fixture.cluster().features()
    }

    /// Runs an order at the first host, and calls `meanwhile` every millisecond. False if the order is refused.
    fn order(&mut self, next: fn(&Cluster, Wall) -> Option<UpgradeStep>, mut meanwhile: impl FnMut(&mut Self)) -> bool {
        let mut change = Running::new(0, ChangeOrder::retried(), &self.fixture.world);
        let mut is_last = false;
        for _ in 0..60_000 {
            meanwhile(self);
            let now = self.fixture.wall_after_ms(0);
            let world = &mut self.fixture.world;
            match change.poll(world) {
                Progress::Waiting => {}
                Progress::Reported(ChangeEvent::Build) => {
                    let Some(step) = next(world.cluster_at(0).expect("it runs"), now) else {
                        return false;
                    };
                    is_last = step.is_last;
                    change.on_built(step.command, world);
                }
                Progress::Reported(ChangeEvent::Ended(Ok(_))) if is_last => return true,
                Progress::Reported(ChangeEvent::Ended(Ok(_))) => {
                    change = Running::new(0, ChangeOrder::retried(), world)
                }
                failed => panic!("the order has failed: {failed:?}"),
            }
            self.fixture.pass_ms(1);
        }
        panic!("the order never ends");
    }

    fn finalize(&mut self) {
        self.order(|cluster, now| Some(cluster.to_finalize_upgrade(now)), |_| {});
    }
}

/// The last node announces the new release a moment before or after the hold. Either the hold is refused, or it holds.
pub(crate) fn a_hold_races_with_the_last_restart(seed: u64) {
    for restart_at_ms in 0..4 {
        let mut upgrading = Upgrading::new(seed);
        upgrading.roll(0..2, Program::New);
        upgrading.restart(2, Program::New);
        let mut elapsed_ms = 0..;
        let is_held = upgrading.order(Cluster::to_hold_upgrade, |upgrading| {
            if elapsed_ms.next() == Some(restart_at_ms) {
                upgrading.propose_at(2);
            }
        });
        assert_eq!(upgrading.settle(), if is_held { PREVIOUS } else { ALL });
    }
}

/// The other nodes have announced the new release before the hold, and have not yet withdrawn that by themselves.
pub(crate) fn the_last_old_node_is_removed_right_after_a_hold(seed: u64) {
    let mut upgrading = Upgrading::new(seed);
    upgrading.roll(0..2, Program::New);
    upgrading.fixture.kill(2);
    assert!(upgrading.order(Cluster::to_hold_upgrade, |_| {}));
    upgrading.fixture.lose(2);
    assert_eq!(upgrading.settle(), PREVIOUS);
}

/// One node has had the setting once. The hold must last through an upgrade, a downgrade and another upgrade.
pub(crate) fn all_nodes_go_back_and_are_upgraded_again(seed: u64) {
    let mut upgrading = Upgrading::new(seed);
    upgrading.roll(0..1, Program::Holding);
    for program in [Program::New, Program::Old, Program::New] {
        assert_eq!(upgrading.roll(0..NODES, program), PREVIOUS);
    }
    upgrading.finalize();
    assert_eq!(upgrading.settle(), ALL);
    assert_eq!(upgrading.fixture.cluster().bucket_named(UPGRADE_MARKER), None);
}

/// The upgrade must wait for the node that has gone back, and then become final although all have the setting.
pub(crate) fn a_hold_ends_after_a_node_has_gone_back(seed: u64) {
    let mut upgrading = Upgrading::new(seed);
    upgrading.roll(0..NODES, Program::Holding);
    upgrading.restart(2, Program::Old);
    upgrading.finalize();
    assert_eq!(upgrading.settle(), PREVIOUS);
    assert_eq!(upgrading.roll(0..NODES, Program::Holding), ALL);
}
