//! The data centres that a bucket uses if it names none. A bucket whose present data centres hold all its copies stays
//! there when another one joins: copies behind a slow or broken link would fail the requests of the first. Only an
//! operator's order spreads it.
//!
//! Nothing is stored for this. A bucket's data centres are those of its replicas and of their goals, so one plan that
//! gives a new data centre a goal is enough for all later plans to use it.

use std::collections::BTreeSet;

use crate::base::mutants::{Mutant, active};
use crate::cluster::ring::Wanted;
use crate::cluster::{Cluster, Part, Placement};

impl Cluster {
    /// The data centres in which partitions with these replicas stay; `None` if they may use all. A new placement has
    /// no `parts`. It, and one whose n was raised, stay where the cluster's first buckets do, if there is room.
    pub(super) fn home_of(&self, parts: &[Part], wanted: &Wanted) -> Option<BTreeSet<&str>> {
        let Wanted::Copies(copies) = *wanted else {
            return None;
        };
        let mut home = self.data_centres_of(parts);
        if !has_all_copies(parts, copies) {
            let first = self.placements.get(&self.placement_of_unused()?)?;
            if !matches!(first.wanted, Wanted::Copies(copies) if has_all_copies(&first.parts, copies)) {
                return None;
            }
            home.extend(self.data_centres_of(&first.parts));
        }
        let mut sizes = self.holders();
        sizes.retain(|dc, _| home.contains(dc));
        (wanted.placed(&sizes) == copies && !active(Mutant::NewDataCentreTakesData)).then_some(home)
    }

    /// True if the buckets of a placement get replicas in a data centre without an operator's order.
    fn uses_data_centre(&self, placement: &Placement, dc: &str) -> bool {
        match &placement.wanted {
            Wanted::ByDc(by_dc) => by_dc.contains_key(dc),
            wanted => self
                .home_of(&placement.parts, wanted)
                .is_none_or(|home| home.contains(dc)),
        }
    }

    /// The data centres that get no replica until the operator chooses. There are none once every bucket names its own.
    #[must_use]
    pub fn unused_data_centres(&self) -> Vec<&str> {
        let placements = || self.placements.values();
        let mut unused = Vec::from_iter(self.holders().into_keys());
        if unused.len() == 1 || placements().all(|placement| matches!(placement.wanted, Wanted::ByDc(_))) {
            return Vec::new();
        }
        unused.retain(|dc| !placements().any(|placement| self.uses_data_centre(placement, dc)));
        unused
    }

    fn data_centres_of(&self, parts: &[Part]) -> BTreeSet<&str> {
        let nodes = BTreeSet::from_iter(
            parts
                .iter()
                .flat_map(|part| part.wanted().into_iter().chain(part.readers())),
        );
        let members = nodes.into_iter().filter_map(|node| self.member(node));
        members.map(|member| &*member.dc).collect()
    }
}

/// Removed members count until they are replaced, so that the loss of a node sends no copy to another data centre.
fn has_all_copies(parts: &[Part], copies: u8) -> bool {
    !parts.is_empty() && parts.iter().all(|part| part.replicas.len() >= usize::from(copies))
}
