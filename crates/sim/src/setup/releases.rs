//! Which release the members of a run have. All run the present code, and an earlier release is the set of feature
//! bits that it had. No run has any other set.

use torc_core::base::features;

use crate::rng::Rng;
use crate::setup::Setup;

const STREAM: u64 = 100;

/// The release of a run's members, or the releases between which they are upgraded.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ReleasePlan {
    /// The features with which the cluster is founded.
    pub first_features: u64,
    /// When the members begin to announce the present release, one after another, in microseconds.
    pub upgrade_at_us: Option<u64>,
}

impl ReleasePlan {
    pub(crate) const PRESENT: Self = Self::staying_at(features::ALL);

    #[must_use]
    pub(crate) const fn staying_at(first_features: u64) -> Self {
        Self {
            first_features,
            upgrade_at_us: None,
        }
    }

    pub(crate) const fn upgrading_from(first_features: u64, at_us: u64) -> Self {
        Self {
            first_features,
            upgrade_at_us: Some(at_us),
        }
    }

    /// The features that a node announces at this time.
    pub(crate) fn features_at(self, now_us: u64) -> u64 {
        match self.upgrade_at_us {
            Some(at_us) if at_us <= now_us => features::ALL,
            _ => self.first_features,
        }
    }
}

impl Setup {
    /// Of ten runs, seven have the present release, one has the previous release, and two have an upgrade.
    pub(super) fn draw_releases(&self) -> ReleasePlan {
        let mut rng = Rng::new(self.seed, STREAM);
        match rng.below(10) {
            0..7 => return ReleasePlan::PRESENT,
            7 => return ReleasePlan::staying_at(features::PREVIOUS),
            _ => {}
        }
        let at_us = rng.between(self.group.as_ref().map_or(0, |plan| plan.idle_us), self.hostile_us);
        ReleasePlan::upgrading_from(features::PREVIOUS, at_us)
    }
}
