//! Sentinel emulation: every node also answers as a Sentinel, so that a client finds another node when its own is gone.

use crate::resp::commands::call::{Call, CommandPlan};
use crate::resp::host::discovery::{Discovery, RedisNode};
use crate::resp::wire::refused::Refused;
use crate::resp::wire::writer::Writer;

const HELP: &[&str] = &[
    "SENTINEL GET-MASTER-ADDR-BY-NAME <name>",
    "SENTINEL MASTERS",
    "SENTINEL (MASTER|REPLICAS|SENTINELS|CKQUORUM) <name>",
    "SENTINEL MYID",
];

/// `SENTINEL GET-MASTER-ADDR-BY-NAME|MASTER|REPLICAS|SLAVES|SENTINELS|CKQUORUM name`, `SENTINEL MASTERS|MYID`
pub(crate) fn sentinel(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    let discovery = call.host.discovery();
    let subcommand = call.args.at(1).to_ascii_lowercase();
    let words = match subcommand.as_slice() {
        b"masters" | b"myid" | b"help" => 2,
        b"get-master-addr-by-name" | b"master" | b"replicas" | b"slaves" | b"sentinels" | b"ckquorum" => 3,
        _ => return Err(call.unknown_subcommand()),
    };
    if call.args.len() != words {
        return Err(call.subcommand_arity());
    }
    call.session.channels.roster.record_sentinel_client();
    let asked = call.args.words().nth(2);
    let name = discovery
        .sentinel_names
        .iter()
        .find(|name| Some(name.as_bytes()) == asked);
    let reply = &mut call.reply;
    match (subcommand.as_slice(), name) {
        (b"help", _) => reply.lines(HELP),
        (b"myid", _) => reply.bulk_or_nil(discovery.own().map(|own| own.id.as_bytes())),
        (b"masters", _) => {
            reply.array(discovery.sentinel_names.len());
            for name in discovery.sentinel_names.iter() {
                write_primary(name, &discovery, reply);
            }
        }
        // Without a primary the reply is nil, which makes the client ask the next Sentinel.
        (b"get-master-addr-by-name", name) => match name.and(discovery.primary()) {
            Some(primary) => {
                reply.array(2);
                reply.bulk(primary.host.as_bytes());
                reply.bulk(primary.port.to_string().as_bytes());
            }
            None => reply.nil_array(),
        },
        (_, None) => return Err(Refused::of("ERR No such master with that name")),
        (b"master", Some(name)) => write_primary(name, &discovery, reply),
        (b"ckquorum", _) if discovery.primary().is_none() => {
            return Err(Refused::of("NOQUORUM no node that this one reaches is ready"));
        }
        (b"ckquorum", _) => reply.simple(&format!("OK {} usable Sentinels.", discovery.nodes.len())),
        (b"sentinels", _) => {
            let others = || discovery.nodes.iter().filter(|node| !node.is_own);
            reply.array(others().count());
            others().for_each(|node| write_node(&node.id, node, "sentinel", &[], reply));
        }
        (_, Some(_)) => {
            reply.array(discovery.replicas().len());
            for node in discovery.replicas() {
                write_replica(node, discovery.primary(), reply);
            }
        }
    }
    Ok(CommandPlan::Replied)
}

/// While there is no primary, this node is reported in its place, as down.
fn write_primary(name: &str, discovery: &Discovery, reply: &mut Writer<'_>) {
    let (node, flags) = match (discovery.primary(), discovery.own()) {
        (Some(primary), _) => (primary, "master"),
        (None, Some(own)) => (own, "s_down,o_down,master"),
        (None, None) => return reply.map(0),
    };
    let others = (discovery.nodes.len() - 1).to_string();
    let more = [
        ("role-reported", "master"),
        ("config-epoch", "0"),
        ("num-slaves", &others),
        ("num-other-sentinels", &others),
        ("quorum", "1"),
    ];
    write_node(name, node, flags, &more, reply);
}

fn write_replica(node: &RedisNode, primary: Option<&RedisNode>, reply: &mut Writer<'_>) {
    let (host, port) = primary.map_or(("?", 0), |primary| (&primary.host, primary.port));
    let more = [
        ("role-reported", "slave"),
        ("master-link-down-time", "0"),
        ("master-link-status", if primary.is_some() { "ok" } else { "err" }),
        ("master-host", host),
        ("master-port", &port.to_string()),
        ("slave-priority", "100"),
        ("slave-repl-offset", "0"),
    ];
    let flags = if node.is_ready { "slave" } else { "s_down,slave" };
    write_node(&format!("{}:{}", node.host, node.port), node, flags, &more, reply);
}

fn write_node(name: &str, node: &RedisNode, flags: &str, more: &[(&str, &str)], reply: &mut Writer<'_>) {
    let port = node.port.to_string();
    let fields = [
        ("name", name),
        ("ip", &node.host),
        ("port", &port),
        ("runid", &node.id),
        ("flags", flags),
    ];
    reply.map(fields.len() + more.len());
    for (field, value) in fields.iter().chain(more) {
        reply.bulk(field.as_bytes());
        reply.bulk(value.as_bytes());
    }
}

/// `ROLE`: every node takes writes. So a client believes the Sentinel that has sent it here, even if this node names
/// another primary.
pub(crate) fn role(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    call.reply.array(3);
    call.reply.bulk(b"master");
    call.reply.integer(0);
    call.reply.array(0);
    Ok(CommandPlan::Replied)
}

/// `TORC.READY`: the health check of a load balancer.
pub(crate) fn ready(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    if let Some(why) = call.host.discovery().waits_for() {
        return Err(Refused::of(format!("NOTREADY {why}")));
    }
    call.reply.ok();
    Ok(CommandPlan::Replied)
}
