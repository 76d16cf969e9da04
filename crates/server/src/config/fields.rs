//! Every field of a configuration: its name, what it may be, its default and what it is for. The page
//! `docs/reference/configuration.md` is held to this list by a test.

use torc_core::base::limits::{
    PARTITIONS_MAX, PARTITIONS_MIN, REPLICAS_MAX, SIBLINGS_MAX_MAX, TTL_SECONDS_MAX, VALUE_BYTES_MAX_MAX,
};
use torc_core::cluster::handshake::BASE_PORT_MAX;

/// What a field may hold.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Kind {
    /// Any text.
    Text,
    /// A whole number in this range.
    Number(i64, i64),
    /// A size in bytes, with or without a unit, in this range.
    Size(u64, u64),
    /// `true` or `false`.
    Flag,
    /// One of these words.
    Choice(&'static [&'static str]),
    /// A quorum, by number or by name.
    Quorum,
    /// A list of `host:port`.
    Addresses,
    /// A list of host names, without ports.
    Hosts,
    /// A list of plain words.
    Names,
}

/// One field.
#[derive(Clone, Copy, Debug)]
pub struct Field {
    /// Its path: `name`, `limits.connections_max`.
    pub name: &'static str,
    /// What it may hold.
    pub kind: Kind,
    /// Its default, as it would be written; empty if there is none.
    #[cfg_attr(
        not(test),
        expect(dead_code, reason = "a test holds docs/reference/configuration.md against it")
    )]
    pub default: &'static str,
    /// What it is for.
    #[cfg_attr(
        not(test),
        expect(dead_code, reason = "a test holds docs/reference/configuration.md against it")
    )]
    pub meaning: &'static str,
}

const fn field(name: &'static str, kind: Kind, default: &'static str, meaning: &'static str) -> Field {
    Field {
        name,
        kind,
        default,
        meaning,
    }
}

const PORT: Kind = Kind::Number(1, BASE_PORT_MAX as i64);
const CAPACITY: Kind = Kind::Number(1, 1_000_000);
const GIB: u64 = 1 << 30;

/// All of them, in the order of the page.
pub const FIELDS: &[Field] = &[
    field(
        "cluster",
        Kind::Text,
        "torc",
        "The cluster's name; nodes of different clusters refuse one another",
    ),
    field(
        "name",
        Kind::Text,
        "n1",
        "This node's name, for ever: it is its identity",
    ),
    field(
        "dir",
        Kind::Text,
        "torc-data",
        "The data directory, relative to where the node is started; a leading `~/` is the home directory",
    ),
    field("host", Kind::Text, "127.0.0.1", "The address to bind"),
    field(
        "advertise",
        Kind::Text,
        "",
        "`HOST` or `HOST:BASE_PORT` under which the other nodes find this one, if that is not `host` and `base_port`",
    ),
    field(
        "client_advertise",
        Kind::Text,
        "",
        "`HOST` or `HOST:BASE_PORT` that Sentinel and Cluster clients are told, if that is not `advertise`; they use BASE_PORT + 3 ([more](connect.md#nat-and-containers))",
    ),
    field(
        "base_port",
        PORT,
        "7000",
        "B: peers are served on B+1, HTTP on B+2, the Redis protocol on B+3",
    ),
    field(
        "http_hosts",
        Kind::Hosts,
        "[]",
        "Host names, beside `localhost`, under which a reverse proxy on the same machine reaches this node's HTTP port",
    ),
    field(
        "join",
        Kind::Addresses,
        "[]",
        "Peer ports (B+1) of any members, as `HOST:PORT`; without any, a node with an empty directory founds a cluster ([more](#founding-and-joining))",
    ),
    field("dc", Kind::Text, "dc1", "The data centre this node stands in"),
    field(
        "rack",
        Kind::Text,
        "rack1",
        "The rack this node stands in; copies are spread over racks",
    ),
    field(
        "capacity",
        CAPACITY,
        "1",
        "This node's share of the data, relative to the others, when it joins; later `torc cluster set-capacity` changes it",
    ),
    field(
        "shards",
        Kind::Number(1, 64),
        "1",
        "Threads for clients and the core: with 1, one does both; with more, the first runs the core and the others serve clients",
    ),
    field(
        "memory_max",
        Kind::Size(32 << 20, 1 << 50),
        "1GiB",
        "Memory for records, blocks of tables and names together, 32MiB or more; the process takes up to 150 MiB beside it",
    ),
    field(
        "sync_interval_ms",
        Kind::Number(1, 60_000),
        "100",
        "How often `buffered` writes are synced to disk, in milliseconds",
    ),
    field(
        "free_space_min",
        Kind::Size(0, 1 << 50),
        "256MiB",
        "Kept free for deletes and repair, beside what flushes and merges may need: clients' values are refused before the disk has less ([full disks](overload.md#full-disks))",
    ),
    field(
        "partitions",
        Kind::Number(PARTITIONS_MIN as i64, PARTITIONS_MAX as i64),
        "256",
        "Slices of the ring, fixed when the cluster is founded",
    ),
    field(
        "storage",
        Kind::Choice(&["disk", "memory"]),
        "disk",
        "Where the buckets `default` and `redis` keep their records, fixed when the cluster is founded",
    ),
    field(
        "redis",
        Kind::Choice(&["available", "consistent"]),
        "available",
        "With `consistent`, a cluster that this node founds has a consistent database 0, and takes values of 8 MiB in all databases ([more](redis.md#databases))",
    ),
    field(
        "redis_cluster",
        Kind::Flag,
        "false",
        "Answer `CLUSTER`, for clients of Redis Cluster; the same at every node ([more](connect.md#cluster))",
    ),
    field(
        "sentinel_names",
        Kind::Names,
        "[]",
        "The names under which the node answers as a Sentinel; without any, `mymaster` and the cluster's name",
    ),
    field(
        "secret",
        Kind::Text,
        "",
        "Seals contexts and cursors, so that clients can't make their own: 16 characters or more, the same at every node ([why](#the-secret))",
    ),
    field(
        "secret_other",
        Kind::Text,
        "",
        "A second secret that is accepted too, while you change `secret`",
    ),
    field(
        "log",
        Kind::Choice(&["stderr", "file"]),
        "stderr",
        "Where the log goes: text on stderr, or JSON lines in the file `log` of the data directory",
    ),
    field(
        "log_level",
        Kind::Text,
        "info",
        "error, warn, info, debug or trace, or a filter such as `info,torc::shell=debug`",
    ),
    field(
        "slow_ms",
        Kind::Number(0, 60_000),
        "1000",
        "Requests that take longer than this many milliseconds are logged, with client, bucket and key; so are large Redis commands that run in parts (`KEYS`, `DBSIZE`); 0 logs none",
    ),
    field(
        "allow_faults",
        Kind::Flag,
        "false",
        "Serve `POST /v1/faults`: for tests only",
    ),
    field(
        "insecure",
        Kind::Flag,
        "false",
        "Allow binding to an address that others can reach, without authentication or TLS",
    ),
    field(
        "clock.offset_ms",
        Kind::Number(-86_400_000, 86_400_000),
        "0",
        "Pretend that this node's clock is off by so many milliseconds; needs `allow_faults`",
    ),
    field(
        "limits.connections_max",
        Kind::Number(1, 1_000_000),
        "10000",
        "Client connections at a time; fewer if the process may not open as many files",
    ),
    field(
        "limits.output_bytes_max",
        Kind::Size(0, 64 * GIB),
        "0",
        "A Redis connection is closed once more than this of its answers waits unsent; 0: only `in_flight_bytes_max` bounds them",
    ),
    field(
        "limits.in_flight_bytes_max",
        Kind::Size(1 << 20, 1 << 50),
        "256MiB",
        "Bytes that all client connections hold beyond 16 KiB each: requests that are not answered, long answers on their way from the replicas, and answers that are not read; a request without room is answered busy",
    ),
    field(
        "limits.idle_seconds_max",
        Kind::Number(0, 31_536_000),
        "3600",
        "A client connection that says nothing for so long is closed; 0: never",
    ),
    field(
        "limits.transfer_seconds_max",
        Kind::Number(1, 31_536_000),
        "60",
        "A client connection is closed if a request takes so long to arrive, or if it reads nothing of its answers for so long; while memory is short, a tenth of that",
    ),
    field(
        "limits.running_max",
        Kind::Number(1, 65_536),
        "4096",
        "Client requests that run at a time; more wait their turn",
    ),
    field(
        "limits.waiting_ms_max",
        Kind::Number(1, 60_000),
        "500",
        "The longest that a client request waits its turn, in milliseconds; then it is answered busy",
    ),
    field(
        "limits.peer_queue_bytes_max",
        Kind::Size(1 << 20, 64 * GIB),
        "64MiB",
        "Unsent messages to one peer; clients' requests wait or are refused before that, and beyond it the connection is made anew",
    ),
    field(
        "scaling.mode",
        Kind::Choice(&["off", "propose", "apply"]),
        "off",
        "`propose` says how many nodes there should be; `apply` sees to it",
    ),
    field(
        "scaling.min",
        Kind::Number(1, 1_000),
        "3",
        "Fewest nodes; a bucket with more copies keeps more",
    ),
    field(
        "scaling.max",
        Kind::Number(1, 1_000),
        "9",
        "Most nodes that are asked for",
    ),
    field(
        "scaling.busy_percent_max",
        Kind::Number(1, 100),
        "70",
        "Nodes come when all are busier than this on average",
    ),
    field(
        "scaling.disk_percent_max",
        Kind::Number(1, 100),
        "75",
        "Nodes come when two disks are fuller than this",
    ),
    field(
        "scaling.grow_after_seconds",
        Kind::Number(1, 86_400),
        "180",
        "How long that must last",
    ),
    field(
        "scaling.rest_seconds",
        Kind::Number(1, 86_400),
        "600",
        "Nothing is decided until all nodes have been there, and nothing has moved, for so long",
    ),
    field(
        "scaling.shrink_after_seconds",
        Kind::Number(1, 86_400),
        "1800",
        "Nodes go when fewer would have been enough for so long",
    ),
    field(
        "scaling.command",
        Kind::Text,
        "",
        "An executor: a line for `sh` that sees to it that `$SCALE_NODES` nodes run",
    ),
    field(
        "scaling.webhook",
        Kind::Text,
        "",
        "An executor: an http URL that gets each order by POST",
    ),
    field(
        "scaling.kubernetes",
        Kind::Text,
        "",
        "An executor: the http URL of a StatefulSet's scale subresource, behind `kubectl proxy`",
    ),
];

/// The fields of the entries of `[[members]]` and `[[buckets]]`, which stand in the file only.
pub const LISTED_FIELDS: &[Field] = &[
    field("members.name", Kind::Text, "", "The node's name"),
    field(
        "members.host",
        Kind::Text,
        "127.0.0.1",
        "The address that it binds, and where the others find it",
    ),
    field("members.base_port", PORT, "7000", "Its base port"),
    field("members.dc", Kind::Text, "dc1", "Its data centre"),
    field("members.rack", Kind::Text, "rack1", "Its rack"),
    field("members.capacity", CAPACITY, "1", "Its share of the data when it joins"),
    field("buckets.name", Kind::Text, "", "1 to 64 of `a-z 0-9 _ -`"),
    field(
        "buckets.id",
        Kind::Number(16, u32::MAX as i64),
        "",
        "The bucket's number if the cluster is founded with it; without one, 16 for the first entry, 17 for the second, and so on",
    ),
    field(
        "buckets.mode",
        Kind::Choice(&["available", "consistent"]),
        "available",
        "Or `consistent`; such a bucket takes only `n`, `ttl_seconds` and `value_bytes_max` of the fields below, and ignores the others",
    ),
    field("buckets.n", Kind::Number(1, REPLICAS_MAX as i64), "3", "Copies"),
    field(
        "buckets.r",
        Kind::Quorum,
        "quorum",
        "Answers that a read waits for: a number, or the name of a [quorum](quorums.md)",
    ),
    field("buckets.w", Kind::Quorum, "quorum", "Answers that a write waits for"),
    field(
        "buckets.conflict",
        Kind::Choice(&["siblings", "lww"]),
        "siblings",
        "Concurrent writes are all kept, or with `lww` the last one wins",
    ),
    field(
        "buckets.durability",
        Kind::Choice(&["synced", "buffered"]),
        "synced",
        "A write counts once it is synced to disk, or with `buffered` once it is applied",
    ),
    field(
        "buckets.storage",
        Kind::Choice(&["disk", "memory"]),
        "disk",
        "Where records live; a bucket in `memory` is `buffered`",
    ),
    field(
        "buckets.ttl_seconds",
        Kind::Number(1, TTL_SECONDS_MAX as i64),
        "",
        "Time to live of writes that name none",
    ),
    field(
        "buckets.value_bytes_max",
        Kind::Number(1, VALUE_BYTES_MAX_MAX as i64),
        "1048576",
        "Longest value",
    ),
    field(
        "buckets.siblings_max",
        Kind::Number(1, SIBLINGS_MAX_MAX as i64),
        "100",
        "Most siblings that a client's put may leave",
    ),
];

/// The environment variable of a field: `limits.connections_max` is `TORC_LIMITS_CONNECTIONS_MAX`.
pub fn variable(field: &Field) -> String {
    format!("TORC_{}", field.name.replace('.', "_").to_uppercase())
}

/// The field of this path.
#[cfg(test)]
pub fn find(name: &str) -> Option<&'static Field> {
    FIELDS.iter().find(|field| field.name == name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_names_every_field_with_its_default_and_meaning() {
        let page = include_str!("../../../../docs/reference/configuration.md");
        for field in FIELDS.iter().chain(LISTED_FIELDS) {
            let short = field.name.rsplit_once('.').map_or(field.name, |parts| parts.1);
            let default = if field.default.is_empty() {
                String::new()
            } else {
                format!("`{}`", field.default)
            };
            let row = format!("| `{short}` | {default} | {} |", field.meaning);
            assert!(
                page.contains(&row),
                "docs/reference/configuration.md lacks the row:\n{row}"
            );
        }
    }
}
