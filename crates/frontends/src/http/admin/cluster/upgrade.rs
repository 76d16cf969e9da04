//! The state of an upgrade, as the API shows it.

use torc_core::cluster::{Cluster, Upgrade};

use crate::http::api::{UpgradeState, UpgradeView};
use crate::http::encoding::dates::rfc3339;

impl UpgradeView {
    /// The upgrade as a node sees it that has this value of the setting `upgrade_hold`.
    #[must_use]
    pub fn of(cluster: &Cluster, upgrade_hold: bool) -> Self {
        let mut view = Self {
            state: UpgradeState::Final,
            release_in_force: cluster.release_in_force().into(),
            held_since: None,
            waits_for: Vec::new(),
        };
        match cluster.upgrade(upgrade_hold) {
            Upgrade::Final => {}
            Upgrade::Held { since } => {
                view.state = UpgradeState::Held;
                view.held_since = since.map(rfc3339);
            }
            Upgrade::Pending => {
                view.state = UpgradeState::Pending;
                view.waits_for = Vec::from_iter(cluster.not_upgraded().map(|(_, member)| member.name.to_string()));
            }
        }
        view
    }
}
