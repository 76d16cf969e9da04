//! Every kind of *finding*: a problem that Torc detects and reports to operators. Their dashboards rely on the names of
//! findings and of alerts, so add, but don't rename. A row has the fields of a [`Kind`]:
//!
//! ```text
//! CONSTANT = name, severity, source, page of the manual[, alert NAME after TIME [Or|Unless EXPRESSION]]:
//!     meaning,
//!     remedy;
//! ```

use super::{Alert, Condition, Kind, Source};
use crate::http::api::Severity;

macro_rules! table {
    (@some) => { None };
    (@some $value:expr) => { Some($value) };
    (@condition) => { Condition::Found };
    (@condition $word:ident $expression:literal) => { Condition::$word($expression) };
    ($(
        $constant:ident = $name:literal, $severity:ident, $source:ident, $manual:literal
        $(, alert $alert:literal after $after:literal $($word:ident $expression:literal)?)?:
        $meaning:literal, $remedy:literal;
    )+) => {
        $(pub static $constant: Kind = Kind {
            name: $name,
            severity: Severity::$severity,
            source: Source::$source,
            meaning: $meaning,
            remedy: $remedy,
            manual: $manual,
            alert: table!(@some $(Alert {
                name: $alert,
                after: $after,
                condition: table!(@condition $($word $expression)?),
            })?),
        };)+

        pub static ALL: &[&Kind] = &[$(&$constant),+];
    };
}

table! {
    // Members and buckets
    NOT_READY = "not_ready", Critical, Node, "operations/monitoring.md#what-to-look-at-first",
        alert "TorcNotReady" after "10m":
        "the node is up but not ready",
        "Wait if it is rebuilding. Otherwise repair what it names: its clock, its store, or the other nodes.";
    CRASH_LOOP = "crash_loop", Critical, Node, "operations/monitoring.md#restarts",
        alert "TorcCrashLoop" after "0m":
        "the node crashes or is restarted again and again",
        "Find what ends it: look at the end of each run in its log, at its supervisor's probes, and in the kernel's \
         log for a lack of memory.";
    MEMBER_DOWN = "member_down", Critical, Node, "operations/cluster-changes.md#remove-a-lost-node",
        alert "TorcMemberSuspect" after "5m":
        "gossip calls a member suspect or dead",
        "Start it, or repair the network: it then gets what it has missed. Only if it is lost permanently: `torc \
         cluster remove NODE`.";
    PEER_UNREACHABLE = "peer_unreachable", Warning, Node, "operations/cluster-changes.md#troubleshooting",
        alert "TorcPeerUnreachable" after "5m":
        "the node can't reach a member",
        "If several nodes say so, that member or its network is down. If only this one does, look at its own network \
         and its log.";
    PEER_AVOIDED = "peer_avoided", Critical, Node, "operations/overload.md#slow-and-hung-peers",
        alert "TorcPeerAvoided" after "5m":
        "reads avoid a member that is alive but slow",
        "Look at that member's disk, its CPU and the network to it.";
    NODE_PAUSES = "node_pauses", Warning, Node, "internals/gossip.md",
        alert "TorcLocalHealth" after "4m":
        "for a minute the node has paused at times, or reached few of the others",
        "Look for pauses of the machine: steal time, swap, a disk that hangs. Otherwise look at its network.";
    CLOCK_OFF = "clock_off", Warning, Node, "internals/versions.md#clock-skew",
        alert "TorcClockOff" after "5m":
        "the node's clock is more than 2 s off the others'",
        "Repair its time service. Beyond 10 s the node stamps no writes.";
    REQUEST_IDS_REFUSED = "request_ids_refused", Critical, Node, "guide/conflicts.md#clocks-and-expiry",
        alert "TorcRequestIdsRefused" after "1m":
        "the node refuses writes with a request id in available buckets, since it can't tell whose clock is right",
        "Set the clocks of all nodes right, or bring back the nodes that are down.";
    DATA_CENTRE_BEHIND = "data_centre_behind", Warning, Node, "operations/data-centres.md#how-far-a-site-is-behind",
        alert "TorcDataCentreBehind" after "5m":
        "another data centre may lack writes of this node that are over a minute old",
        "Repair or widen the link, and see that anti-entropy is not paused. Until it has caught up, don't switch this \
         data centre off.";
    LOCAL_QUORUM_FRAGILE = "local_quorum_fragile", Warning, Cluster, "operations/data-centres.md#place-the-buckets",
        alert "TorcLocalQuorumFragile" after "1h":
        "a bucket's local quorum needs all its replicas in a data centre, so one dead node fails requests",
        "Give it three copies in each data centre that uses it: `torc bucket set BUCKET --placement DC=3,...`.";
    DATA_CENTRE_UNUSED = "data_centre_unused", Warning, Cluster, "operations/data-centres.md#add-a-site",
        alert "TorcDataCentreUnused" after "1h":
        "a data centre has joined and holds nothing, since the buckets stay where they are until you choose",
        "Give the buckets that it is to serve a `--placement` there, or run `torc cluster apply --spread`. If it is to \
         hold nothing, run `torc cluster pin DC`.";
    QUOTA_NEAR = "quota_near", Warning, Node, "operations/sharing.md#quotas",
        alert "TorcQuotaNear" after "5m":
        "a bucket or a table uses over four fifths of its bytes_max or its requests_max",
        "Raise the quota with `torc bucket set`, or find the busy client with `torc top`.";
    NO_MAJORITY = "no_majority", Warning, Node, "operations/recovery.md#rescue-the-cluster-group",
        alert "TorcGroupWithoutMajority" after "5m":
        "the node reaches no majority of the cluster group, so members, buckets and users can't change",
        "Start the voters that are down, or repair the network. `torc cluster status` names them, and says what to do \
         if they are lost.";
    SOURCES_INCOMPLETE = "sources_incomplete", Warning, Node, "operations/recovery.md#a-wiped-disk",
        alert "TorcSourcesIncomplete" after "0m":
        "within the last hour a repair, rebuild or move has found too few complete replicas, so writes may be missing",
        "The log names the buckets or keys. Check them, and restore what they lack from a backup. Replace one disk at \
         a time.";
    GROUP_DIVERGED = "group_diverged", Critical, Node, "operations/recovery.md#a-restored-disk",
        alert "TorcGroupDiverged" after "0m":
        "within the last hour a Raft group has lost committed entries, because a disk has gone back in time",
        "The log names the bucket whose last writes are lost. If it names none, check the members, buckets and users, \
         and make the lost changes again. Wipe disks rather than restore them.";
    BUCKET_STOPPED = "bucket_stopped", Critical, Cluster, "operations/recovery.md#rescue-a-consistent-bucket",
        alert "TorcBucketStopped" after "1m" Unless
        "on (job, bucket, first_slot) torc_raft_has_leader == 1":
        "a consistent bucket has no leader, and serves no requests",
        "Start the nodes that `torc cluster status` names. Only if most of them are lost permanently, rescue the \
         bucket.";
    BUCKET_DEGRADED = "bucket_degraded", Warning, Cluster, "operations/cluster-changes.md#consistent-buckets",
        alert "TorcBucketDegraded" after "15m":
        "a consistent bucket lacks a voter",
        "Start or replace the node that `torc cluster status` names, before another one fails.";
    BUCKET_HALF_LOADED = "bucket_half_loaded", Critical, Cluster, "guide/etcd.md#move-from-an-etcd",
        alert "TorcBucketHalfLoaded" after "15m":
        "an etcd bucket has only a part of its keys, and serves no requests",
        "Wait if `torc load` is running. Otherwise run it again; if the source has changed since, drop the bucket \
         and create it first.";
    STANDBY_BEHIND = "standby_behind", Warning, Node, "operations/standby.md#watch-it",
        alert "TorcStandbyBehind" after "5m":
        "a standby is more than a minute behind its source, or a copy has stood still for that long",
        "Start `torc load --follow` again, or repair its link to the source. Drop a copy that is no longer wanted.";
    SWITCH_UNFINISHED = "switch_unfinished", Critical, Node, "operations/standby.md#switch",
        alert "TorcSwitchUnfinished" after "1m":
        "a switch or a conversion has broken off, so its source may serve no requests",
        "Run `torc bucket switch` or `torc bucket convert` again. With --abort it takes the work back.";
    DATABASE_WITHOUT_BUCKET = "database_without_bucket", Warning, Cluster, "reference/redis.md#databases",
        alert "TorcDatabaseWithoutBucket" after "5m":
        "the bucket of a Redis database does not exist, so all commands on its keys fail",
        "Create or restore the bucket, or give the database another one: `torc cluster set-database NUMBER BUCKET`.";
    SPLIT_BLOCKED = "split_blocked", Warning, Cluster, "guide/split-buckets.md#splits",
        alert "TorcSplitBlocked" after "15m":
        "a group of a split bucket can't split, and may outgrow its disks",
        "Start or replace the nodes that `torc status` names, or free space on them. If the cluster has all the \
         groups that it may have, raise group_bytes_max. If keys lie unevenly, spread them over more tags, or raise \
         group_bytes_max.";
    SPLIT_DECLINED = "split_declined", Warning, Cluster, "guide/split-buckets.md#when-a-bucket-stays-whole",
        alert "TorcSplitDeclined" after "15m":
        "a consistent bucket outgrows its nodes or its leader, and does not split because that would hurt its clients",
        "Give keys that are used together a common {tag}, and move locks to a bucket of their own. \
         `torc bucket set NAME --groups 8` splits it all the same, `--groups auto` lets it split by size, and \
         `--groups never` ends this finding.";
    BUCKET_CANNOT_SPLIT = "bucket_cannot_split", Warning, Cluster, "guide/split-buckets.md#when-a-bucket-stays-whole",
        alert "TorcBucketCannotSplit" after "15m":
        "a consistent bucket of an earlier release outgrows its nodes, and can't split",
        "Convert it while it serves: `torc bucket convert NAME`. If its disks have room for it, raise group_bytes_max.";
    SLOT_TOO_LARGE = "slot_too_large", Warning, Cluster, "guide/split-buckets.md#splits",
        alert "TorcSlotTooLarge" after "15m":
        "one slot keeps a group above group_bytes_max or its leader busy, and no split can divide a slot",
        "Spread its data over more tags, keys or partition keys; CLUSTER KEYSLOT tells the slot of a key. If the \
         disks have room for it, raise group_bytes_max.";
    GROUP_UNRECONCILED = "group_unreconciled", Critical, Cluster, "operations/recovery.md#split-buckets",
        alert "TorcGroupUnreconciled" after "5m":
        "after a rescue, a group of a split bucket serves no client until all groups agree on their shared records",
        "That takes seconds once every group of the bucket has a leader. Start the nodes that `torc status` names, or \
         rescue the remaining groups.";
    CHANGE_BLOCKED = "change_blocked", Warning, Node, "operations/cluster-changes.md#troubleshooting",
        alert "TorcChangeBlocked" after "15m":
        "partitions can't move",
        "`torc cluster status` names the nodes that are in the way, and says what to do.";
    CHANGE_ABORTED = "change_aborted", Warning, Cluster, "operations/cluster-changes.md#abort-a-change",
        alert "TorcChangeAborted" after "1h":
        "a change of the members was aborted, so shares may be uneven, and lost copies are not replaced",
        "Resume it: `torc cluster apply`.";
    TOO_FEW_NODES = "too_few_nodes", Warning, Cluster, "operations/cluster-changes.md#grow",
        alert "TorcTooFewNodes" after "1h":
        "buckets ask for more copies than there are nodes",
        "Add nodes, or lower the buckets' n.";
    REPLICAS_SHARE_MACHINE = "replicas_share_machine", Warning, Cluster, "operations/machines.md#placement",
        alert "TorcReplicasShareMachine" after "1h":
        "several replicas of a partition are on one machine, and fail together",
        "Wait if partitions are moving. Otherwise add machines, so that each data centre and rack has one for each of \
         its replicas. Nodes of one machine must name the same dc and rack.";
    UPGRADE_HELD = "upgrade_held", Warning, Cluster, "operations/upgrades.md#hold-an-upgrade",
        alert "TorcUpgradeHeld" after "15m":
        "an upgrade has been held for over a week, so the new release's features are still off",
        "If the new release works, run `torc cluster upgrade finalize`. Otherwise go back to the previous release.";
    SINGLE_NODE = "single_node", Notice, Cluster, "operations/cluster-changes.md#grow":
        "the cluster has one node, so each record has one copy",
        "Add two nodes. Until then, only a backup survives the loss of this disk.";
    JOIN_IGNORED = "join_ignored", Warning, Node, "reference/configuration.md#founding-and-joining",
        alert "TorcJoinIgnored" after "15m":
        "the node is a cluster of its own, although `join` names others",
        "Decide which cluster it belongs to, before clients write to both.";
    SCALING_FAILS = "scaling_fails", Warning, Node, "operations/autoscaling.md#executors",
        alert "TorcOrdersFail" after "10m":
        "the autoscaler's executor fails",
        "Fix the command, the webhook or the StatefulSet. The order is repeated.";

    // Clients
    REQUESTS_FAIL = "requests_fail", Critical, Node, "operations/monitoring.md#what-to-look-at-first",
        alert "TorcWritesFail" after "5m" Or
        "sum by (job, instance) (rate(torc_requests_total{outcome=~\"failed|unknown\"}[5m])) > 0.01 * sum by (job, \
         instance) (rate(torc_requests_total[5m]))":
        "more than 1 % of the node's requests fail, or have an unknown outcome",
        "The other findings say why. If there are none, the clients' errors do: look for a bucket at its size, or \
         scripts that run too long.";
    REQUESTS_SLOW = "requests_slow", Warning, Node, "operations/overload.md#slow-disks",
        alert "TorcSlow" after "10m" Or
        "histogram_quantile(0.99, sum by (job, instance, operation, le) \
         (rate(torc_request_duration_seconds_bucket{operation=~\"get|view|put|delete|update|call\"}[5m]))) > 0.1":
        "for a minute, more than 1 % of the node's requests have taken over 100 ms",
        "Look at the node's syncs and its peers' queues, and for a consistent bucket at its leader. The console \
         lists slow requests.";
    CLIENTS_WAIT = "clients_wait", Warning, Node, "operations/overload.md#admission-control",
        alert "TorcQueueStands" after "2m":
        "clients wait before they are served",
        "The node is at limits.running_max. Look at its syncs, its CPU and its hot keys, or add nodes.";
    LOAD_SHED = "load_shed", Critical, Node, "operations/overload.md#admission-control",
        alert "TorcBusy" after "5m" Or
        "sum by (job, instance) (rate(torc_shed_total[5m])) > 0":
        "the node is shedding load",
        "Add nodes, or find the source of the load among the hot keys of `torc status --verbose`.";
    CONNECTIONS_REFUSED = "connections_refused", Warning, Node, "operations/overload.md#client-connections",
        alert "TorcConnectionsRefused" after "5m":
        "the node has turned clients away within the last minute, since it has as many connections as it takes",
        "Look for a client that leaks connections, or raise limits.connections_max and the limit of open files.";
    PORT_CLOSED = "port_closed", Warning, Node, "reference/configuration.md",
        alert "TorcPortClosed" after "15m":
        "a protocol is turned on, and is not served",
        "Free the port and restart the node, or turn the protocol off.";

    // The disk
    STORE_OUT_OF_SERVICE = "store_out_of_service", Critical, Node, "operations/recovery.md#a-node-that-cant-start",
        alert "TorcStoreOutOfService" after "0m":
        "the node's store has failed, and takes no writes",
        "The log says why. Restart the node; if its data can't be opened, start it with `torc serve --rebuild`.";
    STORE_FILES_MISSING = "store_files_missing", Critical, Node, "operations/recovery.md#deleted-files",
        alert "TorcStoreFilesMissing" after "0m":
        "files that the node needs to start are missing from its data directory, or were within the last hour",
        "Stop whatever deletes or changes files there, such as a job that cleans up `*.log`. Don't stop the node \
         unless the cause says that all of them are saved.";
    START_BLOCKED = "start_blocked", Critical, Node, "operations/monitoring.md#the-next-start",
        alert "TorcStartBlocked" after "5m":
        "the node runs, but could not start again: it can't use its data directory, its configuration or a secret",
        "Keep the node running, and do what the cause says. No restart is needed.";
    DISK_FULL = "disk_full", Critical, Node, "operations/overload.md#full-disks",
        alert "TorcDiskFull" after "1m":
        "the node refuses values for lack of space",
        "Free space, delete data or add nodes. No restart is needed.";
    DISK_LOW = "disk_low", Warning, Node, "operations/overload.md#full-disks",
        alert "TorcDiskFillsUp" after "1h" Or
        "predict_linear(torc_store_free_bytes[6h], 24 * 3600) < torc_store_free_bytes_min":
        "the node's disk will soon be too full for writes",
        "Free space or add nodes. Below free_space_min new values are refused, while deletes and repair continue.";
    HISTORY_DROPPED = "history_dropped", Warning, Node, "guide/watch.md#the-change-feed",
        alert "TorcHistoryDropped" after "0m":
        "within the last hour, full disks have cost records of a change feed or a table's stream",
        "Free space, then run `torc backup now`: a restore can't reach a moment in the gap. Watchers and readers of \
         streams must read anew.";
    DISK_SLOW = "disk_slow", Warning, Node, "operations/overload.md#slow-disks",
        alert "TorcDiskSlow" after "5m":
        "the node's syncs are slow",
        "Look at the disk, and at what else uses it.";
    WRITES_SLOWED = "writes_slowed", Notice, Node, "operations/overload.md#slowed-writes":
        "writes come faster than the store's flushes, compactions or cleaning can follow, so it holds them back",
        "Nothing, during a bulk load. If it lasts, add nodes, or give this one a faster disk or more processors.";
    DISK_ERRORS = "disk_errors", Warning, Node, "operations/recovery.md#io-errors",
        alert "TorcDiskReadsFail" after "0m":
        "the node's disk has returned I/O errors within the last hour, or has corrupted the write-ahead log",
        "The node repairs lasting corruption from other replicas. Look at the kernel's log, and replace the disk if it \
         recurs.";
    DISK_HAD_ERRORS = "disk_had_errors", Notice, Node, "operations/recovery.md#io-errors":
        "the same, since the node's start but not within the last hour",
        "Look at the kernel's log, and replace the disk if it recurs.";
    DAMAGE_FOUND = "damage_found", Warning, Node, "operations/recovery.md#corruption",
        alert "TorcDamage" after "0m":
        "the node has found corrupt data on its disk within the last hour",
        "The node fetches what it lacks from other replicas, and has another finding if it can't. Corruption tends to \
         recur: check the disk, and plan to replace it.";
    DAMAGE_UNREPAIRED = "damage_unrepaired", Critical, Node,
        "operations/recovery.md#what-is-not-repaired-automatically",
        alert "TorcDamageStays" after "30m":
        "corrupt records are not repaired yet",
        "If this lasts, the other replicas are down or corrupt too, or there are none. Bring the other nodes back.";
    RECORDS_LOST = "records_lost", Critical, Node, "operations/recovery.md#lost-records",
        alert "TorcRecordsLost" after "0m":
        "records of the node are corrupt or gone, and no other replica has a good copy",
        "Check the disks, and note the ID of the last good backup. Run `torc admin scrub --drop-lost` at each node \
         that says so, then write the keys again or restore that backup.";
    SCRUB_OVERDUE = "scrub_overdue", Warning, Node, "operations/recovery.md#scrub",
        alert "TorcScrubOverdue" after "1h":
        "no scrub has finished at the node for a week",
        "`torc admin scrub` shows whether it is paused, or held back by its --rate.";
    BACKLOG_GROWS = "backlog_grows", Warning, Node, "internals/pacing.md#backlogs",
        alert "TorcBacklogGrows" after "10m":
        "the backlog of background work has grown for an hour",
        "Bring back nodes that are down, and lift a pause or --rate of `torc admin WORK`. Otherwise add nodes.";
    SWEEP_FAILS = "sweep_fails", Warning, Node, "internals/transactions.md#failures-of-the-sweep",
        alert "TorcSweepFails" after "5m":
        "background work of a consistent bucket, such as expiry, has kept failing at its leader for half a minute",
        "The finding names the task and the cause. Follow the findings about corrupt records, slow disks or stopped \
         groups. The leader tries again by itself.";
    WORK_PAUSED = "work_paused", Warning, Node, "reference/cli.md#background-work",
        alert "TorcBackgroundWorkPaused" after "6h":
        "background work is paused",
        "Resume it at that node: `torc admin WORK --resume`.";
    GC_BLOCKED = "gc_blocked", Warning, Node, "internals/tombstone-gc.md",
        alert "TorcReapingBlocked" after "10m":
        "tombstone GC has been blocked for a day",
        "Bring the node back that blocks it, or let that deliver its hints.";
    FOLD_FAILS = "fold_fails", Warning, Node, "internals/counters.md#folds",
        alert "TorcFoldFails" after "15m":
        "the node keeps failing to fold the old shares of a counter, which refuses increments once it has too many",
        "Bring back or remove the nodes that are down, and let moves, rebuilds and repairs finish. The next \
         increment then folds the counter.";
    CONTEXT_TOO_LONG = "context_too_long", Warning, Node, "internals/versions.md#bounds",
        alert "TorcContextsTooLong" after "0m":
        "a write has left a context above its bound within the last ten minutes",
        "Have clients write with the context that they have read, and find what restarts so often.";
    CONTEXT_PRUNED = "context_pruned", Critical, Node, "internals/versions.md#bounds",
        alert "TorcContextsPruned" after "0m":
        "the node has pruned contexts within the last hour, so overwritten values may come back",
        "The log names the key. Find what restarts so often, and bring back replicas that are down, so that contexts \
         can be folded.";
    LOG_DROPS_LINES = "log_drops_lines", Warning, Node, "operations/monitoring.md#the-log",
        alert "TorcLogDropsLines" after "0m":
        "the node has dropped log lines within the last 15 minutes",
        "Whatever reads its stderr, or the disk of its log file, does not keep up. Requests are not affected.";

    // Backups
    BACKUP_OVERDUE = "backup_overdue", Critical, Cluster, "operations/backup.md#when-it-fails",
        alert "TorcBackupOld" after "1h":
        "a scheduled backup is overdue",
        "`torc backup status` says why. Fix that, and run `torc backup now`.";
    BACKUP_FAILED = "backup_failed", Warning, Cluster, "operations/backup.md#when-it-fails",
        alert "TorcBackupFails" after "0m":
        "the last backup has failed, or a verification since the last good one",
        "Fix what it names, and run `torc backup now`.";
    BACKUP_UNUSABLE = "backup_unusable", Critical, Node, "operations/backup.md#when-it-fails",
        alert "TorcBackupUnusable" after "10m":
        "the node can't use its target, key or credentials for backups",
        "Fix what it names: a file, the folder, or the credentials and their rights. No restart is needed unless a \
         setting changes.";
    BACKUP_LOST = "backup_lost", Critical, Node, "operations/backup.md#when-it-fails",
        alert "TorcBackupLost" after "15m":
        "the last good backup may not restore: it is gone from the target, a file is corrupt, or the key is another",
        "See that the target is mounted, and that all nodes have the right one and all keys. Then run \
         `torc backup now`.";
    BACKUP_PARTIAL = "backup_partial", Warning, Cluster, "operations/data-centres.md#backups",
        alert "TorcBackupPartial" after "5m":
        "the last good backup was read in one data centre alone, and may lack the writes of the others",
        "Once the other data centres are back or removed, run `torc backup now`. Until then no old backup is deleted.";
    BACKUP_UNDELETED = "backup_undeleted", Warning, Cluster, "operations/backup.md#keeping-backups",
        alert "TorcBackupUndeleted" after "1h":
        "old backups, or the files of a failed one, can't be deleted, so the target fills up",
        "Let the nodes delete at the target. The next backup tries again.";

    // Security
    CERTIFICATE_INVALID = "certificate_invalid", Critical, Node, "operations/security.md#tls-for-clients",
        alert "TorcCertificateInvalid" after "1m":
        "nobody accepts a certificate of the node: it or its CA has expired, is not valid yet, or is not for servers",
        "Check the clock, then renew the file; no restart is needed.";
    CERTIFICATE_EXPIRES = "certificate_expires", Warning, Node, "operations/security.md#files-that-change",
        alert "TorcCertificateEnds" after "10m":
        "a certificate of the node expires within a week",
        "Renew tls.cert_file or tls.peer_cert_file; no restart is needed. If the node has neither, its log says why \
         it can't issue one.";
    CERTIFICATE_MISNAMED = "certificate_misnamed", Warning, Node, "operations/security.md#tls-for-clients",
        alert "TorcCertificateMisnamed" after "10m":
        "tls.cert_file is valid for none of the node's names",
        "Issue one whose subjectAltName has the name that clients use. If they use another, such as a load \
         balancer's, list it in tls.names.";
    CERTIFICATE_REFUSED = "certificate_refused", Warning, Node, "operations/security.md#tls-for-clients",
        alert "TorcCertificateRefused" after "10m":
        "the node's last clients have all refused its certificate",
        "Give them the CA of tls.cert_file, or else the one that `torc tls ca` prints. Check their clocks, and the \
         name by which they call the node.";
    SECURITY_FILE_BROKEN = "security_file_broken", Warning, Node, "operations/security.md#files-that-change",
        alert "TorcSecurityFileBroken" after "5m":
        "the node can't use a file of tokens, passwords or certificates",
        "Repair it before a restart: a running node keeps what the file held before, but would not start again.";
    ACCESS_REFUSED = "access_refused", Warning, Node, "operations/security.md#the-audit-log",
        alert "TorcManyRefusals" after "10m" Or
        "rate(torc_access_refusals_total[5m]) > 1":
        "the node refuses more than one request or connection a second for lack of a key, a grant, TLS or a token",
        "The log has their addresses: look for a client with an old key or CA, a node with another token, or \
         somebody who guesses.";
    TOKEN_ROTATION_OPEN = "token_rotation_open", Warning, Node, "operations/security.md#the-token",
        alert "TorcTokensDiffer" after "1h" Or
        "count by (job) (count by (job, fingerprint) (torc_token_info)) > 1":
        "the nodes have more than one token",
        "Finish the rotation: until then the old token still admits a node. `torc cluster status` shows who has \
         which.";
    LEFT_OPEN = "left_open", Warning, Node, "operations/security.md#securing-a-running-cluster",
        alert "TorcLeftOpen" after "1d":
        "the node allows an exception with which whoever reaches it can read and delete all data",
        "Finish securing the cluster. `torc user list` shows the clients that lack a key.";
    FAULTS_INJECTED = "faults_injected", Warning, Node, "reference/http.md#faults",
        alert "TorcFaultsInjected" after "1h":
        "injected faults are in force",
        "POST {} to /v1/faults, and start the node without --allow-faults.";

    // What only the command line finds
    NODE_DOWN = "node_down", Critical, Doctor, "operations/recovery.md#a-node-that-cant-start",
        alert "TorcNodeDown" after "1m" Or
        "up{job=\"torc\"} == 0":
        "a node gives no answer",
        "Start it; its log says why it has ended. The other nodes keep serving, but a second failure may cost \
         quorums.";
    NOT_CHECKED = "not_checked", Warning, Doctor, "operations/monitoring.md#torc-doctor":
        "a check could not be made",
        "Run `sudo torc doctor` on a node, or use a key with the grant admin.";
    CONFIG_INVALID = "config_invalid", Critical, Doctor, "reference/configuration.md":
        "the node would not start with its configuration",
        "Correct it before the next restart.";
    DIRECTORY_UNUSABLE = "directory_unusable", Critical, Doctor, "operations/recovery.md#a-node-that-cant-start":
        "the node's account can't use the data directory, or files in it",
        "Do what the cause says before the next start. The node's account must be able to use the node's files.";
    SECRET_EXPOSED = "secret_exposed", Warning, Doctor, "operations/security.md#files-that-change":
        "everybody on the machine can read a file of secrets",
        "Take that right away, and change the secret if others have accounts there.";
    DISK_UNSUITABLE = "disk_unsuitable", Warning, Doctor, "operations/install.md":
        "the data directory is in memory, or on a network file system",
        "Put it on a local disk.";
    MEMORY_TOO_HIGH = "memory_too_high", Warning, Doctor, "operations/overload.md#memory":
        "memory_max is more than the node may use",
        "Lower it, or the system will kill the node once its caches fill.";
    PORT_TAKEN = "port_taken", Critical, Doctor, "operations/install.md":
        "the node could not listen on one of its ports",
        "Free the port, or change host or base_port.";
    CLOCK_UNSYNCHRONIZED = "clock_unsynchronized", Warning, Doctor, "internals/versions.md#clock-skew":
        "no time service keeps the machine's clock, or it is more than 2 s off a node's",
        "Run a time service, such as chrony or systemd-timesyncd, on all machines.";
    SETTINGS_DIFFER = "settings_differ", Warning, Doctor, "reference/configuration.md":
        "nodes differ in a setting that all should share",
        "Give all nodes the same value, and restart them one by one. Until then the cluster's behaviour depends on \
         which node acts.";
    RESTART_PENDING = "restart_pending", Notice, Doctor, "operations/monitoring.md#torc-doctor":
        "a setting has changed in the node's file, and the node still runs with the old value",
        "Restart the node, or undo the change. Otherwise it takes effect at the next start, whenever that is.";
    BACKUP_ON_DATA_DISK = "backup_on_data_disk", Notice, Doctor, "operations/backup.md":
        "the folder of backups is on the file system of the data, so one failure takes both",
        "Mount another machine's disk there, or set backup.to to a bucket in S3.";
    NO_BACKUPS = "no_backups", Notice, Doctor, "operations/backup.md":
        "no node schedules backups",
        "Replicas don't undo a mistake. Set backups up with `torc setup --backup-to TARGET`.";
}
