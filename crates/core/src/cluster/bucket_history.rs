//! Bucket name history: which names a cluster's buckets have ever had, as far as one node has seen. A bucket that a
//! configuration lists is created only under a name that is proven new, so one that was dropped stays dropped.
//!
//! The cluster keeps no trace of a dropped bucket but its id, and gives ids in order. A node that has seen a name for
//! every id knows all names. One that has missed an id can't tell, and leaves the creation of configured buckets to the
//! other nodes. The command that creates a bucket is refused once anything else was decided, so neither a late node nor
//! a repeated proposal can create one a second time.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::id::BucketId;
use crate::cluster::Cluster;

/// Bounds what a node keeps when buckets come and go for years.
const NAMES_MAX: usize = 10_000;

/// The names that one node has seen. Resuming from an older copy is safe: it only knows less.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct BucketHistory {
    /// This node has seen the name of every bucket up to this id.
    pub complete_to: u32,
    /// The names of the buckets that were seen.
    pub names: BTreeSet<String>,
}

/// What has become of a bucket's name.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum NameUse {
    /// No bucket ever had it.
    Never,
    /// A bucket has it.
    Current,
    /// A bucket had it.
    Dropped,
    /// A bucket that this node never saw may have had it.
    Unknown,
}

impl BucketHistory {
    /// A history that begins with the current buckets, as if none had been dropped.
    #[must_use]
    pub fn from_now(cluster: &Cluster) -> Self {
        Self {
            complete_to: cluster.last_bucket,
            names: cluster.buckets().map(|(bucket, _)| bucket.name.to_string()).collect(),
        }
    }

    /// The history of a node that has just founded or joined this cluster.
    #[must_use]
    pub fn of_joiner(cluster: &Cluster) -> Self {
        // A new cluster has dropped no bucket yet, so gaps in its ids are only ids that the founding skipped.
        if cluster.epoch == 1 {
            return Self::from_now(cluster);
        }
        let mut history = Self::default();
        history.on_cluster(cluster);
        history
    }

    /// Records a bucket's id and name. Returns true if the history has changed.
    pub fn on_bucket(&mut self, id: BucketId, name: &str) -> bool {
        let is_new = !self.names.contains(name);
        if is_new {
            if self.names.len() >= NAMES_MAX {
                return false;
            }
            self.names.insert(name.to_owned());
        }
        let is_next = self.complete_to.checked_add(1) == Some(id.0);
        self.complete_to += u32::from(is_next);
        is_new || is_next
    }

    /// Records all current buckets. Returns true if the history has changed.
    pub fn on_cluster(&mut self, cluster: &Cluster) -> bool {
        let mut names = BTreeMap::new();
        for (bucket, _) in cluster.buckets() {
            names.insert(bucket.id, &bucket.name);
        }
        // The groups of split buckets take their ids from the same counter.
        for (id, group) in &cluster.slot_groups {
            if let Some(name) = names.get(&group.bucket).copied() {
                names.insert(BucketId(id.0 as u32), name);
            }
        }
        let mut has_news = false;
        for (id, name) in names {
            has_news |= self.on_bucket(id, name);
        }
        has_news
    }

    /// What has become of a name. A bucket that the configuration lists may be created only with [`NameUse::Never`],
    /// and only by a command that is made from this same cluster state.
    #[must_use]
    pub fn use_of(&self, name: &str, cluster: &Cluster) -> NameUse {
        if cluster.bucket_named(name).is_some() {
            NameUse::Current
        } else if self.names.contains(name) {
            NameUse::Dropped
        } else if self.complete_to < cluster.last_bucket {
            NameUse::Unknown
        } else {
            NameUse::Never
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::random::Random;
    use crate::cluster::ring::Wanted;
    use crate::cluster::{Answer, Command, Member};
    use crate::model::bucket::{Bucket, Conflict};

    fn founded() -> Cluster {
        let mut buckets = Bucket::initial();
        buckets.push(Bucket::available(BucketId(16), "b0", Conflict::Lww));
        Cluster::found(1, 1, vec![Member::named("n1")], buckets)
    }

    fn to_create(cluster: &Cluster, name: &str) -> Command {
        cluster.to_create(Bucket::available(BucketId(0), name, Conflict::Lww), Wanted::Copies(3))
    }

    #[test]
    fn a_node_that_saw_a_drop_creates_other_buckets_and_a_joiner_none() {
        let mut cluster = founded();
        let founder = BucketHistory::of_joiner(&cluster);
        assert_eq!(founder.use_of("b0", &cluster), NameUse::Current);
        cluster.apply(2, Command::Drop(BucketId(16))).expect("it is there");
        assert_eq!(founder.use_of("b0", &cluster), NameUse::Dropped);
        assert_eq!(founder.use_of("b1", &cluster), NameUse::Never);
        let joiner = BucketHistory::of_joiner(&cluster);
        assert_eq!(joiner.use_of("b0", &cluster), NameUse::Unknown);
    }

    /// Nodes seldom read the cluster state, lose their disks or get old ones back, and their proposals come late and
    /// twice.
    #[test]
    fn no_name_is_created_twice_whatever_nodes_miss() {
        let mut creations = 0;
        for seed in 0..300 {
            let mut random = Random::new(seed);
            let mut cluster = founded();
            let first = (BucketHistory::of_joiner(&cluster), cluster.clone());
            let mut nodes = vec![first.clone(); 3];
            let mut proposals = Vec::new();
            let mut created = BTreeSet::from(["b0".into()]);
            for index in 2..150 {
                let (history, known) = &mut nodes[random.below(3) as usize];
                let name = format!("b{}", random.below(6));
                match random.below(20) {
                    0 => {
                        *history = BucketHistory::of_joiner(&cluster);
                        *known = cluster.clone();
                    }
                    1 => *history = first.0.clone(),
                    2..6 => {
                        *known = cluster.clone();
                        history.on_cluster(known);
                    }
                    6..10 => {
                        if let Some(bucket) = cluster.catalog().named(&name) {
                            cluster.apply(index, Command::Drop(bucket.id)).expect("it is there");
                        }
                    }
                    10..15 if history.use_of(&name, known) == NameUse::Never => {
                        proposals.push((to_create(known, &name), name));
                    }
                    _ if proposals.is_empty() => {}
                    _ => {
                        let (command, name) = proposals[random.below(proposals.len() as u64) as usize].clone();
                        if let Ok(Answer::Bucket(_)) = cluster.apply(index, command) {
                            assert!(created.insert(name), "seed {seed}, entry {index}");
                            creations += 1;
                        }
                    }
                }
            }
        }
        assert!(creations > 300, "only {creations} buckets were created");
    }
}
