# Alert rules for Prometheus: list this file under rule_files in prometheus.yml.
# `page`: somebody should look now. `ticket`: somebody should look today.
groups:
  - name: torc
    rules:
      - alert: TorcNodeDown
        expr: up{job="torc"} == 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} is down"
          action: "Check its log. The other nodes keep serving, but a second failure may cost quorums."
      - alert: TorcNotReady
        expr: torc_ready == 0
        for: 10m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} is up but not ready"
          action: "GET /readyz says what it is waiting for: a rebuild, its clock, its store, a majority."
      - alert: TorcWritesFail
        expr: sum by (instance) (rate(torc_requests_total{outcome=~"failed|unknown"}[5m])) > 0.01 * sum by (instance) (rate(torc_requests_total[5m]))
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "more than 1 % of the requests at {{ $labels.instance }} fail"
          action: "GET /v1/status shows queues, peers and warnings."
      - alert: TorcSlow
        expr: histogram_quantile(0.99, sum by (instance, operation, le) (rate(torc_request_duration_seconds_bucket{operation=~"get|view|put|delete|update|call"}[5m]))) > 0.1
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "the p99 latency of {{ $labels.operation }} at {{ $labels.instance }} is over 100 ms"
          action: "Compare torc_store_slow_batches_total, torc_store_stalls_total and the queues of peers. A call is a request to a consistent bucket: look at its leader."
      - alert: TorcLogDropsLines
        expr: increase(torc_log_dropped_lines_total[15m]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} is dropping log lines"
          action: "Whatever reads its stderr, or the disk of its log file, does not keep up. Requests are not affected."
      - alert: TorcDiskReadsFail
        expr: increase(torc_store_read_errors_total[1h]) > 0 or increase(torc_store_damaged_segments_total[1h]) > 0 or torc_store_unreadable_files > 0
        labels: { severity: ticket }
        annotations:
          summary: "the disk of {{ $labels.instance }} returns I/O errors, or has corrupted the write-ahead log"
          action: "The node repairs lasting damage from other replicas (docs/operations/recovery.md). Look at the kernel's log, and replace the disk if it recurs."
      - alert: TorcStoreOutOfService
        expr: torc_store_out_of_service == 1
        labels: { severity: page }
        annotations:
          summary: "the store of {{ $labels.instance }} failed: it takes no writes"
          action: "The log says why. Restart the node; if its data can't be opened, torc serve --rebuild."
      - alert: TorcDiskFillsUp
        expr: predict_linear(torc_store_free_bytes[6h], 24 * 3600) < torc_store_free_bytes_min
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: "the disk of {{ $labels.instance }} will be too full for writes within a day"
          action: "Free space or add nodes. Below torc_store_free_bytes_min new values are refused, while deletes and repair continue. No restart is needed."
      - alert: TorcDamage
        expr: increase(torc_damaged_records_total[1h]) > 0 or increase(torc_discarded_files_total[1h]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} found corrupt data on its disk"
          action: "It is repaired from other replicas. Corruption tends to recur: check the disk, and plan to replace it."
      - alert: TorcDamageStays
        expr: torc_damaged_records_unmended > 0
        for: 30m
        labels: { severity: page }
        annotations:
          summary: "{{ $value }} corrupt records of {{ $labels.instance }} can't be repaired"
          action: "Another replica is down or also corrupt, or there is none. Bring the other nodes back."
      - alert: TorcScrubOverdue
        expr: torc_uptime_seconds > 3 * 86400 and time() - torc_scrub_ended_timestamp_seconds > 7 * 86400
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: "no scrub has finished at {{ $labels.instance }} for a week"
          action: "torc admin scrub shows whether it is paused; torc admin scrub --rate 16MiB makes it faster."
      - alert: TorcBackgroundWorkPaused
        expr: torc_background_paused == 1
        for: 6h
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.work }} has been paused for hours at {{ $labels.instance }}"
          action: "torc admin {{ $labels.work }} --resume"
      - alert: TorcPeerUnreachable
        expr: torc_peer_up == 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} has no connection to {{ $labels.peer }}"
          action: "If several nodes say so, that node or its network is down; if one does, its own network is."
      - alert: TorcMemberSuspect
        expr: torc_gossip_members{state=~"suspect|dead"} > 0
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} believes that {{ $value }} members are {{ $labels.state }}"
          action: "GET /v1/cluster says which, the log why. If the member runs, look at the network between the two."
      - alert: TorcLocalHealth
        expr: torc_gossip_patience > 1
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} pauses at times, or reaches few of the others"
          action: "Look for pauses of the machine: steal time, swap, a disk that hangs. Otherwise look at its network."
      - alert: TorcClockOff
        expr: abs(torc_clock_skew_seconds) > 2
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "the clock of {{ $labels.instance }} is {{ $value }} s off the others'"
          action: "Repair its time service. Beyond 10 s the node neither stamps writes nor expires keys."
      - alert: TorcContextsTooLong
        expr: increase(torc_contexts_over_limit_total[1h]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "clients at {{ $labels.instance }} leave contexts above their bound"
          action: "Clients write without the context that they read, or one key is written under very many actor epochs."
      - alert: TorcContextsPruned
        expr: increase(torc_context_entries_pruned_total[1h]) > 0
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} pruned contexts: overwritten values may come back"
          action: "The log and /v1/status name the key. Find what restarts so often; bring back replicas that are down, so that contexts can be folded."
      - alert: TorcReapingBlocked
        expr: torc_reaping_blocked_seconds > 86400
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "tombstone GC has been blocked for a day at {{ $labels.instance }}"
          action: "See reaping.blocked_by in /v1/status: bring that node back, or let it deliver its hints."
      - alert: TorcQueueStands
        expr: torc_admission_oldest_seconds > 0.05
        for: 2m
        labels: { severity: ticket }
        annotations:
          summary: "clients of {{ $labels.instance }} wait {{ $value }} s before they are served"
          action: "It is at its limit (limits.running_max). Look at its syncs and CPU, at hot_keys in /v1/status; add nodes."
      - alert: TorcPeerAvoided
        expr: torc_circuit_open == 1 or torc_circuit_says_slow == 1
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "reads at {{ $labels.instance }} avoid {{ $labels.peer }}, which is slow but alive"
          action: "Look at that node's disk (torc_store_sync_duration_seconds), its CPU and the network to it."
      - alert: TorcBusy
        expr: sum by (instance) (rate(torc_shed_total[5m])) > 0
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} is shedding load"
          action: "It is overloaded: add nodes, or find the source of the load (hot_keys in /v1/status)."
      - alert: TorcGroupWithoutMajority
        expr: torc_group_majority == 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} reaches no majority of the voters: members and buckets can't change"
          action: "Run torc cluster status: its BLOCKED lines name the nodes, and say what to do."
      - alert: TorcBucketStopped
        expr: max by (bucket, first_slot) (torc_raft_has_leader) == 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "The consistent bucket {{ $labels.bucket }} has no leader, and serves no requests"
          action: "Run torc cluster status: the bucket's line names the missing nodes, and says what to do."
      - alert: TorcBucketDegraded
        expr: max by (bucket) (torc_raft_voters_missing) > 0
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "The consistent bucket {{ $labels.bucket }} lacks a voter"
          action: "Start or replace the node that torc cluster status names, before another one fails."
      - alert: TorcChangeBlocked
        expr: torc_cluster_blocked == 1
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} sees partitions that can't move"
          action: "Run torc cluster status: its BLOCKED lines name the nodes, and say what to do."
      - alert: TorcOrdersFail
        expr: increase(torc_scaling_orders_total{outcome="failed"}[5m]) > 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "The autoscaler's executor fails at {{ $labels.instance }}"
          action: "Run torc status at that node: scaling.failure says why."
      - alert: TorcCertificateEnds
        expr: torc_certificate_expiry_timestamp_seconds - time() < 7 * 86400
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "the certificate that {{ $labels.instance }} shows to {{ $labels.for }} expires within a week"
          action: "Renew tls.cert_file or tls.peer_cert_file; no restart is needed. If the node has neither, its log says why it can't issue one."
      - alert: TorcSecurityFileBroken
        expr: torc_security_files_broken == 1
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} can't use a file of tokens, passwords or certificates"
          action: "The log names the file. Its old content stays in force, but the node would not start again: repair it before a restart."
      - alert: TorcManyRefusals
        expr: rate(torc_access_refusals_total[5m]) > 1
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} refuses {{ $value | humanize }} requests or connections a second ({{ $labels.reason }})"
          action: "The log has their addresses: look for a client with an old key or CA, a node with another token, or somebody who guesses."
      - alert: TorcTokensDiffer
        expr: count by (job) (count by (job, fingerprint) (torc_token_info)) > 1
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: "the nodes have {{ $value }} tokens among them"
          action: "torc cluster status shows who has which. Finish the rotation (docs/operations/security.md): until then the old token still admits a node."
      - alert: TorcLeftOpen
        expr: torc_security_allowed{exception=~"anonymous|plain_peers"} == 1
        for: 1d
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} still allows {{ $labels.exception }}: whoever reaches it can read and delete all data"
          action: "Finish securing the cluster (docs/operations/security.md). torc user list shows the clients that lack a key."
      - alert: TorcBackupOld
        expr: time() - max by (job) (torc_backup_last_success_timestamp_seconds) > 2 * max by (job) (torc_backup_interval_seconds > 0)
        for: 1h
        labels: { severity: page }
        annotations:
          summary: "no backup has succeeded for two of its intervals"
          action: "torc backup status says why (docs/operations/backup.md)."
