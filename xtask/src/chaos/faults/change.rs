//! Changes of the ring, as an operator asks for them.

use anyhow::ensure;
use serde_json::json;

use crate::base::draw::Draw;
use crate::base::retry::retry_for;
use crate::chaos::nodes::cluster::{Cluster, REST_TIME_MAX};
use crate::chaos::nodes::node::{Node, Standing};

const MEMBERS_MIN: usize = 3;
/// The most members. One more node stays spare, to replace another.
const MEMBERS_MAX: usize = 7;

/// Kinds of change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Change {
    None,
    Join,
    Leave,
    Replace,
    ReplaceDead,
    Capacity,
    Copies,
}

/// A change that is under way.
pub struct Begun<'a> {
    pub words: String,
    /// A node that was removed while it was dead, and still has its directory.
    dead: Option<&'a Node>,
}

impl Change {
    /// The change itself, or another one if the cluster would get too large or too small.
    pub fn within_bounds(self, cluster: &Cluster) -> anyhow::Result<Self> {
        Ok(match self {
            // A replacement that is aborted is a join.
            Self::Join | Self::Replace if cluster.members().len() >= MEMBERS_MAX => Self::Leave,
            Self::Leave if dispensable(cluster)? == 0 => Self::Join,
            change => change,
        })
    }

    /// Asks a cluster that is at rest for this change.
    pub fn begin<'a>(self, cluster: &'a Cluster, draw: &mut Draw) -> anyhow::Result<Begun<'a>> {
        let mut members = cluster.members();
        let first = draw.below(members.len() as u64) as usize;
        members.rotate_left(first);
        let node = members[0];
        let count = draw.one_of(&[1, 1, 2]);
        let words = match self {
            Self::None => "the ring stays".to_owned(),
            Self::Join => {
                let capacities = vec![draw.one_of(&[1, 4]); count.min(MEMBERS_MAX - members.len())];
                format!(
                    "join of {}, capacity {}",
                    names(&cluster.add(&capacities)?),
                    capacities[0]
                )
            }
            Self::Leave => {
                members.truncate(count.min(dispensable(cluster)?));
                cluster.drain(&members)?;
                format!("leave of {}", names(&members))
            }
            Self::Replace => {
                node.set_standing(Standing::Leaving);
                cluster.change_request(&json!({"replace": {&node.name: null}}))?;
                format!("{} replaces {}", names(&cluster.add(&[1])?), node.name)
            }
            Self::ReplaceDead => {
                node.kill();
                cluster.note(format!("{} is killed for good", node.name));
                let new = names(&cluster.add(&[1])?);
                node.set_standing(Standing::Spare);
                cluster.change_request(&json!({"replace": {&node.name: new}}))?;
                format!("{new} replaces the dead {}", node.name)
            }
            Self::Capacity => {
                let is_small = cluster.view()?.row(node).is_some_and(|row| row.capacity == 1);
                let capacity = if is_small { 4 } else { 1 };
                cluster.change_request(&json!({"capacity": {&node.name: capacity}}))?;
                format!("{} gets capacity {capacity}", node.name)
            }
            Self::Copies => {
                let before = cluster.copies("default")?;
                let others: Vec<_> = (2..=members.len().min(5) as u64).filter(|n| *n != before).collect();
                let n = draw.one_of(&others);
                cluster.order("PUT", "/v1/buckets/default", Some(&json!({"n": n})))?;
                format!("from {before} copies to {n}")
            }
        };
        cluster.note(words.clone());
        let dead = (self == Self::ReplaceDead).then_some(node);
        Ok(Begun { words, dead })
    }
}

impl Begun<'_> {
    /// Waits until the ring is at rest. Then a node that was removed while dead returns: it must be refused, and say
    /// why.
    pub fn finish(&self, cluster: &Cluster) -> anyhow::Result<()> {
        cluster.await_rest()?;
        let Some(node) = self.dead else { return Ok(()) };
        node.start()?;
        node.await_end()?;
        let words = node.last_words();
        ensure!(
            words.contains("removed"),
            "{} does not say that it was removed: {words}",
            node.name
        );
        Ok(())
    }
}

/// Calls the change off, unless it is over. Nodes that were to leave and are not removed yet stay.
pub fn abort(cluster: &Cluster) -> anyhow::Result<()> {
    cluster.order("DELETE", "/v1/cluster/changes", None)?;
    let view = cluster.view()?;
    cluster.note(format!("abort: the cluster is {}", view.state));
    for node in cluster.members().into_iter().filter(|node| view.row(node).is_some()) {
        node.set_standing(Standing::Member);
    }
    Ok(())
}

/// Waits until all moves of an aborted change have ended or gone back, then asks for a balanced ring again.
pub fn resume(cluster: &Cluster) -> anyhow::Result<()> {
    retry_for(REST_TIME_MAX, || {
        let view = cluster.view()?;
        ensure!(view.moves() == 0, "partitions still move after an abort: {view:?}");
        Ok(())
    })?;
    cluster.note("apply".to_owned());
    cluster.change_request(&json!({}))
}

/// How many members may leave.
fn dispensable(cluster: &Cluster) -> anyhow::Result<usize> {
    Ok(cluster
        .members()
        .len()
        .saturating_sub(MEMBERS_MIN.max(cluster.copies("default")? as usize)))
}

fn names(nodes: &[&Node]) -> String {
    nodes
        .iter()
        .map(|node| node.name.as_str())
        .collect::<Vec<_>>()
        .join(" and ")
}
