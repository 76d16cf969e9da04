//! Items that earlier releases exported, kept so that code written against them still works. An item whose old path
//! is in another module has a hidden re-export there.

#![allow(deprecated, reason = "these items use one another")]

use std::sync::Arc;

use crate::access::Rights;
use crate::available::hinted_handoff::Hints;
use crate::available::tombstone_gc::{Copies, TombstoneGc};
use crate::base::id::{BucketId, NodeId, OpId};
use crate::base::mutants::Mutant;
use crate::base::time::Time;
use crate::cluster::group_view::GroupView;
use crate::cluster::handshake::{JoinGate, Rejection};
use crate::cluster::ring::Wanted;
use crate::cluster::scaling::{Action, Decision, Scaler};
use crate::cluster::{self, Cluster, Command, LivenessView, Planner, PlannerTask};
use crate::gossip::Gossip;
use crate::metadata::group::Group;
use crate::model::bucket::{Bucket, Catalog};
use crate::model::causality::{Record, codec};
use crate::model::hashes;
use crate::model::key::RecordKey;
use crate::node::Node;
use crate::protocol::effect::Input;
use crate::protocol::message;
use crate::recovery::rebuild::Rebuild;
use crate::site::Site;
use crate::site::background::Pace;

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
    /// How long a bucket's rebuild will take at the pace so far; `None` while nothing of it is done.
    #[doc(hidden)]
    #[deprecated = "use `backlog(Work::Transfers)`"]
    #[must_use]
    pub fn rebuild_eta_ms(&self, bucket: BucketId) -> Option<u64> {
        let elapsed_ms = self.rebuild.began_at(bucket)?.ms_until(self.site.now.time);
        let share = self.rebuild.progress(bucket);
        (share > 0.0).then(|| (elapsed_ms as f64 * (1.0 - share) / share) as u64)
    }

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

impl JoinGate<'_> {
    /// What to propose if the cluster knows this node by another address, machine or release.
    #[doc(hidden)]
    #[deprecated = "use `Cluster::own_proposal`"]
    #[must_use]
    pub fn description(&self) -> Option<Command> {
        self.cluster.to_describe(self.id, &self.own.member, false)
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

impl Mutant {
    #[doc(hidden)]
    #[deprecated = "use `UnpinnedEarly`"]
    #[allow(non_upper_case_globals, reason = "it stands for a variant")]
    pub const OverlayForgottenEarly: Self = Self::UnpinnedEarly;
}

impl Decision {
    /// Builds the variant. A pattern has to name `Check`, since Rust has no alias for a variant with fields.
    #[doc(hidden)]
    #[deprecated = "use `Check`"]
    #[allow(non_snake_case, reason = "it stands for a variant")]
    #[must_use]
    pub const fn Look(node: NodeId) -> Self {
        Self::Check(node)
    }
}

impl message::Message {
    #[doc(hidden)]
    #[deprecated = "use `awaited_ops`: of a batch, this gives only the first"]
    #[must_use]
    pub fn awaited_op(&self) -> Option<Option<OpId>> {
        self.awaited_ops().next()
    }
}

impl Pace {
    #[doc(hidden)]
    #[deprecated = "set `bytes_per_second` in `Pace::default()`"]
    #[must_use]
    pub const fn at(bytes_per_second: u64) -> Self {
        let mut pace = Self::UNLIMITED;
        pace.bytes_per_second = bytes_per_second;
        pace
    }
}

#[deprecated = "use `model::hashes::fingerprint` of `codec::record_hash`"]
#[must_use]
pub fn fingerprint(key: &RecordKey, record: &Record) -> u64 {
    hashes::fingerprint(codec::record_hash(key, record))
}

/// Whether clients use a node, directly or through its peers.
#[deprecated = "use `site::background::Controller`"]
#[derive(Debug, Default)]
pub struct Traffic {
    /// Reads and writes that peers have asked for so far.
    pub of_peers: u64,
    /// The result of the last check.
    pub has_clients: bool,
    seen: u64,
}

impl Traffic {
    /// A node has clients if it takes part in this many requests between two checks.
    const REQUESTS_MIN: u64 = 25;

    /// Checks for traffic, given the total of client requests to this node so far.
    pub fn look(&mut self, requests: u64) {
        let all = requests + self.of_peers;
        self.has_clients = all >= self.seen + Self::REQUESTS_MIN;
        self.seen = all;
    }
}
