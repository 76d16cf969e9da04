# Alert rules for Prometheus: list this file under rule_files in prometheus.yml.
# `page`: somebody should look now. `ticket`: somebody should look today.
# It is printed from Torc's table of findings. `torc status` at the node gives a finding's cause.
groups:
  - name: torc
    rules:
      - alert: TorcNotReady
        expr: torc_finding{finding="not_ready"} > 0
        for: 10m
        labels: { severity: page, finding: not_ready }
        annotations:
          summary: "{{ $labels.instance }}: the node is up but not ready{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Wait if it is rebuilding. Otherwise repair what it names: its clock, its store, or the other nodes."
          manual: "docs/operations/monitoring.md#what-to-look-at-first"
      - alert: TorcCrashLoop
        expr: torc_finding{finding="crash_loop"} > 0
        for: 0m
        labels: { severity: page, finding: crash_loop }
        annotations:
          summary: "{{ $labels.instance }}: the node crashes or is restarted again and again{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Find what ends it: look at the end of each run in its log, at its supervisor's probes, and in the kernel's log for a lack of memory."
          manual: "docs/operations/monitoring.md#restarts"
      - alert: TorcMemberSuspect
        expr: torc_finding{finding="member_down"} > 0
        for: 5m
        labels: { severity: page, finding: member_down }
        annotations:
          summary: "{{ $labels.instance }}: gossip calls a member suspect or dead{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Start it, or repair the network: it then gets what it has missed. Only if it is lost permanently: `torc cluster remove NODE`."
          manual: "docs/operations/cluster-changes.md#remove-a-lost-node"
      - alert: TorcPeerUnreachable
        expr: torc_finding{finding="peer_unreachable"} > 0
        for: 5m
        labels: { severity: ticket, finding: peer_unreachable }
        annotations:
          summary: "{{ $labels.instance }}: the node can't reach a member{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "If several nodes say so, that member or its network is down. If only this one does, look at its own network and its log."
          manual: "docs/operations/cluster-changes.md#troubleshooting"
      - alert: TorcPeerAvoided
        expr: torc_finding{finding="peer_avoided"} > 0
        for: 5m
        labels: { severity: page, finding: peer_avoided }
        annotations:
          summary: "{{ $labels.instance }}: reads avoid a member that is alive but slow{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Look at that member's disk, its CPU and the network to it."
          manual: "docs/operations/overload.md#slow-and-hung-peers"
      - alert: TorcLocalHealth
        expr: torc_finding{finding="node_pauses"} > 0
        for: 4m
        labels: { severity: ticket, finding: node_pauses }
        annotations:
          summary: "{{ $labels.instance }}: for a minute the node has paused at times, or reached few of the others{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Look for pauses of the machine: steal time, swap, a disk that hangs. Otherwise look at its network."
          manual: "docs/internals/gossip.md"
      - alert: TorcClockOff
        expr: torc_finding{finding="clock_off"} > 0
        for: 5m
        labels: { severity: ticket, finding: clock_off }
        annotations:
          summary: "{{ $labels.instance }}: the node's clock is more than 2 s off the others'{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Repair its time service. Beyond 10 s the node stamps no writes."
          manual: "docs/internals/versions.md#clock-skew"
      - alert: TorcRequestIdsRefused
        expr: torc_finding{finding="request_ids_refused"} > 0
        for: 1m
        labels: { severity: page, finding: request_ids_refused }
        annotations:
          summary: "{{ $labels.instance }}: the node refuses writes with a request id in available buckets, since it can't tell whose clock is right{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Set the clocks of all nodes right, or bring back the nodes that are down."
          manual: "docs/guide/conflicts.md#clocks-and-expiry"
      - alert: TorcDataCentreBehind
        expr: torc_finding{finding="data_centre_behind"} > 0
        for: 5m
        labels: { severity: ticket, finding: data_centre_behind }
        annotations:
          summary: "{{ $labels.instance }}: another data centre may lack writes of this node that are over a minute old{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Repair or widen the link, and see that anti-entropy is not paused. Until it has caught up, don't switch this data centre off."
          manual: "docs/operations/data-centres.md#how-far-a-site-is-behind"
      - alert: TorcLocalQuorumFragile
        expr: max by (job, bucket) (torc_finding{finding="local_quorum_fragile"} > 0)
        for: 1h
        labels: { severity: ticket, finding: local_quorum_fragile }
        annotations:
          summary: "a bucket's local quorum needs all its replicas in a data centre, so one dead node fails requests{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Give it three copies in each data centre that uses it: `torc bucket set BUCKET --placement DC=3,...`."
          manual: "docs/operations/data-centres.md#place-the-buckets"
      - alert: TorcDataCentreUnused
        expr: max by (job, bucket) (torc_finding{finding="data_centre_unused"} > 0)
        for: 1h
        labels: { severity: ticket, finding: data_centre_unused }
        annotations:
          summary: "a data centre has joined and holds nothing, since the buckets stay where they are until you choose{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Give the buckets that it is to serve a `--placement` there, or run `torc cluster apply --spread`. If it is to hold nothing, run `torc cluster pin DC`."
          manual: "docs/operations/data-centres.md#add-a-site"
      - alert: TorcQuotaNear
        expr: torc_finding{finding="quota_near"} > 0
        for: 5m
        labels: { severity: ticket, finding: quota_near }
        annotations:
          summary: "{{ $labels.instance }}: a bucket or a table uses over four fifths of its bytes_max or its requests_max{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Raise the quota with `torc bucket set`, or find the busy client with `torc top`."
          manual: "docs/operations/sharing.md#quotas"
      - alert: TorcGroupWithoutMajority
        expr: torc_finding{finding="no_majority"} > 0
        for: 5m
        labels: { severity: ticket, finding: no_majority }
        annotations:
          summary: "{{ $labels.instance }}: the node reaches no majority of the cluster group, so members, buckets and users can't change{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Start the voters that are down, or repair the network. `torc cluster status` names them, and says what to do if they are lost."
          manual: "docs/operations/recovery.md#rescue-the-cluster-group"
      - alert: TorcSourcesIncomplete
        expr: torc_finding{finding="sources_incomplete"} > 0
        for: 0m
        labels: { severity: ticket, finding: sources_incomplete }
        annotations:
          summary: "{{ $labels.instance }}: within the last hour a repair, rebuild or move has found too few complete replicas, so writes may be missing{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "The log names the buckets or keys. Check them, and restore what they lack from a backup. Replace one disk at a time."
          manual: "docs/operations/recovery.md#a-wiped-disk"
      - alert: TorcGroupDiverged
        expr: torc_finding{finding="group_diverged"} > 0
        for: 0m
        labels: { severity: page, finding: group_diverged }
        annotations:
          summary: "{{ $labels.instance }}: within the last hour a Raft group has lost committed entries, because a disk has gone back in time{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "The log names the bucket whose last writes are lost. If it names none, check the members, buckets and users, and make the lost changes again. Wipe disks rather than restore them."
          manual: "docs/operations/recovery.md#a-restored-disk"
      - alert: TorcBucketStopped
        expr: max by (job, bucket, first_slot) (torc_finding{finding="bucket_stopped"} > 0 unless on (job, bucket, first_slot) torc_raft_has_leader == 1)
        for: 1m
        labels: { severity: page, finding: bucket_stopped }
        annotations:
          summary: "a consistent bucket has no leader, and serves no requests{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Start the nodes that `torc cluster status` names. Only if most of them are lost permanently, rescue the bucket."
          manual: "docs/operations/recovery.md#rescue-a-consistent-bucket"
      - alert: TorcBucketDegraded
        expr: max by (job, bucket) (torc_finding{finding="bucket_degraded"} > 0)
        for: 15m
        labels: { severity: ticket, finding: bucket_degraded }
        annotations:
          summary: "a consistent bucket lacks a voter{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Start or replace the node that `torc cluster status` names, before another one fails."
          manual: "docs/operations/cluster-changes.md#consistent-buckets"
      - alert: TorcBucketHalfLoaded
        expr: max by (job, bucket) (torc_finding{finding="bucket_half_loaded"} > 0)
        for: 15m
        labels: { severity: page, finding: bucket_half_loaded }
        annotations:
          summary: "an etcd bucket has only a part of its keys, and serves no requests{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Wait if `torc load` is running. Otherwise run it again; if the source has changed since, drop the bucket and create it first."
          manual: "docs/guide/etcd.md#move-from-an-etcd"
      - alert: TorcStandbyBehind
        expr: torc_finding{finding="standby_behind"} > 0
        for: 5m
        labels: { severity: ticket, finding: standby_behind }
        annotations:
          summary: "{{ $labels.instance }}: a standby is more than a minute behind its source, or a copy has stood still for that long{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Start `torc load --follow` again, or repair its link to the source. Drop a copy that is no longer wanted."
          manual: "docs/operations/standby.md#watch-it"
      - alert: TorcSwitchUnfinished
        expr: torc_finding{finding="switch_unfinished"} > 0
        for: 1m
        labels: { severity: page, finding: switch_unfinished }
        annotations:
          summary: "{{ $labels.instance }}: a switch or a conversion has broken off, so its source may serve no requests{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Run `torc bucket switch` or `torc bucket convert` again. With --abort it takes the work back."
          manual: "docs/operations/standby.md#switch"
      - alert: TorcDatabaseWithoutBucket
        expr: max by (job, bucket) (torc_finding{finding="database_without_bucket"} > 0)
        for: 5m
        labels: { severity: ticket, finding: database_without_bucket }
        annotations:
          summary: "the bucket of a Redis database does not exist, so all commands on its keys fail{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Create or restore the bucket, or give the database another one: `torc cluster set-database NUMBER BUCKET`."
          manual: "docs/reference/redis.md#databases"
      - alert: TorcSplitBlocked
        expr: max by (job, bucket) (torc_finding{finding="split_blocked"} > 0)
        for: 15m
        labels: { severity: ticket, finding: split_blocked }
        annotations:
          summary: "a group of a split bucket can't split, and may outgrow its disks{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Start or replace the nodes that `torc status` names, or free space on them. If the cluster has all the groups that it may have, raise group_bytes_max. If keys lie unevenly, spread them over more tags, or raise group_bytes_max."
          manual: "docs/guide/split-buckets.md#splits"
      - alert: TorcSplitDeclined
        expr: max by (job, bucket) (torc_finding{finding="split_declined"} > 0)
        for: 15m
        labels: { severity: ticket, finding: split_declined }
        annotations:
          summary: "a consistent bucket outgrows its nodes or its leader, and does not split because that would hurt its clients{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Give keys that are used together a common {tag}, and move locks to a bucket of their own. `torc bucket set NAME --groups 8` splits it all the same, `--groups auto` lets it split by size, and `--groups never` ends this finding."
          manual: "docs/guide/split-buckets.md#when-a-bucket-stays-whole"
      - alert: TorcBucketCannotSplit
        expr: max by (job, bucket) (torc_finding{finding="bucket_cannot_split"} > 0)
        for: 15m
        labels: { severity: ticket, finding: bucket_cannot_split }
        annotations:
          summary: "a consistent bucket of an earlier release outgrows its nodes, and can't split{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Convert it while it serves: `torc bucket convert NAME`. If its disks have room for it, raise group_bytes_max."
          manual: "docs/guide/split-buckets.md#when-a-bucket-stays-whole"
      - alert: TorcSlotTooLarge
        expr: max by (job, bucket) (torc_finding{finding="slot_too_large"} > 0)
        for: 15m
        labels: { severity: ticket, finding: slot_too_large }
        annotations:
          summary: "one slot keeps a group above group_bytes_max or its leader busy, and no split can divide a slot{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Spread its data over more tags, keys or partition keys; CLUSTER KEYSLOT tells the slot of a key. If the disks have room for it, raise group_bytes_max."
          manual: "docs/guide/split-buckets.md#splits"
      - alert: TorcGroupUnreconciled
        expr: max by (job, bucket) (torc_finding{finding="group_unreconciled"} > 0)
        for: 5m
        labels: { severity: page, finding: group_unreconciled }
        annotations:
          summary: "after a rescue, a group of a split bucket serves no client until all groups agree on their shared records{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "That takes seconds once every group of the bucket has a leader. Start the nodes that `torc status` names, or rescue the remaining groups."
          manual: "docs/operations/recovery.md#split-buckets"
      - alert: TorcChangeBlocked
        expr: torc_finding{finding="change_blocked"} > 0
        for: 15m
        labels: { severity: ticket, finding: change_blocked }
        annotations:
          summary: "{{ $labels.instance }}: partitions can't move{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "`torc cluster status` names the nodes that are in the way, and says what to do."
          manual: "docs/operations/cluster-changes.md#troubleshooting"
      - alert: TorcChangeAborted
        expr: max by (job, bucket) (torc_finding{finding="change_aborted"} > 0)
        for: 1h
        labels: { severity: ticket, finding: change_aborted }
        annotations:
          summary: "a change of the members was aborted, so shares may be uneven, and lost copies are not replaced{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Resume it: `torc cluster apply`."
          manual: "docs/operations/cluster-changes.md#abort-a-change"
      - alert: TorcTooFewNodes
        expr: max by (job, bucket) (torc_finding{finding="too_few_nodes"} > 0)
        for: 1h
        labels: { severity: ticket, finding: too_few_nodes }
        annotations:
          summary: "buckets ask for more copies than there are nodes{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Add nodes, or lower the buckets' n."
          manual: "docs/operations/cluster-changes.md#grow"
      - alert: TorcReplicasShareMachine
        expr: max by (job, bucket) (torc_finding{finding="replicas_share_machine"} > 0)
        for: 1h
        labels: { severity: ticket, finding: replicas_share_machine }
        annotations:
          summary: "several replicas of a partition are on one machine, and fail together{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Wait if partitions are moving. Otherwise add machines, so that each data centre and rack has one for each of its replicas. Nodes of one machine must name the same dc and rack."
          manual: "docs/operations/machines.md#placement"
      - alert: TorcUpgradeHeld
        expr: max by (job, bucket) (torc_finding{finding="upgrade_held"} > 0)
        for: 15m
        labels: { severity: ticket, finding: upgrade_held }
        annotations:
          summary: "an upgrade has been held for over a week, so the new release's features are still off{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "If the new release works, run `torc cluster upgrade finalize`. Otherwise go back to the previous release."
          manual: "docs/operations/upgrades.md#hold-an-upgrade"
      - alert: TorcJoinIgnored
        expr: torc_finding{finding="join_ignored"} > 0
        for: 15m
        labels: { severity: ticket, finding: join_ignored }
        annotations:
          summary: "{{ $labels.instance }}: the node is a cluster of its own, although `join` names others{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Decide which cluster it belongs to, before clients write to both."
          manual: "docs/reference/configuration.md#founding-and-joining"
      - alert: TorcOrdersFail
        expr: torc_finding{finding="scaling_fails"} > 0
        for: 10m
        labels: { severity: ticket, finding: scaling_fails }
        annotations:
          summary: "{{ $labels.instance }}: the autoscaler's executor fails{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Fix the command, the webhook or the StatefulSet. The order is repeated."
          manual: "docs/operations/autoscaling.md#executors"
      - alert: TorcWritesFail
        expr: (sum by (job, instance) (rate(torc_requests_total{outcome=~"failed|unknown"}[5m])) > 0.01 * sum by (job, instance) (rate(torc_requests_total[5m]))) or on (job, instance) (torc_finding{finding="requests_fail"} > 0)
        for: 5m
        labels: { severity: page, finding: requests_fail }
        annotations:
          summary: "{{ $labels.instance }}: more than 1 % of the node's requests fail, or have an unknown outcome{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "The other findings say why. If there are none, the clients' errors do: look for a bucket at its size, or scripts that run too long."
          manual: "docs/operations/monitoring.md#what-to-look-at-first"
      - alert: TorcSlow
        expr: (histogram_quantile(0.99, sum by (job, instance, operation, le) (rate(torc_request_duration_seconds_bucket{operation=~"get|view|put|delete|update|call"}[5m]))) > 0.1) or on (job, instance) (torc_finding{finding="requests_slow"} > 0)
        for: 10m
        labels: { severity: ticket, finding: requests_slow }
        annotations:
          summary: "{{ $labels.instance }}: for a minute, more than 1 % of the node's requests have taken over 100 ms{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Look at the node's syncs and its peers' queues, and for a consistent bucket at its leader. The console lists slow requests."
          manual: "docs/operations/overload.md#slow-disks"
      - alert: TorcQueueStands
        expr: torc_finding{finding="clients_wait"} > 0
        for: 2m
        labels: { severity: ticket, finding: clients_wait }
        annotations:
          summary: "{{ $labels.instance }}: clients wait before they are served{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "The node is at limits.running_max. Look at its syncs, its CPU and its hot keys, or add nodes."
          manual: "docs/operations/overload.md#admission-control"
      - alert: TorcBusy
        expr: (sum by (job, instance) (rate(torc_shed_total[5m])) > 0) or on (job, instance) (torc_finding{finding="load_shed"} > 0)
        for: 5m
        labels: { severity: page, finding: load_shed }
        annotations:
          summary: "{{ $labels.instance }}: the node is shedding load{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Add nodes, or find the source of the load among the hot keys of `torc status --verbose`."
          manual: "docs/operations/overload.md#admission-control"
      - alert: TorcConnectionsRefused
        expr: torc_finding{finding="connections_refused"} > 0
        for: 5m
        labels: { severity: ticket, finding: connections_refused }
        annotations:
          summary: "{{ $labels.instance }}: the node has turned clients away within the last minute, since it has as many connections as it takes{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Look for a client that leaks connections, or raise limits.connections_max and the limit of open files."
          manual: "docs/operations/overload.md#client-connections"
      - alert: TorcPortClosed
        expr: torc_finding{finding="port_closed"} > 0
        for: 15m
        labels: { severity: ticket, finding: port_closed }
        annotations:
          summary: "{{ $labels.instance }}: a protocol is turned on, and is not served{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Free the port and restart the node, or turn the protocol off."
          manual: "docs/reference/configuration.md"
      - alert: TorcStoreOutOfService
        expr: torc_finding{finding="store_out_of_service"} > 0
        for: 0m
        labels: { severity: page, finding: store_out_of_service }
        annotations:
          summary: "{{ $labels.instance }}: the node's store has failed, and takes no writes{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "The log says why. Restart the node; if its data can't be opened, start it with `torc serve --rebuild`."
          manual: "docs/operations/recovery.md#a-node-that-cant-start"
      - alert: TorcStoreFilesMissing
        expr: torc_finding{finding="store_files_missing"} > 0
        for: 0m
        labels: { severity: page, finding: store_files_missing }
        annotations:
          summary: "{{ $labels.instance }}: files that the node needs to start are missing from its data directory, or were within the last hour{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Stop whatever deletes or changes files there, such as a job that cleans up `*.log`. Don't stop the node unless the cause says that all of them are saved."
          manual: "docs/operations/recovery.md#deleted-files"
      - alert: TorcStartBlocked
        expr: torc_finding{finding="start_blocked"} > 0
        for: 5m
        labels: { severity: page, finding: start_blocked }
        annotations:
          summary: "{{ $labels.instance }}: the node runs, but could not start again: it can't use its data directory, its configuration or a secret{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Keep the node running, and do what the cause says. No restart is needed."
          manual: "docs/operations/monitoring.md#the-next-start"
      - alert: TorcDiskFull
        expr: torc_finding{finding="disk_full"} > 0
        for: 1m
        labels: { severity: page, finding: disk_full }
        annotations:
          summary: "{{ $labels.instance }}: the node refuses values for lack of space{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Free space, delete data or add nodes. No restart is needed."
          manual: "docs/operations/overload.md#full-disks"
      - alert: TorcDiskFillsUp
        expr: (predict_linear(torc_store_free_bytes[6h], 24 * 3600) < torc_store_free_bytes_min) or on (job, instance) (torc_finding{finding="disk_low"} > 0)
        for: 1h
        labels: { severity: ticket, finding: disk_low }
        annotations:
          summary: "{{ $labels.instance }}: the node's disk will soon be too full for writes{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Free space or add nodes. Below free_space_min new values are refused, while deletes and repair continue."
          manual: "docs/operations/overload.md#full-disks"
      - alert: TorcHistoryDropped
        expr: torc_finding{finding="history_dropped"} > 0
        for: 0m
        labels: { severity: ticket, finding: history_dropped }
        annotations:
          summary: "{{ $labels.instance }}: within the last hour, full disks have cost records of a change feed or a table's stream{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Free space, then run `torc backup now`: a restore can't reach a moment in the gap. Watchers and readers of streams must read anew."
          manual: "docs/guide/watch.md#the-change-feed"
      - alert: TorcDiskSlow
        expr: torc_finding{finding="disk_slow"} > 0
        for: 5m
        labels: { severity: ticket, finding: disk_slow }
        annotations:
          summary: "{{ $labels.instance }}: the node's syncs are slow{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Look at the disk, and at what else uses it."
          manual: "docs/operations/overload.md#slow-disks"
      - alert: TorcDiskReadsFail
        expr: torc_finding{finding="disk_errors"} > 0
        for: 0m
        labels: { severity: ticket, finding: disk_errors }
        annotations:
          summary: "{{ $labels.instance }}: the node's disk has returned I/O errors within the last hour, or has corrupted the write-ahead log{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "The node repairs lasting corruption from other replicas. Look at the kernel's log, and replace the disk if it recurs."
          manual: "docs/operations/recovery.md#io-errors"
      - alert: TorcDamage
        expr: torc_finding{finding="damage_found"} > 0
        for: 0m
        labels: { severity: ticket, finding: damage_found }
        annotations:
          summary: "{{ $labels.instance }}: the node has found corrupt data on its disk within the last hour{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "The node fetches what it lacks from other replicas, and has another finding if it can't. Corruption tends to recur: check the disk, and plan to replace it."
          manual: "docs/operations/recovery.md#corruption"
      - alert: TorcDamageStays
        expr: torc_finding{finding="damage_unrepaired"} > 0
        for: 30m
        labels: { severity: page, finding: damage_unrepaired }
        annotations:
          summary: "{{ $labels.instance }}: corrupt records are not repaired yet{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "If this lasts, the other replicas are down or corrupt too, or there are none. Bring the other nodes back."
          manual: "docs/operations/recovery.md#what-is-not-repaired-automatically"
      - alert: TorcRecordsLost
        expr: torc_finding{finding="records_lost"} > 0
        for: 0m
        labels: { severity: page, finding: records_lost }
        annotations:
          summary: "{{ $labels.instance }}: records of the node are corrupt or gone, and no other replica has a good copy{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Check the disks, and note the ID of the last good backup. Run `torc admin scrub --drop-lost` at each node that says so, then write the keys again or restore that backup."
          manual: "docs/operations/recovery.md#lost-records"
      - alert: TorcScrubOverdue
        expr: torc_finding{finding="scrub_overdue"} > 0
        for: 1h
        labels: { severity: ticket, finding: scrub_overdue }
        annotations:
          summary: "{{ $labels.instance }}: no scrub has finished at the node for a week{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "`torc admin scrub` shows whether it is paused, or held back by its --rate."
          manual: "docs/operations/recovery.md#scrub"
      - alert: TorcBacklogGrows
        expr: torc_finding{finding="backlog_grows"} > 0
        for: 10m
        labels: { severity: ticket, finding: backlog_grows }
        annotations:
          summary: "{{ $labels.instance }}: the backlog of background work has grown for an hour{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Bring back nodes that are down, and lift a pause or --rate of `torc admin WORK`. Otherwise add nodes."
          manual: "docs/internals/pacing.md#backlogs"
      - alert: TorcSweepFails
        expr: torc_finding{finding="sweep_fails"} > 0
        for: 5m
        labels: { severity: ticket, finding: sweep_fails }
        annotations:
          summary: "{{ $labels.instance }}: background work of a consistent bucket, such as expiry, has kept failing at its leader for half a minute{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "The finding names the task and the cause. Follow the findings about corrupt records, slow disks or stopped groups. The leader tries again by itself."
          manual: "docs/internals/transactions.md#failures-of-the-sweep"
      - alert: TorcBackgroundWorkPaused
        expr: torc_finding{finding="work_paused"} > 0
        for: 6h
        labels: { severity: ticket, finding: work_paused }
        annotations:
          summary: "{{ $labels.instance }}: background work is paused{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Resume it at that node: `torc admin WORK --resume`."
          manual: "docs/reference/cli.md#background-work"
      - alert: TorcReapingBlocked
        expr: torc_finding{finding="gc_blocked"} > 0
        for: 10m
        labels: { severity: ticket, finding: gc_blocked }
        annotations:
          summary: "{{ $labels.instance }}: tombstone GC has been blocked for a day{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Bring the node back that blocks it, or let that deliver its hints."
          manual: "docs/internals/tombstone-gc.md"
      - alert: TorcFoldFails
        expr: torc_finding{finding="fold_fails"} > 0
        for: 15m
        labels: { severity: ticket, finding: fold_fails }
        annotations:
          summary: "{{ $labels.instance }}: the node keeps failing to fold the old shares of a counter, which refuses increments once it has too many{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Bring back or remove the nodes that are down, and let moves, rebuilds and repairs finish. The next increment then folds the counter."
          manual: "docs/internals/counters.md#folds"
      - alert: TorcContextsTooLong
        expr: torc_finding{finding="context_too_long"} > 0
        for: 0m
        labels: { severity: ticket, finding: context_too_long }
        annotations:
          summary: "{{ $labels.instance }}: a write has left a context above its bound within the last ten minutes{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Have clients write with the context that they have read, and find what restarts so often."
          manual: "docs/internals/versions.md#bounds"
      - alert: TorcContextsPruned
        expr: torc_finding{finding="context_pruned"} > 0
        for: 0m
        labels: { severity: page, finding: context_pruned }
        annotations:
          summary: "{{ $labels.instance }}: the node has pruned contexts within the last hour, so overwritten values may come back{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "The log names the key. Find what restarts so often, and bring back replicas that are down, so that contexts can be folded."
          manual: "docs/internals/versions.md#bounds"
      - alert: TorcLogDropsLines
        expr: torc_finding{finding="log_drops_lines"} > 0
        for: 0m
        labels: { severity: ticket, finding: log_drops_lines }
        annotations:
          summary: "{{ $labels.instance }}: the node has dropped log lines within the last 15 minutes{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Whatever reads its stderr, or the disk of its log file, does not keep up. Requests are not affected."
          manual: "docs/operations/monitoring.md#the-log"
      - alert: TorcBackupOld
        expr: max by (job, bucket) (torc_finding{finding="backup_overdue"} > 0)
        for: 1h
        labels: { severity: page, finding: backup_overdue }
        annotations:
          summary: "a scheduled backup is overdue{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "`torc backup status` says why. Fix that, and run `torc backup now`."
          manual: "docs/operations/backup.md#when-it-fails"
      - alert: TorcBackupFails
        expr: max by (job, bucket) (torc_finding{finding="backup_failed"} > 0)
        for: 0m
        labels: { severity: ticket, finding: backup_failed }
        annotations:
          summary: "the last backup has failed, or a verification since the last good one{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Fix what it names, and run `torc backup now`."
          manual: "docs/operations/backup.md#when-it-fails"
      - alert: TorcBackupUnusable
        expr: torc_finding{finding="backup_unusable"} > 0
        for: 10m
        labels: { severity: page, finding: backup_unusable }
        annotations:
          summary: "{{ $labels.instance }}: the node can't use its target, key or credentials for backups{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Fix what it names: a file, the folder, or the credentials and their rights. No restart is needed unless a setting changes."
          manual: "docs/operations/backup.md#when-it-fails"
      - alert: TorcBackupLost
        expr: torc_finding{finding="backup_lost"} > 0
        for: 15m
        labels: { severity: page, finding: backup_lost }
        annotations:
          summary: "{{ $labels.instance }}: the last good backup may not restore: it is gone from the target, a file is corrupt, or the key is another{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "See that the target is mounted, and that all nodes have the right one and all keys. Then run `torc backup now`."
          manual: "docs/operations/backup.md#when-it-fails"
      - alert: TorcBackupPartial
        expr: max by (job, bucket) (torc_finding{finding="backup_partial"} > 0)
        for: 5m
        labels: { severity: ticket, finding: backup_partial }
        annotations:
          summary: "the last good backup was read in one data centre alone, and may lack the writes of the others{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Once the other data centres are back or removed, run `torc backup now`. Until then no old backup is deleted."
          manual: "docs/operations/data-centres.md#backups"
      - alert: TorcBackupUndeleted
        expr: max by (job, bucket) (torc_finding{finding="backup_undeleted"} > 0)
        for: 1h
        labels: { severity: ticket, finding: backup_undeleted }
        annotations:
          summary: "old backups, or the files of a failed one, can't be deleted, so the target fills up{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Let the nodes delete at the target. The next backup tries again."
          manual: "docs/operations/backup.md#keeping-backups"
      - alert: TorcCertificateInvalid
        expr: torc_finding{finding="certificate_invalid"} > 0
        for: 1m
        labels: { severity: page, finding: certificate_invalid }
        annotations:
          summary: "{{ $labels.instance }}: nobody accepts a certificate of the node: it or its CA has expired, is not valid yet, or is not for servers{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Check the clock, then renew the file; no restart is needed."
          manual: "docs/operations/security.md#tls-for-clients"
      - alert: TorcCertificateEnds
        expr: torc_finding{finding="certificate_expires"} > 0
        for: 10m
        labels: { severity: ticket, finding: certificate_expires }
        annotations:
          summary: "{{ $labels.instance }}: a certificate of the node expires within a week{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Renew tls.cert_file or tls.peer_cert_file; no restart is needed. If the node has neither, its log says why it can't issue one."
          manual: "docs/operations/security.md#files-that-change"
      - alert: TorcCertificateMisnamed
        expr: torc_finding{finding="certificate_misnamed"} > 0
        for: 10m
        labels: { severity: ticket, finding: certificate_misnamed }
        annotations:
          summary: "{{ $labels.instance }}: tls.cert_file is valid for none of the node's names{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Issue one whose subjectAltName has the name that clients use. If they use another, such as a load balancer's, list it in tls.names."
          manual: "docs/operations/security.md#tls-for-clients"
      - alert: TorcCertificateRefused
        expr: torc_finding{finding="certificate_refused"} > 0
        for: 10m
        labels: { severity: ticket, finding: certificate_refused }
        annotations:
          summary: "{{ $labels.instance }}: the node's last clients have all refused its certificate{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Give them the CA of tls.cert_file, or else the one that `torc tls ca` prints. Check their clocks, and the name by which they call the node."
          manual: "docs/operations/security.md#tls-for-clients"
      - alert: TorcSecurityFileBroken
        expr: torc_finding{finding="security_file_broken"} > 0
        for: 5m
        labels: { severity: ticket, finding: security_file_broken }
        annotations:
          summary: "{{ $labels.instance }}: the node can't use a file of tokens, passwords or certificates{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Repair it before a restart: a running node keeps what the file held before, but would not start again."
          manual: "docs/operations/security.md#files-that-change"
      - alert: TorcManyRefusals
        expr: (rate(torc_access_refusals_total[5m]) > 1) or on (job, instance) (torc_finding{finding="access_refused"} > 0)
        for: 10m
        labels: { severity: ticket, finding: access_refused }
        annotations:
          summary: "{{ $labels.instance }}: the node refuses more than one request or connection a second for lack of a key, a grant, TLS or a token{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "The log has their addresses: look for a client with an old key or CA, a node with another token, or somebody who guesses."
          manual: "docs/operations/security.md#the-audit-log"
      - alert: TorcTokensDiffer
        expr: (count by (job) (count by (job, fingerprint) (torc_token_info)) > 1) or on (job, instance) (torc_finding{finding="token_rotation_open"} > 0)
        for: 1h
        labels: { severity: ticket, finding: token_rotation_open }
        annotations:
          summary: "{{ $labels.instance }}: the nodes have more than one token{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Finish the rotation: until then the old token still admits a node. `torc cluster status` shows who has which."
          manual: "docs/operations/security.md#the-token"
      - alert: TorcLeftOpen
        expr: torc_finding{finding="left_open"} > 0
        for: 1d
        labels: { severity: ticket, finding: left_open }
        annotations:
          summary: "{{ $labels.instance }}: the node allows an exception with which whoever reaches it can read and delete all data{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Finish securing the cluster. `torc user list` shows the clients that lack a key."
          manual: "docs/operations/security.md#securing-a-running-cluster"
      - alert: TorcFaultsInjected
        expr: torc_finding{finding="faults_injected"} > 0
        for: 1h
        labels: { severity: ticket, finding: faults_injected }
        annotations:
          summary: "{{ $labels.instance }}: injected faults are in force{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "POST {} to /v1/faults, and start the node without --allow-faults."
          manual: "docs/reference/http.md#faults"
      - alert: TorcNodeDown
        expr: up{job="torc"} == 0
        for: 1m
        labels: { severity: page, finding: node_down }
        annotations:
          summary: "{{ $labels.instance }}: a node gives no answer{{ with or $labels.peer $labels.bucket $labels.work $labels.for $labels.exception $labels.operation $labels.reason }} ({{ . }}){{ end }}"
          action: "Start it; its log says why it has ended. The other nodes keep serving, but a second failure may cost quorums."
          manual: "docs/operations/recovery.md#a-node-that-cant-start"
