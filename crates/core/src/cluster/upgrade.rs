//! The upgrade hold, which keeps the previous release's features in force although all nodes run this release.
//!
//! A feature turns on when every member's record has it (`members.rs`). Nodes of the previous release apply the same
//! log, so a hold can't change that rule. Instead, each node of a held cluster omits the new feature from its record.
//!
//! The hold must outlast a time in which all nodes run the previous release. That release drops unknown commands and
//! rewrites its own records, but it keeps buckets. So the hold is stored as an empty bucket, the *marker*.

use crate::base::features;
use crate::base::id::{BucketId, NodeId};
use crate::base::limits::TTL_SECONDS_MAX;
use crate::base::mutants::{Mutant, active};
use crate::base::time::Wall;
use crate::cluster::{Answer, Cluster, Command, Member, Refusal};
use crate::model::bucket::Bucket;

/// The name of the bucket that records a hold. It names the release, so that no hold affects a later upgrade.
pub const UPGRADE_MARKER: &str = "upgrade-hold-0-6";
/// The marker of the upgrade to 0.5.0, which old clusters, backups and exports may contain.
const MARKER_OF_0_5: &str = "upgrade-hold-0-5";

/// The marker's `value_bytes_max` while the upgrade is held.
const HELD: u32 = 1;
/// The marker's `value_bytes_max` once an operator has ended the hold. Such a marker overrides the nodes' setting
/// `upgrade_hold`, and is dropped when the upgrade is final.
const ENDED: u32 = 2;
const MINUTE_MS: u64 = 60_000;
/// The feature that this release adds.
const NEW_FEATURE: u64 = features::ALL & !features::PREVIOUS;
/// The releases that have added features, the latest first.
const RELEASES: [(&str, u64); 4] = [
    ("0.6.0", features::ALL),
    ("0.5.0", features::OF_0_5),
    ("0.4.0", features::OF_0_4),
    ("0.3.0", features::OF_0_3),
];

/// How far the upgrade to this release has come.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Upgrade {
    /// The upgrade becomes final as soon as all members run this release.
    Pending,
    /// The previous release's features stay in force.
    Held {
        /// `None` without a marker: this node's setting holds the upgrade, or another bucket with the marker's name.
        since: Option<Wall>,
    },
    /// This release's features are in force, and older nodes are refused.
    Final,
}

/// The hold of the upgrade to a later release. This release only keeps it, so that the later one needs no marker.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct NextHold {
    /// The feature that stays off.
    pub feature: u64,
    pub since_ms: u64,
    /// An operator has ended the hold, which overrides the nodes' setting `upgrade_hold`.
    pub is_ended: bool,
}

/// The next command of an operator's order to hold or to finalize.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct UpgradeStep {
    pub command: Command,
    /// The order is done once this command is accepted. Otherwise the caller asks for the next step then.
    pub is_last: bool,
}

/// The marker of a hold that begins now. Its `ttl_seconds` is that date, in minutes since 1970.
#[must_use]
pub fn upgrade_marker(now: Wall) -> Bucket {
    Bucket {
        value_bytes_max: HELD,
        ttl_seconds: Some((now.0 / MINUTE_MS).clamp(1, TTL_SECONDS_MAX)),
        ..Bucket::consistent(BucketId(0), UPGRADE_MARKER)
    }
}

/// True if a bucket has the name and the `value_bytes_max` of a marker. The previous release puts the marker into its
/// backups and exports, and restoring it would set or end a hold.
#[must_use]
pub fn has_upgrade_marker_form(name: &str, value_bytes_max: u64) -> bool {
    matches!(name, UPGRADE_MARKER | MARKER_OF_0_5) && matches!(u32::try_from(value_bytes_max), Ok(HELD | ENDED))
}

impl Member {
    /// The member as a held cluster records it: with no features but the previous release's.
    #[must_use]
    pub fn held(mut self) -> Self {
        self.features &= features::PREVIOUS;
        self
    }
}

impl Cluster {
    /// The latest release whose features are all on.
    #[must_use]
    pub fn release_in_force(&self) -> &'static str {
        let found = RELEASES.iter().find(|(_, all)| self.features & all == *all);
        found.map_or("0.2.0", |(release, _)| release)
    }

    /// The state of the upgrade, for a node with this value of the setting `upgrade_hold`.
    #[must_use]
    pub fn upgrade(&self, upgrade_hold: bool) -> Upgrade {
        if self.has_feature(NEW_FEATURE) {
            return Upgrade::Final;
        }
        match self.marker() {
            Some(marker) if marker.value_bytes_max == HELD => Upgrade::Held {
                since: marker
                    .ttl_seconds
                    .map(|minutes| Wall(minutes.saturating_mul(MINUTE_MS))),
            },
            Some(_) if !active(Mutant::SettingOutlastsFinalize) => Upgrade::Pending,
            // An old node lets anybody change the marker, such as a script that sets a limit for all buckets. That must
            // not make the upgrade final.
            None if self.bucket_named(UPGRADE_MARKER).is_some() => Upgrade::Held { since: None },
            _ if upgrade_hold => Upgrade::Held { since: None },
            _ => Upgrade::Pending,
        }
    }

    /// The members whose records lack this release's feature.
    pub fn not_upgraded(&self) -> impl Iterator<Item = (NodeId, &Member)> {
        self.living().filter(|(_, member)| member.features & NEW_FEATURE == 0)
    }

    /// True for the bucket that records the hold. Lists of buckets and backups leave it out.
    #[must_use]
    pub fn is_upgrade_marker(&self, bucket: &Bucket) -> bool {
        if *bucket.name != *UPGRADE_MARKER {
            return false;
        }
        // An import by an old `torc` may bring a marker into a cluster whose upgrade is final. There it is an
        // ordinary bucket, which the operator must see to drop it.
        bucket.value_bytes_max == ENDED || (bucket.value_bytes_max == HELD && !self.has_feature(NEW_FEATURE))
    }

    /// The next step of `torc cluster upgrade hold`; `None` if the upgrade is final.
    #[must_use]
    pub fn to_hold_upgrade(&self, now: Wall) -> Option<UpgradeStep> {
        let command = match self.upgrade(false) {
            Upgrade::Final => return None,
            Upgrade::Pending => Some(self.to_store_marker(upgrade_marker(now))),
            Upgrade::Held { .. } if active(Mutant::HoldLeavesRecords) => None,
            Upgrade::Held { .. } => self.to_withdraw_feature(),
        };
        Some(self.upgrade_step(command))
    }

    /// The next step of `torc cluster upgrade finalize`. After the last one, each node of this release adds the new
    /// feature to its own record. No other node may do that for it, since it may have gone back.
    #[must_use]
    pub fn to_finalize_upgrade(&self, now: Wall) -> UpgradeStep {
        if self.has_feature(NEW_FEATURE) || self.marker().is_some_and(|marker| marker.value_bytes_max == ENDED) {
            return self.upgrade_step(None);
        }
        let ended = Bucket {
            value_bytes_max: ENDED,
            ..upgrade_marker(now)
        };
        self.upgrade_step(Some(self.to_store_marker(ended)))
    }

    /// True if the upgrade to the previous release has become final, so that its nodes may serve beside this one.
    #[must_use]
    pub fn allows_rolling_upgrade(&self) -> bool {
        self.has_feature(features::RELEASE_0_5)
    }

    /// Ends a hold that led back to the release before the previous one, which can't open this node's data any more.
    #[must_use]
    pub fn to_end_earlier_hold(&self) -> Option<Command> {
        let marker = self.bucket_named(MARKER_OF_0_5)?;
        let is_marker = match marker.value_bytes_max {
            HELD => !self.allows_rolling_upgrade(),
            other => other == ENDED,
        };
        is_marker.then_some(Command::Drop(marker.id))
    }

    /// Stores or removes the hold of a later release's upgrade.
    pub(super) fn set_next_hold(&mut self, hold: Option<NextHold>) -> Result<Answer, Refusal> {
        if !self.has_feature(features::RELEASE_0_6) {
            return Err(Refusal::TooOld);
        }
        self.next_hold = hold;
        Ok(Answer::Done)
    }

    /// What a node proposes unasked: the marker that its setting calls for, or the drop of an ended marker.
    pub(super) fn to_maintain_marker(&self, upgrade_hold: bool, now: Wall) -> Option<Command> {
        if self.has_feature(NEW_FEATURE) {
            return self.marker().map(|marker| Command::Drop(marker.id));
        }
        if !upgrade_hold || self.marker().is_some() || active(Mutant::HoldSettingUnrecorded) {
            return None;
        }
        // A cluster at its limit of buckets refuses the marker, and endless retries would fill the log.
        let command = self.to_store_marker(upgrade_marker(now));
        self.clone().apply(self.epoch + 1, command.clone()).ok()?;
        Some(command)
    }

    /// Takes the new feature out of all records, unless the upgrade is final. A node that sees no hold adds it again.
    pub(super) fn withdraw_new_feature(&mut self) {
        if !self.has_feature(NEW_FEATURE) {
            self.members
                .values_mut()
                .for_each(|member| member.features &= features::PREVIOUS);
        }
    }

    fn marker(&self) -> Option<&Bucket> {
        let named = self.bucket_named(UPGRADE_MARKER);
        named.filter(|bucket| self.is_upgrade_marker(bucket))
    }

    /// Creates or changes the marker. A new one shares another bucket's placement, so that no partition moves for it.
    fn to_store_marker(&self, marker: Bucket) -> Command {
        let Some(old) = self.marker() else {
            return self.to_create(marker, self.wanted_by_unused());
        };
        let changed = Bucket {
            value_bytes_max: marker.value_bytes_max,
            ttl_seconds: marker.ttl_seconds,
            ..old.clone()
        };
        let wanted = self.wanted_by(old.id).expect("every bucket has a placement");
        self.to_adjust(changed, wanted.clone())
    }

    /// Takes the new feature out of one record that has it from before the hold. If such records stayed, the removal
    /// of the other members would turn the feature on.
    fn to_withdraw_feature(&self) -> Option<Command> {
        let (id, member) = self.living().find(|(_, member)| member.features & NEW_FEATURE != 0)?;
        Some(Command::Describe {
            expected: self.epoch,
            id,
            member: member.clone().held(),
        })
    }

    /// With nothing left to change, the last step has the cluster group confirm that this node's state is current.
    fn upgrade_step(&self, command: Option<Command>) -> UpgradeStep {
        UpgradeStep {
            is_last: command.is_none(),
            command: command.unwrap_or_else(|| Command::confirming(self.epoch)),
        }
    }
}
