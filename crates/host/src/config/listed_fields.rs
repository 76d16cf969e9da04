//! The fields of `[[members]]` and `[[buckets]]` entries, which only the file can set.

use torc_core::base::limits::{REPLICAS_MAX, SIBLINGS_MAX_MAX, TTL_SECONDS_MAX, VALUE_BYTES_MAX_MAX};
use torc_core::model::bucket::Eviction;

use super::fields::{CAPACITY, Field, Kind, PORT, field};

pub(crate) const LISTED_FIELDS: &[Field] = &[
    field("members.name", Kind::Text, "", "The node's name"),
    field(
        "members.host",
        Kind::Text,
        "127.0.0.1",
        "The address that it binds and advertises",
    ),
    field("members.base_port", PORT, "7000", "Its base port"),
    field("members.dc", Kind::Text, "dc1", "Its data centre"),
    field("members.rack", Kind::Text, "rack1", "Its rack"),
    field("members.machine", Kind::Text, "", "Its machine, if it shares one"),
    field("members.capacity", CAPACITY, "1", "Its share of the data when it joins"),
    field("buckets.name", Kind::Text, "", "1 to 64 of `a-z 0-9 _ -`"),
    field(
        "buckets.id",
        Kind::Number(16, u32::MAX as i64),
        "",
        "The bucket's number, if the cluster is founded with it; by default 16 for the first entry, 17 for the second, \
         and so on",
    ),
    field(
        "buckets.mode",
        Kind::Choice(&["available", "consistent"]),
        "available",
        "Or `consistent`, which ignores `r`, `w`, `strict`, `conflict`, `durability`, `storage` and `siblings_max`",
    ),
    field(
        "buckets.api",
        Kind::Choice(&["keys", "etcd"]),
        "keys",
        "Or `etcd`, for a consistent bucket that serves only [etcd's API](etcd.md)",
    ),
    field(
        "buckets.n",
        Kind::Number(1, REPLICAS_MAX as i64),
        "3",
        "The number of replicas",
    ),
    field(
        "buckets.r",
        Kind::Quorum,
        "quorum",
        "Replies that a read waits for: a number, or the name of a [quorum](http.md#parameters)",
    ),
    field(
        "buckets.w",
        Kind::Quorum,
        "quorum",
        "Acknowledgements that a write waits for",
    ),
    field(
        "buckets.strict",
        Kind::Flag,
        "false",
        "Whether requests are [strict](../guide/buckets.md#sloppy-and-strict-quorums) by default",
    ),
    field(
        "buckets.conflict",
        Kind::Choice(&["siblings", "lww", "merge"]),
        "siblings",
        "Keep all concurrent writes, or with `lww` let the last one win; `merge` adds counters and sets that merge",
    ),
    field(
        "buckets.durability",
        Kind::Choice(&["synced", "buffered"]),
        "synced",
        "A replica acknowledges a write once it is synced to disk, or with `buffered` once it is applied",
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
        "The TTL of writes that specify none",
    ),
    field(
        "buckets.value_bytes_max",
        Kind::Number(1, VALUE_BYTES_MAX_MAX as i64),
        "1048576",
        "The maximum size of a value",
    ),
    field(
        "buckets.siblings_max",
        Kind::Number(1, SIBLINGS_MAX_MAX as i64),
        "100",
        "The maximum number of siblings that a client's put may leave",
    ),
    field(
        "buckets.bytes_max",
        Kind::Size(1, 1 << 60),
        "",
        "The [size limit](../operations/sharing.md#quotas)",
    ),
    field(
        "buckets.eviction",
        Kind::Choice(&Eviction::NAMES),
        "noeviction",
        "Which keys it evicts at that size",
    ),
];
