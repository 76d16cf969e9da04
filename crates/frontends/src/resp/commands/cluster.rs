//! Redis Cluster emulation. With `redis_cluster`, every node answers as a node of a Redis Cluster. That has one shard,
//! whose primary has all slots, so clients learn every address and count nothing twice. With `redis_cluster_leaders`,
//! if the bucket of database 0 is split into several Raft groups and has `pipeline_order = key`, each node that leads
//! some of those groups is a shard instead. An unreachable node is left out: Lettuce keeps commands for a node as long
//! as it is listed.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::sync::Arc;

use torc_txn::slots::{SLOTS, SlotRange, slot_of};

use crate::resp::commands::call::{Call, CommandPlan};
use crate::resp::commands::redirects;
use crate::resp::host::discovery::{Discovery, RedisNode};
use crate::resp::wire::refused::Refused;
use crate::resp::wire::writer::Writer;

const HELP: &[&str] = &["CLUSTER (SLOTS|SHARDS|NODES|INFO|MYID)", "CLUSTER KEYSLOT <key>"];

/// The topology, or an error without `redis_cluster`. The emulation is optional because some clients turn into cluster
/// clients as soon as CLUSTER answers, and then refuse commands across slots.
fn discovery(call: &Call<'_>) -> Result<Arc<Discovery>, Refused> {
    let discovery = call.host.discovery();
    if discovery.is_cluster {
        return Ok(discovery);
    }
    Err(Refused::of(format!(
        "ERR {} is not supported: the setting redis_cluster is off; set it on every node, or connect as to a single \
         Redis, since any node takes any command",
        call.spec.name.to_uppercase()
    )))
}

/// `READONLY`: followers may answer the connection's reads, until it writes or watches a key.
pub(crate) fn readonly(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    let is_watching = call.session.watches.are_outside(None);
    call.session.reads_stale = !is_watching && !call.host.discovery().ignores_readonly;
    call.session.is_for_replica = true;
    call.reply.ok();
    Ok(CommandPlan::Replied)
}

/// `READWRITE`
pub(crate) fn readwrite(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    call.session.reads_stale = false;
    call.session.is_for_replica = false;
    call.reply.ok();
    Ok(CommandPlan::Replied)
}

/// True if PUBSUB is to show no subscribers, because the client adds up the answers of all nodes, as ioredis and GLIDE
/// do, and gets the whole count from the primary.
pub(super) fn leaves_counts_to_primary(call: &Call<'_>) -> bool {
    /// These libraries send READONLY to every node, but PUBSUB to only one, which must therefore answer in full.
    const ASKING_ONE_NODE: [&str; 2] = ["redis-py", "go-redis"];
    let session = &*call.session;
    if !session.is_for_replica || ASKING_ONE_NODE.iter().any(|name| session.library.starts_with(name)) {
        return false;
    }
    let discovery = call.host.discovery();
    discovery.is_cluster && discovery.primary().is_some_and(|primary| !primary.is_own)
}

/// `ASKING`: any node takes any command.
pub(crate) fn asking(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    discovery(call)?;
    call.reply.ok();
    Ok(CommandPlan::Replied)
}

/// `CLUSTER SLOTS|SHARDS|NODES|INFO|MYID`, `CLUSTER KEYSLOT key`
pub(crate) fn cluster(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    let discovery = discovery(call)?;
    let subcommand = call.args.words().nth(1).ok_or_else(|| Refused::arity("cluster"))?;
    let subcommand = subcommand.to_ascii_lowercase();
    if matches!(subcommand.as_slice(), b"slots" | b"shards") {
        redirects::record_cluster_client(call);
    }
    let reply = &mut call.reply;
    match (subcommand.as_slice(), call.args.len()) {
        (b"keyslot", 3) => reply.integer(slot_of(call.args.at(2)).into()),
        (b"myid", 2) => reply.bulk_or_nil(discovery.own().map(|own| own.id.as_bytes())),
        (b"info", 2) => reply.verbatim(&info(&discovery, call.session.shared.findings().failed_slots())),
        (b"help", 2) => reply.lines(HELP),
        // Without a primary, reply with an error, which makes the client ask another node.
        (b"slots" | b"shards" | b"nodes", 2) if discovery.primary().is_none() => {
            return Err(Refused::of("CLUSTERDOWN The cluster is down"));
        }
        (b"slots", 2) => write_slots(&discovery, reply),
        (b"shards", 2) => write_shards(&shards(&discovery), reply),
        (b"nodes", 2) => reply.verbatim(&lines_of(&shards(&discovery))),
        (b"keyslot" | b"myid" | b"info" | b"help" | b"slots" | b"shards" | b"nodes", _) => {
            return Err(call.subcommand_arity());
        }
        _ => return Err(call.unknown_subcommand()),
    }
    Ok(CommandPlan::Replied)
}

/// The nodes with slots, by their index.
type Shards<'a> = BTreeMap<usize, Shard<'a>>;

#[derive(Default)]
struct Shard<'a> {
    slots: Vec<SlotRange>,
    /// The primary comes first.
    nodes: Vec<&'a RedisNode>,
}

/// Groups the nodes into shards. Clients expect each node to have one role in one shard, so only nodes without slots
/// are reported as replicas, all in the first shard.
fn shards(discovery: &Discovery) -> Shards<'_> {
    let mut shards = Shards::new();
    for (slots, index) in &discovery.owners {
        shards.entry(*index).or_default().slots.push(*slots);
    }
    let mut replicas = Vec::new();
    for (index, node) in discovery.nodes.iter().enumerate() {
        match shards.get_mut(&index) {
            Some(shard) => shard.nodes.push(node),
            None => replicas.push(node),
        }
    }
    if let Some(first) = shards.values_mut().next() {
        first.nodes.extend(replicas);
    }
    shards
}

fn info(discovery: &Discovery, failed_slots: u16) -> String {
    let ok = discovery.primary().map_or(0, |_| SLOTS.saturating_sub(failed_slots));
    let state = if ok == SLOTS { "ok" } else { "fail" };
    format!(
        "cluster_state:{state}\r\ncluster_slots_assigned:{SLOTS}\r\ncluster_slots_ok:{ok}\r\ncluster_slots_pfail:0\r\n\
         cluster_slots_fail:{}\r\ncluster_known_nodes:{}\r\ncluster_size:{}\r\ncluster_current_epoch:1\r\n\
         cluster_my_epoch:1\r\n",
        SLOTS - ok,
        discovery.nodes.len(),
        shards(discovery).len().max(1)
    )
}

fn write_slots(discovery: &Discovery, reply: &mut Writer<'_>) {
    let shards = shards(discovery);
    reply.array(discovery.owners.len());
    for (slots, index) in &discovery.owners {
        let nodes = &shards[index].nodes;
        reply.array(2 + nodes.len());
        write_range(*slots, reply);
        for node in nodes {
            reply.array(4);
            reply.bulk(node.host.as_bytes());
            reply.integer(node.port.into());
            reply.bulk(node.id.as_bytes());
            reply.map(0);
        }
    }
}

fn write_range(slots: SlotRange, reply: &mut Writer<'_>) {
    reply.integer(slots.first.into());
    reply.integer(i64::from(slots.end - 1));
}

fn write_shards(shards: &Shards<'_>, reply: &mut Writer<'_>) {
    reply.array(shards.len());
    for shard in shards.values() {
        reply.map(2);
        reply.bulk(b"slots");
        reply.array(2 * shard.slots.len());
        shard.slots.iter().for_each(|slots| write_range(*slots, reply));
        reply.bulk(b"nodes");
        write_nodes(&shard.nodes, reply);
    }
}

fn write_nodes(nodes: &[&RedisNode], reply: &mut Writer<'_>) {
    reply.array(nodes.len());
    for (at, node) in nodes.iter().enumerate() {
        let texts = [
            ("id", &*node.id),
            ("ip", &node.host),
            ("endpoint", &node.host),
            ("role", if at == 0 { "master" } else { "replica" }),
            ("health", if node.is_ready { "online" } else { "loading" }),
        ];
        let numbers = [("port", node.port), ("replication-offset", 0)];
        reply.map(texts.len() + numbers.len());
        for (field, text) in texts {
            reply.bulk(field.as_bytes());
            reply.bulk(text.as_bytes());
        }
        for (field, number) in numbers {
            reply.bulk(field.as_bytes());
            reply.integer(number.into());
        }
    }
}

fn lines_of(shards: &Shards<'_>) -> String {
    let mut text = String::new();
    for shard in shards.values() {
        for (
            at,
            RedisNode {
                id, host, port, is_own, ..
            },
        ) in shard.nodes.iter().enumerate()
        {
            let own = if *is_own { "myself," } else { "" };
            let _ = write!(text, "{id} {host}:{port}@0 {own}");
            if at > 0 {
                let _ = writeln!(text, "slave {} 0 0 1 connected", shard.nodes[0].id);
                continue;
            }
            text.push_str("master - 0 0 1 connected");
            for slots in &shard.slots {
                let _ = write!(text, " {}-{}", slots.first, slots.end - 1);
            }
            text.push('\n');
        }
    }
    text
}
