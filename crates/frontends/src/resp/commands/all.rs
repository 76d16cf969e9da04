//! The list of all commands. `torc_redis` describes the data commands, and this file adds those that a connection runs
//! itself. One hash look-up finds a name.

use std::sync::LazyLock;

use torc_redis::CommandIndex;

use crate::resp::commands::call::Handler;
use crate::resp::commands::{
    acl, auth, client, cluster, config, databases, info, introspection, monitor, pubsub, sentinel, server, statistics,
    torc, transactions,
};
use crate::resp::table::needs::Needs::{
    self, Admin, AllTraffic, Key, Monitor, NamedBucket, Nothing, Patterns, Publish, Read, Subscribe, Write,
};
use crate::resp::table::{AT_ONCE, CommandSpec, FAST, IN_JOB, IN_TURN, NO_MULTI, NONE, READ, SUBSCRIBED, WRITE};

/// The flags of the commands that subscribe and unsubscribe.
const LISTENS: u32 = NO_MULTI | IN_TURN | SUBSCRIBED;

/// The commands that go into the audit log, at least with some arguments.
const AUDITED: &[&str] = &[
    "flushall",
    "flushdb",
    "function",
    "migrate",
    "script",
    "swapdb",
    "torc.export",
    "torc.import",
    "torc.mcwrite",
];

/// `ONE` and `ALL` say which arguments are keys, as values of `CommandSpec::keys`.
const ONE: (i8, i8, i8) = (1, 1, 1);
const ALL: (i8, i8, i8) = (1, -1, 1);

pub(super) struct OwnCommand {
    pub spec: CommandSpec,
    pub handler: Handler,
}

const fn own(
    (name, needs): (&'static str, Needs),
    arity: i8,
    flags: u32,
    keys: (i8, i8, i8),
    group: &'static str,
    handler: Handler,
    summary: &'static str,
) -> OwnCommand {
    let spec = CommandSpec {
        name,
        number: 0,
        arity,
        flags,
        needs,
        is_audited: false,
        keys,
        group,
        summary,
    };
    OwnCommand { spec, handler }
}

/// The commands that a connection runs itself, in any bucket.
#[rustfmt::skip]
pub(super) static OWN: &[OwnCommand] = &[
    own(("move", Write), 3, WRITE | NO_MULTI, ONE, "generic", databases::move_key,
        "Copies a key to another database, and then deletes it"),
    own(("migrate", Admin), -6, WRITE | NO_MULTI, (3, 3, 1), "generic", databases::migrate,
        "Copies keys to another server, and then deletes them"),
    own(("swapdb", Admin), 3, WRITE | NO_MULTI | IN_TURN, NONE, "server", databases::swapdb,
        "Swaps the buckets of two databases"),
    own(("slowlog", Monitor), -2, IN_TURN, NONE, "server", statistics::slowlog,
        "This node's last slow commands: GET LEN RESET"),
    own(("latency", Monitor), -2, IN_TURN, NONE, "server", statistics::latency,
        "How long commands take here: LATEST HISTORY HISTOGRAM RESET DOCTOR"),
    own(("wait", Key), 3, 0, NONE, "generic", server::wait, "How many more nodes hold this connection's last write"),
    own(("waitaof", Key), 4, 0, NONE, "generic", server::wait, "WAIT in a synced bucket, after a 1 for the first node"),
    own(("command", Key), -1, 0, NONE, "server", introspection::command,
        "What commands there are: COUNT DOCS INFO LIST GETKEYS"),
    own(("config", Key), -2, 0, NONE, "server", config::config,
        "GET of what clients ask for; torc.toml is the configuration"),
    own(("debug", Admin), -2, 0, NONE, "server", server::debug, "Not in Torc"),
    own(("info", Key), -1, 0, NONE, "server", info::info, "About this node"),
    own(("time", Key), 1, FAST, NONE, "server", server::time, "Seconds since 1970 and microseconds"),
    own(("role", Key), 1, FAST, NONE, "server", sentinel::role, "Master, at every node"),
    own(("sentinel", Key), -2, 0, NONE, "sentinel", sentinel::sentinel,
        "Which node to use, and which others there are"),
    own(("cluster", Key), -1, 0, NONE, "cluster", cluster::cluster,
        "With redis_cluster: SLOTS SHARDS NODES INFO KEYSLOT MYID"),
    own(("asking", Key), 1, FAST, NONE, "cluster", cluster::asking, "With redis_cluster: OK"),
    own(("readonly", Key), 1, FAST | IN_TURN, NONE, "cluster", cluster::readonly, "Let followers answer reads"),
    own(("readwrite", Key), 1, FAST, NONE, "cluster", cluster::readwrite, "Undo READONLY"),
    own(("acl", Key), -2, 0, NONE, "server", acl::acl, "WHOAMI LIST USERS; `torc user` manages users"),
    own(("module", Key), -2, 0, NONE, "server", server::module, "LIST, which is empty"),
    own(("monitor", AllTraffic), 1, NO_MULTI | IN_TURN, NONE, "server", monitor::monitor,
        "Shows the commands of this node's Redis clients"),
    own(("auth", Nothing), -2, FAST, NONE, "connection", auth::auth,
        "Shows a key, which an unsecured node does not need"),
    own(("client", Key), -2, 0, NONE, "connection", client::client,
        "About connections: ID INFO LIST KILL UNBLOCK TRACKING SETNAME SETINFO"),
    own(("echo", Key), 2, FAST, NONE, "connection", server::echo, "Its argument"),
    own(("hello", Nothing), -1, FAST, NONE, "connection", client::hello, "Chooses the protocol: 2 or 3, AUTH, SETNAME"),
    own(("ping", Key), -1, FAST | SUBSCRIBED, NONE, "connection", server::ping, "PONG"),
    own(("quit", Nothing), -1, FAST | AT_ONCE | SUBSCRIBED, NONE, "connection", server::quit, "Closes the connection"),
    own(("reset", Key), 1, FAST | AT_ONCE | IN_TURN | SUBSCRIBED, NONE, "connection", client::reset,
        "As if just connected"),
    own(("select", Key), 2, FAST, NONE, "connection", client::select, "Chooses a bucket by its database number"),
    own(("discard", Key), 1, FAST | AT_ONCE | IN_TURN, NONE, "transactions", transactions::discard,
        "Forgets what MULTI queued"),
    own(("exec", Key), 1, AT_ONCE | IN_TURN, NONE, "transactions", transactions::exec,
        "Runs what MULTI queued; atomically in a consistent bucket"),
    own(("multi", Key), 1, FAST | AT_ONCE, NONE, "transactions", transactions::multi, "Queues commands for EXEC"),
    own(("unwatch", Key), 1, FAST | IN_TURN, NONE, "transactions", transactions::unwatch, "Forgets the watched keys"),
    own(("watch", Read), -2, FAST | AT_ONCE | IN_TURN, ALL, "transactions", transactions::watch,
        "Lets EXEC fail if one of the keys is written"),
    own(("torc.get", Read), 2, READ, ONE, "torc", torc::get, "Context and values of a key"),
    own(("torc.put", Write), 4, WRITE, ONE, "torc", torc::put,
        "Replaces what the context has seen; answers the new context"),
    own(("torc.quorum", Key), 3, FAST, NONE, "torc", torc::quorum, "This connection's r and w"),
    own(("torc.ready", Key), 1, FAST, NONE, "torc", sentinel::ready, "OK, or why this node can't serve"),
    own(("torc.use", NamedBucket), 2, FAST, NONE, "torc", torc::use_bucket, "Chooses this connection's bucket"),
    own(("publish", Publish), 3, FAST | IN_TURN | IN_JOB, NONE, "pubsub", pubsub::publish,
        "Sends a message to the subscribers at all nodes"),
    own(("spublish", Publish), 3, FAST | IN_TURN | IN_JOB, NONE, "pubsub", pubsub::publish,
        "PUBLISH to a shard channel"),
    own(("pubsub", Key), -2, 0, NONE, "pubsub", pubsub::pubsub, "About the subscriptions at all nodes"),
    own(("subscribe", Subscribe), -2, LISTENS, NONE, "pubsub", pubsub::subscribe, "Listens to channels"),
    own(("psubscribe", Patterns), -2, LISTENS, NONE, "pubsub", pubsub::subscribe, "Listens to patterns"),
    own(("ssubscribe", Subscribe), -2, LISTENS, NONE, "pubsub", pubsub::subscribe, "Listens to shard channels"),
    own(("unsubscribe", Key), -1, LISTENS, NONE, "pubsub", pubsub::unsubscribe, "Stops listening to channels"),
    own(("punsubscribe", Key), -1, LISTENS, NONE, "pubsub", pubsub::unsubscribe, "Stops listening to patterns"),
    own(("sunsubscribe", Key), -1, LISTENS, NONE, "pubsub", pubsub::unsubscribe, "Stops listening to shard channels"),
];

/// All commands.
pub(crate) static COMMANDS: LazyLock<Vec<CommandSpec>> = LazyLock::new(|| {
    let on_data = torc_redis::commands().filter(|spec| OWN.iter().all(|own| own.spec.name != spec.name));
    let all = on_data.map(CommandSpec::on_data).chain(OWN.iter().map(|own| own.spec));
    all.zip(0..)
        .map(|(spec, number)| CommandSpec {
            number,
            is_audited: AUDITED.contains(&spec.name),
            ..spec
        })
        .collect()
});

/// The command of this name, in any case.
#[inline(always)]
pub(crate) fn find(name: &[u8]) -> Option<&'static CommandSpec> {
    static INDEX: LazyLock<CommandIndex<CommandSpec>> =
        LazyLock::new(|| CommandIndex::new(COMMANDS.iter().map(|spec| (spec.name, spec))));
    INDEX.find(name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::resp::table::{NUMBERS_END, unsupported};

    #[test]
    fn the_statistics_have_room_for_every_command() {
        assert!(COMMANDS.len() <= NUMBERS_END, "raise NUMBERS_END to {}", COMMANDS.len());
    }

    #[test]
    fn no_command_is_also_listed_as_missing() {
        for name in unsupported::names() {
            assert!(find(name.as_bytes()).is_none(), "{name} is there");
        }
    }

    #[test]
    fn every_command_is_found_in_any_case_and_nothing_else_is() {
        for spec in COMMANDS.iter() {
            let found = |name: &str| find(name.as_bytes()).map(|found| found.name);
            assert_eq!(found(spec.name), Some(spec.name));
            assert_eq!(found(&spec.name.to_uppercase()), Some(spec.name));
            assert_eq!(found(&format!("{}?", spec.name)), None);
            assert!(spec.arity != 0, "{} is one word at least", spec.name);
        }
        for name in ["", "ge", "a name that is far too long", "g\x05t"] {
            assert!(find(name.as_bytes()).is_none(), "{name}");
        }
    }

    #[test]
    fn a_name_stands_once() {
        let mut names: Vec<_> = COMMANDS.iter().map(|spec| spec.name).collect();
        names.sort_unstable();
        names.dedup();
        assert_eq!(names.len(), COMMANDS.len());
    }
}
