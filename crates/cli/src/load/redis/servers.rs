//! The servers that `torc load --from` copies: one, or all primaries of a Redis Cluster.
//!
//! A key's writes are in order only within one primary's stream. So the copy is right only while no slot changes its
//! owner, and it fails when one does.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use super::RedisArgs;
use super::source::{Replica, Source};
use super::topology::Topology;
use crate::failure::Failure;

const UNREACHABLE_PRIMARY: &str = "all primaries of a cluster are copied, at the addresses that it announces; to reach \
                                   them in another way, run one load with --one-shard for each";

pub(crate) struct Servers {
    pub all: Vec<Source>,
    /// Set for a cluster.
    topology: Option<Topology>,
    /// The place of the first of `all` among the topology's primaries. The others follow it.
    first: usize,
    /// Says which slots are left, if only one shard is copied although `--one-shard` was not given.
    pub note: Option<String>,
}

/// The failure for a cluster whose slots are changing their owner.
pub(crate) fn slots_move(name: &str) -> Failure {
    let why = format!(
        "{name} shows that slots of its cluster migrate, or have a new primary; a copy needs a cluster that is neither \
         resharded nor failing over"
    );
    Failure::local("source", why)
}

fn slots_left(name: &str, topology: &Topology, copied: usize) -> String {
    format!(
        "only {name} is copied, because the addresses that its cluster announces can't be reached; the slots {} are \
         left: run a load for each other primary",
        topology.slots_outside(copied)
    )
}

impl Servers {
    pub(crate) fn open(args: &RedisArgs) -> Result<Self, Failure> {
        let mut seed = Source::open(args)?;
        let topology = if seed.is_cluster()? {
            Some(seed.topology()?)
        } else {
            None
        };
        let mut note = None;
        let (all, first) = match &topology {
            None => (vec![seed], 0),
            Some(topology) if topology.primaries.is_empty() => {
                let why = format!("{} belongs to a cluster in which no node has slots", seed.name);
                return Err(Failure::local("source", why));
            }
            Some(topology) if args.one_shard => {
                let no_slots = || Failure::local("source", format!("{} has no slots of its cluster", seed.name));
                let own = topology.own_shard().ok_or_else(no_slots)?;
                (vec![seed], own)
            }
            Some(topology) => {
                let all: Result<_, _> = topology.primaries.iter().map(|primary| seed.beside(primary)).collect();
                match (all, topology.own_shard()) {
                    (Ok(all), _) => (all, 0),
                    // Not even the named server is at its announced address, so the failure is no sign of an outage.
                    (Err(_), Some(own)) if seed.is_tunnelled(topology) => {
                        note = (topology.primaries.len() > 1).then(|| slots_left(&seed.name, topology, own));
                        (vec![seed], own)
                    }
                    (Err(failure), _) => return Err(failure.with_advice(UNREACHABLE_PRIMARY)),
                }
            }
        };
        let mut servers = Self {
            all,
            topology,
            first,
            note,
        };
        servers.check_slots()?;
        Ok(servers)
    }

    pub(crate) fn name(&self) -> String {
        match &self.all[..] {
            [only] => only.name.clone(),
            all => format!("the {} primaries of the cluster", all.len()),
        }
    }

    /// The slots of a primary; `None` for a server that is no cluster.
    pub(crate) fn slots(&self, index: usize) -> Option<&[RangeInclusive<u16>]> {
        Some(&self.topology.as_ref()?.primaries[self.first + index].slots)
    }

    /// The id of each primary of a cluster, and whether it is copied.
    pub(crate) fn primaries(&self) -> impl Iterator<Item = (&str, bool)> {
        let copied = self.first..self.first + self.all.len();
        let primaries = self.topology.iter().flat_map(|topology| &topology.primaries);
        (primaries.enumerate()).map(move |(at, primary)| (primary.id.as_str(), copied.contains(&at)))
    }

    /// True for a cluster with several primaries, also if only one of them is copied.
    pub(crate) fn is_sharded(&self) -> bool {
        (self.topology.as_ref()).is_some_and(|topology| topology.primaries.len() > 1)
    }

    /// True if the cluster has primaries that are not copied.
    pub(crate) fn is_partial(&self) -> bool {
        self.is_sharded() && self.all.len() == 1
    }

    /// Fails unless every primary still gives each slot to its first owner. All are asked, because one that is cut off
    /// does not know that it was replaced.
    pub(crate) fn check_slots(&mut self) -> Result<(), Failure> {
        let Some(first) = &self.topology else { return Ok(()) };
        for source in &mut self.all {
            let now = source.topology()?;
            if now.is_migrating || !now.agrees_with(first) {
                return Err(slots_move(&source.name));
            }
        }
        Ok(())
    }

    /// The number of keys in each database.
    pub(crate) fn key_counts(&mut self) -> Result<BTreeMap<u64, u64>, Failure> {
        let mut sums = BTreeMap::<u64, u64>::new();
        for source in &mut self.all {
            for (database, count) in source.key_counts()? {
                let sum = sums.entry(database).or_default();
                *sum = sum.saturating_add(count);
            }
        }
        Ok(sums)
    }

    /// Asks all servers for a snapshot at once, since each may take minutes before it sends one.
    pub(crate) fn replicate(&self) -> Result<Vec<Replica>, Failure> {
        let count = self.all.len();
        std::thread::scope(|scope| {
            let threads = self.all.iter().map(|source| {
                let origin = source.origin();
                scope.spawn(move || origin.replicate(count))
            });
            let threads = Vec::from_iter(threads).into_iter();
            threads
                .map(|thread| thread.join().expect("a handshake does not panic"))
                .collect()
        })
    }
}
