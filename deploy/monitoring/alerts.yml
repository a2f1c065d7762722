# Alert rules for KvStore. Each alert links to its entry in docs/reference/alerts.md, and alerts.test.yml tests them.
#
# The rules expect the jobs "kvstore" and "kvstore-proxy", and the label kvstore_cluster on every target, as in
# prometheus.yml. Alerts on series that only the leader exports drop the label "instance", so that a failover neither
# restarts nor duplicates them.
groups:
  - name: kvstore.availability
    rules:
      # A leader that is cut off keeps its role. Only the leader with the highest term speaks for the cluster.
      - record: instance:kvstore_leader_term:current
        expr: topk by (kvstore_cluster) (1, kvstore_term and on (kvstore_cluster, instance) kvstore_leader == 1)

      - record: follower:kvstore_follower_healthy:current
        expr: |
          max by (kvstore_cluster, kvstore_follower) (
            kvstore_follower_healthy and on (kvstore_cluster, instance) instance:kvstore_leader_term:current
          )

      # The number of healthy followers beyond those that each quorum needs. It is negative if the quorum is lost.
      - record: cluster:kvstore_spare_followers:current
        expr: |
          sum by (kvstore_cluster) (follower:kvstore_follower_healthy:current)
          - on (kvstore_cluster) group_right
          max by (kvstore_cluster, kvstore_quorum) (
            kvstore_quorum_followers and on (kvstore_cluster, instance) instance:kvstore_leader_term:current
          )

      # The range also catches a cluster whose targets have vanished from service discovery.
      - alert: KvStoreClusterDown
        expr: |
          group by (kvstore_cluster) (last_over_time(up{job="kvstore"}[1h]))
          unless on (kvstore_cluster) up{job="kvstore"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No node of {{ $labels.kvstore_cluster }} responds to Prometheus."
          runbook_url: docs/reference/alerts.md#kvstoreclusterdown

      - alert: KvStoreNoLeader
        expr: max by (kvstore_cluster) (kvstore_has_leader) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.kvstore_cluster }} has no leader and rejects writes."
          runbook_url: docs/reference/alerts.md#kvstorenoleader

      - alert: KvStoreShardWithoutSlots
        expr: max by (kvstore_cluster) (kvstore_shard_slots) == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The shard {{ $labels.kvstore_cluster }} serves no slots."
          runbook_url: docs/reference/alerts.md#kvstoreshardwithoutslots

      - alert: KvStoreHandoverStalled
        expr: max by (kvstore_cluster) (kvstore_shard_handover_seconds) > 30
        labels: {severity: critical}
        annotations:
          summary: "The slots that are moving to {{ $labels.kvstore_cluster }} are unavailable."
          runbook_url: docs/reference/alerts.md#kvstorehandoverstalled

      - alert: KvStoreMoveStalled
        expr: max by (kvstore_cluster) (kvstore_shard_move_waiting_seconds) > 300
        labels: {severity: warning}
        annotations:
          summary: "A move of slots to or from {{ $labels.kvstore_cluster }} does not advance."
          runbook_url: docs/reference/alerts.md#kvstoremovestalled

      - alert: KvStoreWriteQuorumLost
        expr: min by (kvstore_cluster) (cluster:kvstore_spare_followers:current{kvstore_quorum="write"}) < 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The leader of {{ $labels.kvstore_cluster }} has too few healthy followers to confirm writes."
          runbook_url: docs/reference/alerts.md#kvstorewritequorumlost

      # A complete cluster is not at risk, even if its size or its write quorum leaves no spare follower.
      - alert: KvStoreQuorumAtRisk
        expr: |
          min by (kvstore_cluster) (cluster:kvstore_spare_followers:current) <= 0
          and on (kvstore_cluster) follower:kvstore_follower_healthy:current == 0
          unless on (kvstore_cluster) cluster:kvstore_spare_followers:current{kvstore_quorum="write"} < 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.kvstore_cluster }} may stop accepting writes if one more node fails."
          runbook_url: docs/reference/alerts.md#kvstorequorumatrisk

      # A removed node is expected to stop. That leaves a day to take it out of the scrape configuration.
      - alert: KvStoreNodeDown
        expr: |
          up{job="kvstore"} == 0 and on (kvstore_cluster) up{job="kvstore"} == 1
          unless on (kvstore_cluster, instance) last_over_time(kvstore_removed[1d]) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.kvstore_cluster }} does not respond to Prometheus."
          runbook_url: docs/reference/alerts.md#kvstorenodedown

      - alert: KvStoreFollowerUnhealthy
        expr: follower:kvstore_follower_healthy:current == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.kvstore_follower }} of {{ $labels.kvstore_cluster }} is not replicating normally."
          runbook_url: docs/reference/alerts.md#kvstorefollowerunhealthy

      - record: role:kvstore_members:current
        expr: |
          max by (kvstore_cluster, kvstore_role) (
            kvstore_members and on (kvstore_cluster, instance) instance:kvstore_leader_term:current
          )

      - alert: KvStoreLearnerStuck
        expr: sum by (kvstore_cluster) (role:kvstore_members:current{kvstore_role="learner"}) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.kvstore_cluster }} has a new member that has not caught up for an hour."
          runbook_url: docs/reference/alerts.md#kvstorelearnerstuck

      - alert: KvStoreMembershipChangeStuck
        expr: sum by (kvstore_cluster) (role:kvstore_members:current{kvstore_role=~"joining|leaving|demoting"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.kvstore_cluster }} cannot complete a change of its members."
          runbook_url: docs/reference/alerts.md#kvstoremembershipchangestuck

      # Restarting the preferred leader takes two elections: one when it stops, and one when it returns. The upper
      # bound excludes a restore, which starts its term at the time in milliseconds.
      - alert: KvStoreFrequentElections
        expr: |
          (max by (kvstore_cluster) (kvstore_term) - max by (kvstore_cluster) (kvstore_term offset 15m) >= 5) < 10000
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.kvstore_cluster }} has held {{ $value }} elections in 15 minutes."
          runbook_url: docs/reference/alerts.md#kvstorefrequentelections

      - alert: KvStoreReplicationLag
        expr: |
          max by (kvstore_cluster, kvstore_follower) (
            kvstore_replication_lag_time_seconds and on (kvstore_cluster, instance) instance:kvstore_leader_term:current
          ) > 10
          and follower:kvstore_follower_healthy:current == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.kvstore_follower }} of {{ $labels.kvstore_cluster }} is {{ $value | humanizeDuration }} behind."
          runbook_url: docs/reference/alerts.md#kvstorereplicationlag

      # The range is shorter than "for", so the writes that one failover interrupts do not fire the alert.
      - alert: KvStoreUnknownOutcomes
        expr: sum by (kvstore_cluster) (increase(kvstore_write_unknown_outcomes_total[3m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Writes to {{ $labels.kvstore_cluster }} keep having unknown outcomes."
          runbook_url: docs/reference/alerts.md#kvstoreunknownoutcomes

      - alert: KvStoreCertificateExpiring
        expr: kvstore_tls_certificate_expiry_timestamp_seconds - time() < 7 * 24 * 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.instance }} of {{ $labels.kvstore_cluster }} has less than 7 days left."
          runbook_url: docs/reference/alerts.md#kvstorecertificateexpiring

  - name: kvstore.storage
    rules:
      - alert: KvStoreDiskFillingUp
        expr: |
          kvstore_disk_available_bytes / kvstore_disk_capacity_bytes < 0.4
          and predict_linear(kvstore_disk_available_bytes[6h], 24 * 3600) < 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} of {{ $labels.kvstore_cluster }} will be full within a day."
          runbook_url: docs/reference/alerts.md#kvstorediskfillingup

      - alert: KvStoreDiskSpaceLow
        expr: kvstore_disk_available_bytes / kvstore_disk_capacity_bytes < 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} of {{ $labels.kvstore_cluster }} is over 90% full."
          runbook_url: docs/reference/alerts.md#kvstorediskspacelow

      # The range keeps the alert steady while the node alternates between resuming and failing.
      - alert: KvStoreDiskFull
        expr: max_over_time(kvstore_alarm{kvstore_kind="disk_full"}[2m]) == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.kvstore_cluster }} cannot write to its full disk."
          runbook_url: docs/reference/alerts.md#kvstorediskfull

      - alert: KvStoreQuotaNearlyUsed
        expr: |
          max by (kvstore_cluster) (
            kvstore_quota_used_bytes / (kvstore_quota_limit_bytes > 0)
            unless on (kvstore_cluster, instance) kvstore_removed == 1
          ) > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.kvstore_cluster }} uses {{ $value | humanizePercentage }} of its quota."
          runbook_url: docs/reference/alerts.md#kvstorequotanearlyused

      # The alarms of a removed node no longer concern the cluster.
      - record: member:kvstore_alarm:current
        expr: kvstore_alarm unless on (kvstore_cluster, instance) kvstore_removed == 1

      # Only the leader's alarm means that writes are refused.
      - record: cluster:kvstore_quota_alarm:current
        expr: |
          max by (kvstore_cluster) (
            kvstore_alarm{kvstore_kind="quota"} and on (kvstore_cluster, instance) kvstore_leader == 1
          )

      - alert: KvStoreFollowerFull
        expr: |
          member:kvstore_alarm:current{kvstore_kind="quota"} == 1
          unless on (kvstore_cluster) cluster:kvstore_quota_alarm:current == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.kvstore_cluster }} is full, but keeps receiving writes."
          runbook_url: docs/reference/alerts.md#kvstorefollowerfull

      # A cluster that hovers around its quota can refuse writes between two scrapes.
      - alert: KvStoreQuotaExceeded
        expr: |
          cluster:kvstore_quota_alarm:current == 1
            unless on (kvstore_cluster) increase(kvstore_evicted_keys_total[5m]) > 0 # Writes only wait for the space.
          or sum by (kvstore_cluster) (increase(kvstore_quota_rejections_total[5m])) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.kvstore_cluster }} refuses writes that grow its data."
          runbook_url: docs/reference/alerts.md#kvstorequotaexceeded

      # A node normally repairs itself, which KvStoreNodeRebuilt reports.
      - alert: KvStoreCorruption
        expr: member:kvstore_alarm:current{kvstore_kind="corruption"} == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.kvstore_cluster }} has damaged data that it has not replaced."
          runbook_url: docs/reference/alerts.md#kvstorecorruption

      - alert: KvStoreNodeRebuilt
        expr: increase(kvstore_rebuilds_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.kvstore_cluster }} has set damaged data aside."
          runbook_url: docs/reference/alerts.md#kvstorenoderebuilt

      - alert: KvStoreDivergence
        expr: max by (kvstore_cluster) (member:kvstore_alarm:current{kvstore_kind="divergence"}) == 1
        labels: {severity: critical}
        annotations:
          summary: "Nodes of {{ $labels.kvstore_cluster }} have different data at the same log index."
          runbook_url: docs/reference/alerts.md#kvstoredivergence

      - alert: KvStoreScrubOverdue
        expr: kvstore_scrub_age_seconds > 3 * 24 * 3600 unless on (kvstore_cluster, instance) kvstore_removed == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.kvstore_cluster }} has not completed a scrub for 3 days."
          runbook_url: docs/reference/alerts.md#kvstorescruboverdue

      # A node reports 0 until it has learned when the last comparison began.
      - alert: KvStoreComparisonOverdue
        expr: min by (kvstore_cluster) (kvstore_comparison_age_seconds > 0) > 3 * 24 * 3600
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The nodes of {{ $labels.kvstore_cluster }} have not compared their data for 3 days."
          runbook_url: docs/reference/alerts.md#kvstorecomparisonoverdue

      - alert: KvStoreSlowFsync
        expr: |
          histogram_quantile(
            0.99, sum by (kvstore_cluster, instance, le) (rate(kvstore_fsync_duration_seconds_bucket[5m]))
          ) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "1% of fsyncs on {{ $labels.instance }} of {{ $labels.kvstore_cluster }} take over 250 ms."
          runbook_url: docs/reference/alerts.md#kvstoreslowfsync

      - alert: KvStoreCacheThrashing
        expr: |
          rate(kvstore_cache_misses_total[5m]) > rate(kvstore_cache_hits_total[5m])
          and rate(kvstore_cache_evictions_total[5m]) > 100
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Most lookups on {{ $labels.instance }} of {{ $labels.kvstore_cluster }} miss its full cache."
          runbook_url: docs/reference/alerts.md#kvstorecachethrashing

  # A cluster without BACKUP_URL has no backup ages and no failures, so these alerts stay quiet.
  - name: kvstore.backup
    rules:
      - alert: KvStoreBackupFailing
        expr: |
          max by (kvstore_cluster) (
            kvstore_alarm{kvstore_kind="backup"} unless on (kvstore_cluster, instance) kvstore_removed == 1
          ) == 1
          or sum by (kvstore_cluster) (increase(kvstore_backup_failures_total[10m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.kvstore_cluster }} keeps failing to write to its backup target."
          runbook_url: docs/reference/alerts.md#kvstorebackupfailing

      - alert: KvStoreBackupArchiveStale
        expr: max by (kvstore_cluster) (kvstore_backup_archive_age_seconds) > 15 * 60
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The backup of {{ $labels.kvstore_cluster }} lacks writes that are over 15 minutes old."
          runbook_url: docs/reference/alerts.md#kvstorebackuparchivestale

      - alert: KvStoreBackupSnapshotStale
        expr: min by (kvstore_cluster) (kvstore_backup_snapshot_age_seconds) > 2 * 24 * 3600
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The latest snapshot of {{ $labels.kvstore_cluster }} is over 2 days old."
          runbook_url: docs/reference/alerts.md#kvstorebackupsnapshotstale

  - name: kvstore.proxy
    rules:
      - alert: KvStoreProxyDown
        expr: up{job="kvstore-proxy"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The proxy {{ $labels.instance }} of {{ $labels.kvstore_cluster }} does not respond to Prometheus."
          runbook_url: docs/reference/alerts.md#kvstoreproxydown

      - alert: KvStoreProxyCannotReachLeader
        expr: sum by (kvstore_cluster, instance) (increase(kvstore_proxy_leader_timeouts_total[3m])) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The proxy {{ $labels.instance }} of {{ $labels.kvstore_cluster }} finds no leader for its clients."
          runbook_url: docs/reference/alerts.md#kvstoreproxycannotreachleader

      - alert: KvStoreProxyUnknownOutcomes
        expr: sum by (kvstore_cluster, instance) (increase(kvstore_proxy_unknown_outcomes_total[3m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The proxy {{ $labels.instance }} of {{ $labels.kvstore_cluster }} keeps losing requests in flight."
          runbook_url: docs/reference/alerts.md#kvstoreproxyunknownoutcomes
