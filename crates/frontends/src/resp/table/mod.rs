//! The command table: each command's name, arity, flags, keys and required grant (a user's right). Data commands are
//! described by `torc_redis`; this table adds the commands that a connection runs itself. One hash look-up finds a
//! name. The handlers are in `commands/handlers.rs`.

pub(crate) mod needs;
pub(crate) mod unsupported;
pub(crate) mod usage;

use std::sync::LazyLock;

use torc_redis::{CommandIndex, Spec, flags};

use crate::resp::table::needs::Needs::{
    self, Admin, AllTraffic, Key, Monitor, NamedBucket, Nothing, Patterns, Publish, Read, Subscribe, Write,
};

/// Changes data.
pub(crate) const WRITE: u32 = flags::WRITE as u32;
/// Reads data.
pub(crate) const READ: u32 = flags::READ as u32;
/// Constant time.
pub(crate) const FAST: u32 = flags::FAST as u32;
/// Runs a script.
pub(crate) const SCRIPT: u32 = flags::SCRIPT as u32;
/// A data command: in a consistent bucket it goes into a *job*, a batch of commands for the bucket's leader.
pub(crate) const DATA: u32 = 1 << 8;
/// Inside a transaction the command goes into the job; outside, the connection runs it itself.
pub(crate) const IN_JOB: u32 = 1 << 9;
/// May block until another client writes.
pub(crate) const BLOCKING: u32 = 1 << 10;
/// Runs at once inside MULTI, instead of being queued.
pub(crate) const AT_ONCE: u32 = 1 << 11;
/// Not allowed inside MULTI.
pub(crate) const NO_MULTI: u32 = 1 << 12;
/// Starts only once all earlier commands of the connection are answered.
pub(crate) const IN_TURN: u32 = 1 << 13;
/// Allowed on a RESP2 connection that has subscriptions.
pub(crate) const SUBSCRIBED: u32 = 1 << 14;
/// COPY and FLUSHALL: the command may reach beyond its bucket, and then its handler runs it instead of a job.
pub(crate) const ACROSS: u32 = 1 << 16;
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

/// One row of the command table.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CommandSpec {
    /// In lower case.
    pub name: &'static str,
    /// The command's index in [`COMMANDS`].
    pub number: u16,
    /// Arguments including the name; negative: at least that many.
    pub arity: i8,
    /// The flags of this module, together with those of `torc_redis`.
    pub flags: u32,
    /// What a client of a secured node must have.
    pub needs: Needs,
    pub is_audited: bool,
    /// First key, last key (negative: from the end), step; zeros: none.
    pub keys: (i8, i8, i8),
    /// The command's group in Redis's documentation.
    pub group: &'static str,
    /// The one-line description for COMMAND DOCS.
    pub summary: &'static str,
}

impl CommandSpec {
    fn on_data(spec: &Spec) -> Self {
        Self {
            name: spec.name,
            number: 0,
            arity: spec.arity,
            flags: u32::from(spec.flags)
                | DATA
                | if matches!(spec.name, "copy" | "flushall") {
                    ACROSS
                } else {
                    0
                }
                | if spec.is_blocking() { BLOCKING } else { 0 },
            needs: Needs::of(spec.need),
            is_audited: false,
            keys: spec.keys,
            group: spec.group,
            summary: spec.summary,
        }
    }

    /// True if the arity allows this many words, including the name.
    pub(crate) fn takes(&self, words: usize) -> bool {
        let arity = usize::from(self.arity.unsigned_abs());
        if self.arity < 0 { words >= arity } else { words == arity }
    }

    /// True if the command is about the connection or the node, and not about data.
    pub(crate) fn is_own(&self) -> bool {
        !self.has(DATA) && self.keys == NONE
    }

    /// True if the command writes or may write, as a script or PUBLISH does.
    pub(crate) fn may_write(&self) -> bool {
        self.has(WRITE) || self.has(flags::MAY_WRITE.into())
    }

    /// True if the arguments may hold a secret key or a password, so that no other client may be shown them. Those of
    /// COMMAND may be any other command.
    pub(crate) fn may_hold_secret(&self) -> bool {
        self.needs == Needs::Nothing
            || matches!(
                self.name,
                "acl" | "command" | "config" | "migrate" | "module" | "sentinel"
            )
    }

    /// True if all the flags are set.
    pub(crate) fn has(&self, flags: u32) -> bool {
        self.flags & flags == flags
    }
}

/// `NONE`, `ONE` and `ALL` say which arguments are keys, as values of `CommandSpec::keys`.
const NONE: (i8, i8, i8) = (0, 0, 0);
const ONE: (i8, i8, i8) = (1, 1, 1);
const ALL: (i8, i8, i8) = (1, -1, 1);

const fn spec(
    (name, needs): (&'static str, Needs),
    arity: i8,
    flags: u32,
    keys: (i8, i8, i8),
    group: &'static str,
    summary: &'static str,
) -> CommandSpec {
    CommandSpec {
        name,
        number: 0,
        arity,
        flags,
        needs,
        is_audited: false,
        keys,
        group,
        summary,
    }
}

/// The commands that a connection runs itself, in any bucket.
#[rustfmt::skip]
static OWN: &[CommandSpec] = &[
    spec(("move", Write), 3, WRITE | NO_MULTI, ONE, "generic",
        "Copies a key to another database, and then deletes it"),
    spec(("migrate", Admin), -6, WRITE | NO_MULTI, (3, 3, 1), "generic",
        "Copies keys to another server, and then deletes them"),
    spec(("swapdb", Admin), 3, WRITE | NO_MULTI | IN_TURN, NONE, "server",
        "Swaps the buckets of two databases"),
    spec(("slowlog", Monitor), -2, IN_TURN, NONE, "server",
        "This node's last slow commands: GET LEN RESET"),
    spec(("latency", Monitor), -2, IN_TURN, NONE, "server",
        "How long commands take here: LATEST HISTORY HISTOGRAM RESET DOCTOR"),
    spec(("wait", Key), 3, 0, NONE, "generic", "How many more nodes hold this connection's last write"),
    spec(("waitaof", Key), 4, 0, NONE, "generic",
        "WAIT in a synced bucket, after a 1 for the first node"),
    spec(("command", Key), -1, 0, NONE, "server",
        "What commands there are: COUNT DOCS INFO LIST GETKEYS"),
    spec(("config", Key), -2, 0, NONE, "server",
        "GET of what clients ask for; torc.toml is the configuration"),
    spec(("debug", Admin), -2, 0, NONE, "server", "Not in Torc"),
    spec(("info", Key), -1, 0, NONE, "server", "About this node"),
    spec(("time", Key), 1, FAST, NONE, "server", "Seconds since 1970 and microseconds"),
    spec(("role", Key), 1, FAST, NONE, "server", "Master, at every node"),
    spec(("sentinel", Key), -2, 0, NONE, "sentinel",
        "Which node to use, and which others there are"),
    spec(("cluster", Key), -1, 0, NONE, "cluster",
        "With redis_cluster: SLOTS SHARDS NODES INFO KEYSLOT MYID"),
    spec(("asking", Key), 1, FAST, NONE, "cluster", "With redis_cluster: OK"),
    spec(("readonly", Key), 1, FAST | IN_TURN, NONE, "cluster", "Let followers answer reads"),
    spec(("readwrite", Key), 1, FAST, NONE, "cluster", "Undo READONLY"),
    spec(("acl", Key), -2, 0, NONE, "server", "WHOAMI LIST USERS; `torc user` manages users"),
    spec(("module", Key), -2, 0, NONE, "server", "LIST, which is empty"),
    spec(("monitor", AllTraffic), 1, NO_MULTI | IN_TURN, NONE, "server",
        "Shows the commands of this node's Redis clients"),
    spec(("auth", Nothing), -2, FAST, NONE, "connection",
        "Shows a key, which an unsecured node does not need"),
    spec(("client", Key), -2, 0, NONE, "connection",
        "About connections: ID INFO LIST KILL UNBLOCK TRACKING SETNAME SETINFO"),
    spec(("echo", Key), 2, FAST, NONE, "connection", "Its argument"),
    spec(("hello", Nothing), -1, FAST, NONE, "connection",
        "Chooses the protocol: 2 or 3, AUTH, SETNAME"),
    spec(("ping", Key), -1, FAST | SUBSCRIBED, NONE, "connection", "PONG"),
    spec(("quit", Nothing), -1, FAST | AT_ONCE | SUBSCRIBED, NONE, "connection", "Closes the connection"),
    spec(("reset", Key), 1, FAST | AT_ONCE | IN_TURN | SUBSCRIBED, NONE, "connection",
        "As if just connected"),
    spec(("select", Key), 2, FAST, NONE, "connection", "Chooses a bucket by its database number"),
    spec(("discard", Key), 1, FAST | AT_ONCE | IN_TURN, NONE, "transactions",
        "Forgets what MULTI queued"),
    spec(("exec", Key), 1, AT_ONCE | IN_TURN, NONE, "transactions",
        "Runs what MULTI queued; atomically in a consistent bucket"),
    spec(("multi", Key), 1, FAST | AT_ONCE, NONE, "transactions", "Queues commands for EXEC"),
    spec(("unwatch", Key), 1, FAST | IN_TURN, NONE, "transactions", "Forgets the watched keys"),
    spec(("watch", Read), -2, FAST | AT_ONCE | IN_TURN, ALL, "transactions",
        "Lets EXEC fail if one of the keys is written"),
    spec(("torc.get", Read), 2, READ, ONE, "torc", "Context and values of a key"),
    spec(("torc.put", Write), 4, WRITE, ONE, "torc",
        "Replaces what the context has seen; answers the new context"),
    spec(("torc.quorum", Key), 3, FAST, NONE, "torc", "This connection's r and w"),
    spec(("torc.ready", Key), 1, FAST, NONE, "torc", "OK, or why this node can't serve"),
    spec(("torc.use", NamedBucket), 2, FAST, NONE, "torc", "Chooses this connection's bucket"),
    spec(("publish", Publish), 3, FAST | IN_TURN | IN_JOB, NONE, "pubsub",
        "Sends a message to the subscribers at all nodes"),
    spec(("spublish", Publish), 3, FAST | IN_TURN | IN_JOB, NONE, "pubsub",
        "PUBLISH to a shard channel"),
    spec(("pubsub", Key), -2, 0, NONE, "pubsub", "About the subscriptions at all nodes"),
    spec(("subscribe", Subscribe), -2, LISTENS, NONE, "pubsub", "Listens to channels"),
    spec(("psubscribe", Patterns), -2, LISTENS, NONE, "pubsub", "Listens to patterns"),
    spec(("ssubscribe", Subscribe), -2, LISTENS, NONE, "pubsub", "Listens to shard channels"),
    spec(("unsubscribe", Key), -1, LISTENS, NONE, "pubsub", "Stops listening to channels"),
    spec(("punsubscribe", Key), -1, LISTENS, NONE, "pubsub", "Stops listening to patterns"),
    spec(("sunsubscribe", Key), -1, LISTENS, NONE, "pubsub",
        "Stops listening to shard channels"),
];

/// All commands.
pub(crate) static COMMANDS: LazyLock<Vec<CommandSpec>> = LazyLock::new(|| {
    let on_data = torc_redis::commands().filter(|spec| OWN.iter().all(|own| own.name != spec.name));
    let all = on_data.map(CommandSpec::on_data).chain(OWN.iter().copied());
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
