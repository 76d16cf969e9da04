//! `torc dev --dcs N`: the data centres `dc1`, `dc2`, … of a development cluster. The nodes take turns, so a node's
//! number says where it stands, also that of one that is added later.

use anyhow::ensure;
use torc_core::base::limits::REPLICAS_MAX;

/// More could not each hold a replica of a key.
pub(crate) const COUNT_MAX: u16 = REPLICAS_MAX as u16;
/// Where a node stands whose configuration names no data centre.
pub(crate) const FIRST: &str = "dc1";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct DataCentres {
    pub count: u16,
}

impl DataCentres {
    /// Those of a new cluster.
    ///
    /// # Errors
    /// One of them would have no node.
    pub(crate) fn new(count: u16, nodes: u16) -> anyhow::Result<Self> {
        ensure!(
            count <= nodes,
            "--dcs is {count} and --nodes is {nodes}: each data centre needs a node; raise --nodes or leave it out"
        );
        Ok(Self { count })
    }

    /// Those of an existing cluster, whose nodes stand in these. Other names than ours were given by hand.
    pub(crate) fn held(names: impl Iterator<Item = String>) -> Self {
        let numbers = names.filter_map(|name| name.strip_prefix("dc")?.parse().ok());
        let highest = numbers.filter(|number| (1..=COUNT_MAX).contains(number)).max();
        Self {
            count: highest.unwrap_or(1),
        }
    }

    /// The setting `dc` of the node with this number; `None` if there is only one data centre.
    pub(crate) fn of_node(self, number: u16) -> Option<String> {
        (self.count > 1).then(|| format!("dc{}", (number - 1) % self.count + 1))
    }
}
