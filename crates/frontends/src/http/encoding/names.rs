//! Display names of nodes, actors and dots: `<node name>-<actor, hex>:<counter>`. A *dot* identifies one write by its
//! author, the *actor*, and a counter. An actor is a node with two numbers: its *actor epoch*, new after a crash, and a
//! *key epoch*, new when the node writes a key of which it holds nothing. The first is written in 16 hex digits and the
//! second follows it, so two actors never share a name.

use std::fmt::Write as _;

use torc_core::access::TABLE_PREFIX;
use torc_core::base::id::{ActorId, NodeId};
use torc_core::cluster::ring::Ring;
use torc_core::model::causality::Dot;

/// Knows the names of nodes.
pub trait NodeNames {
    /// The name of a node; `None` for one that is no member (its id is shown instead).
    fn name_of(&self, node: NodeId) -> Option<&str>;
}

impl NodeNames for Ring {
    fn name_of(&self, node: NodeId) -> Option<&str> {
        self.member(node).map(|member| &*member.name)
    }
}

/// Appends a node's name.
pub(crate) fn push_node(node: NodeId, names: &impl NodeNames, out: &mut String) {
    match names.name_of(node) {
        Some(name) => out.push_str(name),
        None => write!(out, "{node}").expect("a string takes all"),
    }
}

pub(crate) fn node(node: NodeId, names: &impl NodeNames) -> String {
    let mut out = String::new();
    push_node(node, names, &mut out);
    out
}

pub(crate) fn actor(actor: ActorId, names: &impl NodeNames) -> String {
    let mut out = String::new();
    push_actor(actor, names, &mut out);
    out
}

pub(crate) fn dot(dot: Dot, names: &impl NodeNames) -> String {
    let mut out = String::new();
    push_dot(dot, names, &mut out);
    out
}

/// Appends a dot's name.
pub(crate) fn push_dot(dot: Dot, names: &impl NodeNames, out: &mut String) {
    push_actor(dot.actor, names, out);
    write!(out, ":{}", dot.counter).expect("a string takes all");
}

fn push_actor(actor: ActorId, names: &impl NodeNames, out: &mut String) {
    push_node(actor.node, names, out);
    write!(out, "-{:016x}{:x}", actor.actor_epoch.0, actor.key_epoch).expect("a string takes all");
}

/// True if a bucket name stands for a DynamoDB table or one of its global indexes.
pub(crate) fn is_of_table(bucket: &str) -> bool {
    bucket.strip_prefix(TABLE_PREFIX).is_some_and(|name| !name.is_empty())
}
