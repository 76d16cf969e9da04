//! A rolling upgrade: one member after another tells the cluster that it has the present release, as a server does
//! after its start. The upgrade itself restarts no node, so runs without faults can have one too.

use torc_core::base::features;
use torc_core::cluster::{Command, Member};
use torc_core::protocol::effect::Input;

use crate::world::World;
use crate::world::events::Event;
use crate::world::membership::Standing;

/// The time between the announcements of two hosts, in microseconds.
const GAP_US: u64 = 300_000;

impl World {
    /// Lets a host announce the present release if it must, and schedules the next host. The rounds never end, because
    /// a restored disk or a rescue can undo an announcement.
    pub(super) fn announce_release(&mut self, host: usize) {
        self.schedule(
            self.now_us + GAP_US,
            Event::AnnounceRelease((host + 1) % self.hosts.len()),
        );
        if self.is_awake(host)
            && let Some(command) = self.announcement_of(host)
        {
            self.step(host, Input::Propose(Box::new(command)));
        }
    }

    fn announcement_of(&self, host: usize) -> Option<Command> {
        let id = self.running_id(host)?;
        let cluster = self.cluster_at(host)?;
        let own = Member {
            features: features::ALL,
            ..cluster.member(id)?.clone()
        };
        let now = self.hosts[host].clock.now(self.now_us);
        cluster.own_proposal(id, &own, false, now.wall)
    }

    /// True if the run's upgrade has begun, and some running node does not have all features turned on yet.
    ///
    /// This asks the nodes. The world's ring keeps the highest epoch ever seen, but a lone node whose old disk is
    /// restored continues from a lower epoch.
    pub(crate) fn is_upgrading(&self) -> bool {
        let features = self.setup.releases.features_at(self.now_us);
        let mut clusters = self.standing(Standing::Wanted).filter_map(|host| self.cluster_at(host));
        clusters.any(|cluster| cluster.features() & features != features)
    }
}
