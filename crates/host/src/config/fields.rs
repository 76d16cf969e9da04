//! Every configuration field, with its type, default and description. A test checks the tables of
//! `docs/reference/configuration.md` against this list.

use torc_core::base::limits::{PARTITIONS_MAX, PARTITIONS_MIN};
use torc_core::cluster::handshake::BASE_PORT_MAX;

use super::Allow;
pub(super) use super::field::field;
pub(crate) use super::field::{Field, Kind};
use super::section_fields::SECTION_FIELDS;

pub(super) const PORT: Kind = Kind::Number(1, BASE_PORT_MAX as i64);
pub(super) const CAPACITY: Kind = Kind::Number(1, 1_000_000);

/// The fields that the file and the environment can both set, in the manual's order.
pub(crate) const FIELDS: &[Field] = &{
    let mut all = [TOP_FIELDS[0]; TOP_FIELDS.len() + SECTION_FIELDS.len()];
    let (top, sections) = all.split_at_mut(TOP_FIELDS.len());
    top.copy_from_slice(TOP_FIELDS);
    sections.copy_from_slice(SECTION_FIELDS);
    all
};

/// The fields that stand before the file's first section.
const TOP_FIELDS: &[Field] = &[
    field(
        "cluster",
        Kind::Text,
        "torc",
        "The cluster's name; nodes of different clusters refuse each other",
    ),
    field(
        "name",
        Kind::Text,
        "n1",
        "This node's name, which is its identity and can't change",
    ),
    field(
        "dir",
        Kind::Text,
        "torc-data",
        "The data directory, relative to the working directory; a leading `~/` is the home directory",
    ),
    field("host", Kind::Text, "127.0.0.1", "The address to bind"),
    field(
        "advertise",
        Kind::Text,
        "",
        "`HOST` or `HOST:BASE_PORT` at which other nodes reach this one, if not `host` and `base_port`",
    ),
    field(
        "client_advertise",
        Kind::Text,
        "",
        "`HOST` or `HOST:BASE_PORT` given to Sentinel and Cluster clients, if not `advertise`; they use BASE_PORT + 3 \
         ([more](../guide/connect.md))",
    ),
    field(
        "base_port",
        PORT,
        "7000",
        "Peers connect to this port + 1, HTTP clients to + 2, Redis clients to + 3, DynamoDB clients to + 4, memcached \
         clients to + 5",
    ),
    field(
        "http_hosts",
        Kind::Hosts,
        "[]",
        "Host names besides `localhost` that a reverse proxy on this machine forwards to the HTTP port",
    ),
    field(
        "join",
        Kind::Addresses,
        "[]",
        "Peer addresses of any members, as `HOST:PORT`; if empty, a node without data founds a cluster \
         ([more](#founding-and-joining))",
    ),
    field("dc", Kind::Text, "dc1", "This node's data centre"),
    field("rack", Kind::Text, "rack1", "The rack; replicas are spread over racks"),
    field(
        "machine",
        Kind::Text,
        "",
        "The machine that this node shares with others, by default the node's own name; replicas are spread over \
         machines ([more](../operations/machines.md))",
    ),
    field(
        "capacity",
        CAPACITY,
        "1",
        "This node's relative share of the data when it joins; change it later with `torc cluster set-capacity`",
    ),
    field(
        "shards",
        Kind::Number(0, 64),
        "0",
        "Threads for clients and the core: with 1, one thread does both; with more, the first runs the core and the \
         others serve clients; 0 takes half of the processors that the node may use, from 1 to 8",
    ),
    field(
        "memory_max",
        Kind::Size(32 << 20, 1 << 50),
        "1GiB",
        "The memory budget for cached records, table blocks and indexes, 32MiB or more; the process takes up to 150 \
         MiB on top. Under a cgroup's limit the default is about half of that ([more](#memory))",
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
        "Disk space kept for deletes and repair, on top of the reserve for flushes and compactions ([full \
         disks](../operations/overload.md#full-disks))",
    ),
    field(
        "partitions",
        Kind::Number(PARTITIONS_MIN as i64, PARTITIONS_MAX as i64),
        "256",
        "Partitions of the ring, fixed when the cluster is founded",
    ),
    field(
        "storage",
        Kind::Choice(&["disk", "memory"]),
        "disk",
        "Where `default` and an available bucket `redis` keep their records, fixed when the cluster is founded",
    ),
    field(
        "redis",
        Kind::Choice(&["available", "consistent"]),
        "consistent",
        "The mode of database 0 in a cluster that this node founds. Settings that only an available bucket has imply \
         `available` ([more](redis.md#databases))",
    ),
    field(
        "redis_cluster",
        Kind::Flag,
        "false",
        "Answer `CLUSTER` for Redis Cluster clients; the same on every node ([more](../guide/connect.md))",
    ),
    field(
        "redis_cluster_leaders",
        Kind::Flag,
        "false",
        "With `redis_cluster`, announce each leader of database 0 as a primary \
         ([more](../guide/connect.md#one-primary-for-each-leader))",
    ),
    field(
        "redis_cluster_redirects",
        Kind::Flag,
        "false",
        "With `redis_cluster`, redirect go-redis before the node stops ([more](../guide/connect.md#restarts))",
    ),
    field(
        "redis_cluster_stale_reads",
        Kind::Flag,
        "false",
        "With `redis_cluster`, let `READONLY` make reads stale ([more](redis.md#stale-reads))",
    ),
    field(
        "redis_flushall",
        Kind::Choice(&["bucket", "all"]),
        "bucket",
        "What `FLUSHALL` empties: the connection's `bucket` if no other database has keys, or `all` databases; the \
         same on every node ([more](redis.md#flushall))",
    ),
    field(
        "sentinel_names",
        Kind::Names,
        "[]",
        "The master names for which the node answers as a Sentinel; if empty, `mymaster` and the cluster's name",
    ),
    field(
        "secret",
        Kind::Text,
        "",
        "Seals contexts and cursors against forgery: 16 characters or more, the same on every node \
         ([more](#the-secret))",
    ),
    field(
        "secret_other",
        Kind::Text,
        "",
        "A second secret that is also accepted, for rotating `secret`",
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
        "Log requests slower than this, with client, bucket and shortened key, including Redis commands that run \
         in parts (`KEYS`, `DBSIZE`); 0 logs none",
    ),
    field(
        "feed_seconds",
        Kind::Number(2, 31_536_000),
        "86400",
        "How long a consistent bucket keeps its [change feed](../guide/watch.md), and goes on writing it after the \
         last watch or backup; for backups at least twice `backup.every_hours`",
    ),
    field(
        "group_bytes_max",
        Kind::Size(1 << 20, 1 << 40),
        "4GiB",
        "The size above which a Raft group of a consistent bucket is [split](../guide/split-buckets.md#splits)",
    ),
    field("console", Kind::Flag, "true", "Serve the web console at `/console/`"),
    field(
        "upgrade_hold",
        Kind::Flag,
        "false",
        "Keep the previous release's features and formats until `torc cluster upgrade finalize` \
         ([more](../operations/upgrades.md#hold-an-upgrade))",
    ),
    field(
        "allow_faults",
        Kind::Flag,
        "false",
        "Serve `POST /v1/faults`; for tests only",
    ),
    field(
        "insecure",
        Kind::Flag,
        "false",
        "Allow binding to an address that others can reach, although the node is not secured",
    ),
    field(
        "token_file",
        Kind::Text,
        "",
        "The cluster's token, which secures the node and its links ([more](../operations/security.md))",
    ),
    field(
        "password_file",
        Kind::Text,
        "",
        "Passwords of the user `default` at this node, one a line; secures the node",
    ),
    field(
        "admin_socket",
        Kind::Text,
        "",
        "Where a secured node serves the HTTP API to root and its own account, if not `DIR/admin.sock`",
    ),
    field(
        "allow",
        Kind::Choices(&Allow::NAMES),
        "[]",
        "Exceptions of a secured node: `plain_clients`, `public_metrics`, `anonymous`, `plain_peers`",
    ),
];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::listed_fields::LISTED_FIELDS;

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
