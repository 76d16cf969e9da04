//! Names that release 0.3.0 had, kept so that code written against it still compiles. An old name in a module that
//! still exists is a hidden re-export in that module, since no layer may import this one.

use std::sync::Arc;

use crate::access::Rights;
use crate::available::hinted_handoff::Hints;
use crate::available::tombstone_gc::{Copies, TombstoneGc};
use crate::base::time::Time;
use crate::cluster::group_view::GroupView;
use crate::cluster::handshake::Rejection;
use crate::cluster::ring::Wanted;
use crate::cluster::scaling::{Action, Scaler};
use crate::cluster::{self, Cluster, Command, LivenessView, Planner, PlannerTask};
use crate::gossip::Gossip;
use crate::metadata::group::Group;
use crate::model::bucket::{Bucket, Catalog};
use crate::node::Node;
use crate::protocol::effect::Input;
use crate::protocol::message;
use crate::recovery::rebuild::Rebuild;
use crate::site::Site;

#[doc(hidden)]
#[deprecated = "use `client_registry`"]
pub mod presence {}

impl Group {
    #[doc(hidden)]
    #[deprecated = "use `advance`"]
    pub fn go_on(&mut self, site: &mut Site) {
        self.advance(site);
    }
}

impl Hints {
    #[doc(hidden)]
    #[deprecated = "use `advance`"]
    pub fn go_on(&mut self, site: &mut Site) {
        self.advance(site);
    }
}

impl Rebuild {
    #[doc(hidden)]
    #[deprecated = "use `advance`"]
    pub fn go_on(&mut self, merging: usize, site: &mut Site) {
        self.advance(merging, site);
    }
}

impl TombstoneGc {
    #[doc(hidden)]
    #[deprecated = "use `advance`"]
    pub fn go_on(&mut self, copies: &mut impl Copies, site: &mut Site) {
        self.advance(copies, site);
    }
}

impl Gossip {
    #[doc(hidden)]
    #[deprecated = "use `timeout_factor`"]
    #[must_use]
    pub fn patience(&self) -> f64 {
        self.timeout_factor()
    }
}

impl Wanted {
    #[doc(hidden)]
    #[deprecated = "use `is_valid`"]
    #[must_use]
    pub fn is_sound(&self) -> bool {
        self.is_valid()
    }
}

impl Site {
    #[doc(hidden)]
    #[deprecated = "use `is_clock_healthy`"]
    #[must_use]
    pub fn is_clock_sound(&self) -> bool {
        self.is_clock_healthy()
    }
}

impl Node {
    #[doc(hidden)]
    #[deprecated = "use `liveness_view`"]
    #[must_use]
    pub fn survey(&self) -> LivenessView {
        self.liveness_view()
    }

    #[doc(hidden)]
    #[deprecated = "use `is_clock_healthy`"]
    #[must_use]
    pub fn is_clock_sound(&self) -> bool {
        self.is_clock_healthy()
    }

    #[doc(hidden)]
    #[deprecated = "use `timeout_factor`"]
    #[must_use]
    pub fn patience(&self) -> f64 {
        self.timeout_factor()
    }
}

impl GroupView {
    #[doc(hidden)]
    #[deprecated = "use `is_healthy_here`"]
    #[must_use]
    pub fn is_sound_here(&self) -> bool {
        self.is_healthy_here()
    }
}

impl Planner {
    #[doc(hidden)]
    #[deprecated = "use `check`"]
    pub fn look(&mut self, now: Time, cluster: &Arc<Cluster>, liveness: &LivenessView) -> Option<PlannerTask> {
        self.check(now, cluster, liveness)
    }
}

impl Scaler {
    #[doc(hidden)]
    #[deprecated = "use `check`"]
    pub fn look(&mut self, now: Time, is_leading: bool, cluster: &Cluster, liveness: &LivenessView) -> Option<Action> {
        self.check(now, is_leading, cluster, liveness)
    }
}

impl Rights {
    #[doc(hidden)]
    #[deprecated = "use `Unauthenticated`"]
    #[allow(non_upper_case_globals, reason = "it stands for a variant")]
    pub const Stranger: Self = Self::Unauthenticated;
}

impl message::Refusal {
    #[doc(hidden)]
    #[deprecated = "use `NotIntroduced`"]
    #[allow(non_upper_case_globals, reason = "it stands for a variant")]
    pub const Stranger: Self = Self::NotIntroduced;
}

impl cluster::Refusal {
    #[doc(hidden)]
    #[deprecated = "use `Invalid`"]
    #[allow(non_upper_case_globals, reason = "it stands for a variant")]
    pub const Unsound: Self = Self::Invalid;
}

impl Rejection {
    #[doc(hidden)]
    #[deprecated = "use `Invalid`"]
    #[allow(non_upper_case_globals, reason = "it stands for a variant")]
    pub const Unsound: Self = Self::Invalid;
}

impl Input {
    #[doc(hidden)]
    #[deprecated = "use `CheckClients`"]
    #[allow(non_upper_case_globals, reason = "it stands for a variant")]
    pub const LookAtClients: Self = Self::CheckClients;

    #[doc(hidden)]
    #[deprecated = "use `PollGroups`"]
    #[allow(non_upper_case_globals, reason = "it stands for a variant")]
    pub const LookAtGroups: Self = Self::PollGroups;
}

impl Catalog {
    #[doc(hidden)]
    #[deprecated = "use `tables_bucket`"]
    #[must_use]
    pub fn pool(&self) -> Option<&Arc<Bucket>> {
        self.tables_bucket()
    }
}

impl Cluster {
    #[doc(hidden)]
    #[deprecated = "use `to_split_tables_bucket`"]
    #[must_use]
    pub fn to_split_pool(&self) -> Option<Command> {
        self.to_split_tables_bucket()
    }
}
