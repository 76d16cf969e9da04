//! The fields within the file's sections, such as `[limits]` and `[backup]`.

use super::field::{Field, Kind, field};

const GIB: u64 = 1 << 30;

/// In the manual's order.
pub(super) const SECTION_FIELDS: &[Field] = &[
    field(
        "tls.names",
        Kind::Subjects,
        "[]",
        "More host names or addresses for the certificate that clients see, such as a load balancer's",
    ),
    field(
        "tls.cert_file",
        Kind::Text,
        "",
        "Your own certificate chain for clients, in PEM, instead of one from the cluster's authority",
    ),
    field("tls.key_file", Kind::Text, "", "The private key of `tls.cert_file`"),
    field(
        "tls.peer_ca_file",
        Kind::Text,
        "",
        "Your own authorities for links between nodes, in PEM",
    ),
    field(
        "tls.peer_cert_file",
        Kind::Text,
        "",
        "This node's certificate chain for those links; secures the node",
    ),
    field(
        "tls.peer_key_file",
        Kind::Text,
        "",
        "The private key of `tls.peer_cert_file`",
    ),
    field(
        "tls.peer_name",
        Kind::Text,
        "",
        "The DNS name that both ends of such a link must have in their certificates",
    ),
    field(
        "backup.to",
        Kind::Text,
        "",
        "The target: a folder that all nodes share, or `s3://BUCKET/PREFIX`",
    ),
    field(
        "backup.endpoint",
        Kind::Text,
        "",
        "The URL of an S3 server other than AWS's",
    ),
    field("backup.region", Kind::Text, "us-east-1", "The region of the S3 bucket"),
    field(
        "backup.credentials",
        Kind::Choice(&["file", "role"]),
        "file",
        "With `role`, S3's credentials are those of the machine, the pod, or the `AWS_` variables",
    ),
    field(
        "backup.credentials_file",
        Kind::Text,
        "",
        "A file with the lines `aws_access_key_id = …` and `aws_secret_access_key = …`",
    ),
    field(
        "backup.ca_file",
        Kind::Text,
        "",
        "The certificates, as PEM, of authorities to trust for S3 besides the system's",
    ),
    field(
        "backup.key_file",
        Kind::Text,
        "",
        "Keys, one a line: the first encrypts, all decrypt. `torc backup key FILE` makes one",
    ),
    field(
        "backup.every_hours",
        Kind::Number(0, 8_760),
        "0",
        "Begin a backup this often; 0: only on request",
    ),
    field(
        "backup.full_every_days",
        Kind::Number(0, 3_650),
        "7",
        "A backup is a full one when the last full one is this old",
    ),
    field(
        "backup.keep_days",
        Kind::Number(0, 36_500),
        "0",
        "Delete backups that are older, but for the last two full ones; 0 deletes nothing",
    ),
    field(
        "backup.bytes_per_second",
        Kind::Size(0, 1024 * GIB),
        "16MiB",
        "The pace of backups and verifications at each node; 0 for no limit",
    ),
    field(
        "backup.patience_seconds",
        Kind::Number(1, 86_400),
        "600",
        "How long a job waits for a bucket's quorum; it waits as long for the target, but at most two minutes a \
         request",
    ),
    field(
        "memcached.bucket",
        Kind::Text,
        "",
        "The consistent bucket that the [memcached port](memcached.md) serves. Without one the port is closed",
    ),
    field(
        "etcd.ports",
        Kind::Ports,
        "[]",
        "The ports that serve [etcd's API](etcd.md), each as `PORT=BUCKET`",
    ),
    field(
        "etcd.client_ca_file",
        Kind::Text,
        "",
        "The authorities, in PEM, whose client certificates those ports take. A certificate's common name is a user",
    ),
    field(
        "etcd.progress_seconds",
        Kind::Number(1, 3_600),
        "5",
        "How often a watch without events is told the revision, if it has asked for progress notifications",
    ),
    field(
        "dynamodb.enabled",
        Kind::Flag,
        "true",
        "Serve the DynamoDB port. With `insecure` or `anonymous` the default is `false`",
    ),
    field(
        "dynamodb.lenient",
        Kind::Flag,
        "false",
        "Store and show settings that have no effect, instead of refusing them: encryption, resource policies, and \
         point-in-time recovery without backups",
    ),
    field(
        "dynamodb.retry_once",
        Kind::Flag,
        "true",
        "Apply a write once however often its SDK retries it, at the cost of a record that is kept for ten minutes",
    ),
    field(
        "dynamodb.stale_reads",
        Kind::Flag,
        "false",
        "Answer reads without `ConsistentRead` from this node's own replica, without asking the leader first",
    ),
    field(
        "dynamodb.cors_origins",
        Kind::Origins,
        "[]",
        "Web pages that may use the port although no key is needed, such as `http://localhost:3000`, or `*` for all",
    ),
    field(
        "clock.offset_ms",
        Kind::Number(-86_400_000, 86_400_000),
        "0",
        "Skew this node's clock by this many milliseconds; needs `allow_faults`",
    ),
    field(
        "limits.connections_max",
        Kind::Number(1, 1_000_000),
        "10000",
        "Concurrent client connections; fewer if the open-file limit or `memory_max` is too low",
    ),
    field(
        "limits.output_bytes_max",
        Kind::Size(0, 64 * GIB),
        "0",
        "Close a Redis connection with more unsent replies than this; with 0, only `in_flight_bytes_max` applies",
    ),
    field(
        "limits.in_flight_bytes_max",
        Kind::Size(1 << 20, 1 << 50),
        "256MiB",
        "Memory that client connections share beyond 16 KiB each, for pending requests, long replies from replicas and \
         unread responses; a request that does not fit gets `busy`",
    ),
    field(
        "limits.idle_seconds_max",
        Kind::Number(0, 31_536_000),
        "3600",
        "Close a client connection that is idle for this long; 0 means never. Unless this is set, the Redis and \
         memcached ports close none",
    ),
    field(
        "limits.transfer_seconds_max",
        Kind::Number(1, 31_536_000),
        "60",
        "Close a client connection that takes this long to send a request, or reads no responses for this long; a \
         tenth of it while memory is short",
    ),
    field(
        "limits.running_max",
        Kind::Number(1, 65_536),
        "4096",
        "Client requests that run concurrently; further ones queue",
    ),
    field(
        "limits.waiting_ms_max",
        Kind::Number(1, 60_000),
        "500",
        "How long a client request may queue before it gets `busy`",
    ),
    field(
        "limits.peer_queue_bytes_max",
        Kind::Size(1 << 20, 64 * GIB),
        "64MiB",
        "Unsent messages to one peer; client requests are delayed or refused before this, and beyond it the connection \
         is reset",
    ),
    field(
        "scaling.mode",
        Kind::Choice(&["off", "propose", "apply"]),
        "off",
        "`propose` only reports how many nodes there should be; `apply` also acts on it",
    ),
    field(
        "scaling.min",
        Kind::Number(1, 1_000),
        "3",
        "The minimum number of nodes; a bucket with more replicas raises it",
    ),
    field(
        "scaling.max",
        Kind::Number(1, 1_000),
        "9",
        "The maximum number of nodes to order",
    ),
    field(
        "scaling.busy_percent_max",
        Kind::Number(1, 100),
        "70",
        "Grow when the nodes are busier than this on average",
    ),
    field(
        "scaling.disk_percent_max",
        Kind::Number(1, 100),
        "75",
        "Grow when two disks are fuller than this",
    ),
    field(
        "scaling.grow_after_seconds",
        Kind::Number(1, 86_400),
        "180",
        "How long either condition must last",
    ),
    field(
        "scaling.rest_seconds",
        Kind::Number(1, 86_400),
        "600",
        "The cooldown: decide nothing until all nodes have been up, and nothing has moved, for this long",
    ),
    field(
        "scaling.shrink_after_seconds",
        Kind::Number(1, 86_400),
        "1800",
        "Shrink when fewer nodes would have been enough for this long",
    ),
    field(
        "scaling.command",
        Kind::Text,
        "",
        "An executor: an `sh` command line that makes `$SCALE_NODES` nodes run",
    ),
    field(
        "scaling.webhook",
        Kind::Text,
        "",
        "An executor: an http URL that receives each order by POST",
    ),
    field(
        "scaling.kubernetes",
        Kind::Text,
        "",
        "An executor: `statefulset/NAME` in a pod, or the http URL of its scale subresource behind `kubectl proxy`",
    ),
];
