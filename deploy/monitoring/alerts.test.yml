# Tests alerts.yml: promtool test rules deploy/monitoring/alerts.test.yml
#
# Most scenarios have two clusters, "a" with the fault and "b" with a harmless near miss. Each expectation lists every
# alert of that name, so it also checks that "b" stays quiet. Series have one sample per minute.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: A whole cluster is down or vanishes, and another has one node down
    interval: 1m
    input_series:
      - series: up{kvstore_cluster="a", instance="a1", job="kvstore"}
        values: 1x4 0x30
      - series: up{kvstore_cluster="a", instance="a2", job="kvstore"}
        values: 1x4 0x30
      - series: up{kvstore_cluster="b", instance="b1", job="kvstore"}
        values: 1x4 0x30
      - series: up{kvstore_cluster="b", instance="b2", job="kvstore"}
        values: 1x6 0 0 1x30
      - series: up{kvstore_cluster="b", instance="b3", job="kvstore"}
        values: 1x40
      - series: up{kvstore_cluster="c", instance="c1", job="kvstore"}
        values: 1x4 stale
    alert_rule_test:
      - {eval_time: 4m, alertname: KvStoreClusterDown, exp_alerts: []}
      - eval_time: 7m
        alertname: KvStoreClusterDown
        exp_alerts:
          - exp_labels: {severity: critical, kvstore_cluster: a}
            exp_annotations:
              summary: No node of a responds to Prometheus.
              runbook_url: docs/reference/alerts.md#kvstoreclusterdown
          - exp_labels: {severity: critical, kvstore_cluster: c}
            exp_annotations:
              summary: No node of c responds to Prometheus.
              runbook_url: docs/reference/alerts.md#kvstoreclusterdown
      - {eval_time: 8m, alertname: KvStoreNodeDown, exp_alerts: []}
      - eval_time: 12m
        alertname: KvStoreNodeDown
        exp_alerts:
          - exp_labels: {severity: warning, kvstore_cluster: b, instance: b1, job: kvstore}
            exp_annotations:
              summary: b1 of b does not respond to Prometheus.
              runbook_url: docs/reference/alerts.md#kvstorenodedown

  - name: No node has a leader, as opposed to one node that is cut off, or a quick election
    interval: 1m
    input_series:
      - series: kvstore_has_leader{kvstore_cluster="a", instance="a1"}
        values: 1 0x9
      - series: kvstore_has_leader{kvstore_cluster="a", instance="a2"}
        values: 1 0x9
      - series: kvstore_has_leader{kvstore_cluster="b", instance="b1"}
        values: 0x10
      - series: kvstore_has_leader{kvstore_cluster="b", instance="b2"}
        values: 1 1 1 0 1x6
    alert_rule_test:
      - eval_time: 3m
        alertname: KvStoreNoLeader
        exp_alerts:
          - exp_labels: {severity: critical, kvstore_cluster: a}
            exp_annotations:
              summary: a has no leader and rejects writes.
              runbook_url: docs/reference/alerts.md#kvstorenoleader

  - name: A shard serves no slots, as opposed to one node that has yet to copy the map
    interval: 1m
    input_series:
      - series: kvstore_shard_slots{kvstore_cluster="a", instance="a1"}
        values: 0x10
      - series: kvstore_shard_slots{kvstore_cluster="b", instance="b1"}
        values: 0x10
      - series: kvstore_shard_slots{kvstore_cluster="b", instance="b2"}
        values: 8192x10
    alert_rule_test:
      - eval_time: 6m
        alertname: KvStoreShardWithoutSlots
        exp_alerts:
          - exp_labels: {severity: critical, kvstore_cluster: a}
            exp_annotations:
              summary: The shard a serves no slots.
              runbook_url: docs/reference/alerts.md#kvstoreshardwithoutslots

  - name: A move stalls, as opposed to moves that wait for a failover now and then
    interval: 1m
    input_series:
      - series: kvstore_shard_handover_seconds{kvstore_cluster="a", instance="a1"}
        values: 0+60x10
      - series: kvstore_shard_handover_seconds{kvstore_cluster="b", instance="b1"}
        values: 8x10
      - series: kvstore_shard_move_waiting_seconds{kvstore_cluster="a", instance="a1"}
        values: 0+60x10
      - series: kvstore_shard_move_waiting_seconds{kvstore_cluster="b", instance="b1"}
        values: 8x10
    alert_rule_test:
      - eval_time: 1m
        alertname: KvStoreHandoverStalled
        exp_alerts:
          - exp_labels: {severity: critical, kvstore_cluster: a}
            exp_annotations:
              summary: The slots that are moving to a are unavailable.
              runbook_url: docs/reference/alerts.md#kvstorehandoverstalled
      - eval_time: 6m
        alertname: KvStoreMoveStalled
        exp_alerts:
          - exp_labels: {severity: warning, kvstore_cluster: a}
            exp_annotations:
              summary: A move of slots to or from a does not advance.
              runbook_url: docs/reference/alerts.md#kvstoremovestalled

  - name: The write quorum is lost, as opposed to a deposed leader that has lost its followers
    interval: 1m
    input_series:
      - series: kvstore_leader{kvstore_cluster="a", instance="a1"}
        values: 1x30
      - series: kvstore_term{kvstore_cluster="a", instance="a1"}
        values: 1x30
      - series: kvstore_follower_healthy{kvstore_cluster="a", instance="a1", kvstore_follower="f1"}
        values: 0x30
      - series: kvstore_follower_healthy{kvstore_cluster="a", instance="a1", kvstore_follower="f2"}
        values: 1x30
      - series: kvstore_quorum_followers{kvstore_cluster="a", instance="a1", kvstore_quorum="write"}
        values: 2x30
      - series: kvstore_quorum_followers{kvstore_cluster="a", instance="a1", kvstore_quorum="election"}
        values: 1x30
      - series: kvstore_leader{kvstore_cluster="b", instance="b1"}
        values: 1x30
      - series: kvstore_term{kvstore_cluster="b", instance="b1"}
        values: 1x30
      - series: kvstore_follower_healthy{kvstore_cluster="b", instance="b1", kvstore_follower="f1"}
        values: 0x30
      - series: kvstore_follower_healthy{kvstore_cluster="b", instance="b1", kvstore_follower="f2"}
        values: 0x30
      - series: kvstore_quorum_followers{kvstore_cluster="b", instance="b1", kvstore_quorum="write"}
        values: 1x30
      - series: kvstore_quorum_followers{kvstore_cluster="b", instance="b1", kvstore_quorum="election"}
        values: 1x30
      - series: kvstore_leader{kvstore_cluster="b", instance="b2"}
        values: 1x30
      - series: kvstore_term{kvstore_cluster="b", instance="b2"}
        values: 2x30
      - series: kvstore_follower_healthy{kvstore_cluster="b", instance="b2", kvstore_follower="leader"}
        values: 0x30
      - series: kvstore_follower_healthy{kvstore_cluster="b", instance="b2", kvstore_follower="f2"}
        values: 1x30
      - series: kvstore_quorum_followers{kvstore_cluster="b", instance="b2", kvstore_quorum="write"}
        values: 1x30
      - series: kvstore_quorum_followers{kvstore_cluster="b", instance="b2", kvstore_quorum="election"}
        values: 1x30
    alert_rule_test:
      - eval_time: 2m
        alertname: KvStoreWriteQuorumLost
        exp_alerts:
          - exp_labels: {severity: critical, kvstore_cluster: a}
            exp_annotations:
              summary: The leader of a has too few healthy followers to confirm writes.
              runbook_url: docs/reference/alerts.md#kvstorewritequorumlost
      - {eval_time: 4m, alertname: KvStoreQuorumAtRisk, exp_alerts: []}
      - eval_time: 6m
        alertname: KvStoreQuorumAtRisk
        exp_alerts:
          - exp_labels: {severity: critical, kvstore_cluster: b}
            exp_annotations:
              summary: b may stop accepting writes if one more node fails.
              runbook_url: docs/reference/alerts.md#kvstorequorumatrisk
      - eval_time: 16m
        alertname: KvStoreFollowerUnhealthy
        exp_alerts:
          - exp_labels: {severity: warning, kvstore_cluster: a, kvstore_follower: f1}
            exp_annotations:
              summary: f1 of a is not replicating normally.
              runbook_url: docs/reference/alerts.md#kvstorefollowerunhealthy
          - exp_labels: {severity: warning, kvstore_cluster: b, kvstore_follower: leader}
            exp_annotations:
              summary: leader of b is not replicating normally.
              runbook_url: docs/reference/alerts.md#kvstorefollowerunhealthy

  - name: An election would fail, as opposed to a spare follower, or a complete cluster of two
    interval: 1m
    input_series:
      - series: kvstore_leader{kvstore_cluster="a", instance="a1"}
        values: 1x30
      - series: kvstore_term{kvstore_cluster="a", instance="a1"}
        values: 1x30
      - series: kvstore_follower_healthy{kvstore_cluster="a", instance="a1", kvstore_follower="f1"}
        values: 0x30
      - series: kvstore_follower_healthy{kvstore_cluster="a", instance="a1", kvstore_follower="f2"}
        values: 1x30
      - series: kvstore_follower_healthy{kvstore_cluster="a", instance="a1", kvstore_follower="f3"}
        values: 1x30
      - series: kvstore_quorum_followers{kvstore_cluster="a", instance="a1", kvstore_quorum="write"}
        values: 1x30
      - series: kvstore_quorum_followers{kvstore_cluster="a", instance="a1", kvstore_quorum="election"}
        values: 2x30
      - series: kvstore_leader{kvstore_cluster="b", instance="b1"}
        values: 1x30
      - series: kvstore_term{kvstore_cluster="b", instance="b1"}
        values: 1x30
      - series: kvstore_follower_healthy{kvstore_cluster="b", instance="b1", kvstore_follower="f1"}
        values: 0x30
      - series: kvstore_follower_healthy{kvstore_cluster="b", instance="b1", kvstore_follower="f2"}
        values: 1x30
      - series: kvstore_follower_healthy{kvstore_cluster="b", instance="b1", kvstore_follower="f3"}
        values: 1x30
      - series: kvstore_follower_healthy{kvstore_cluster="b", instance="b1", kvstore_follower="f4"}
        values: 1x30
      - series: kvstore_quorum_followers{kvstore_cluster="b", instance="b1", kvstore_quorum="write"}
        values: 2x30
      - series: kvstore_quorum_followers{kvstore_cluster="b", instance="b1", kvstore_quorum="election"}
        values: 2x30
      - series: kvstore_leader{kvstore_cluster="c", instance="c1"}
        values: 1x30
      - series: kvstore_term{kvstore_cluster="c", instance="c1"}
        values: 1x30
      - series: kvstore_follower_healthy{kvstore_cluster="c", instance="c1", kvstore_follower="f1"}
        values: 1x30
      - series: kvstore_quorum_followers{kvstore_cluster="c", instance="c1", kvstore_quorum="write"}
        values: 1x30
      - series: kvstore_quorum_followers{kvstore_cluster="c", instance="c1", kvstore_quorum="election"}
        values: 1x30
    alert_rule_test:
      - eval_time: 6m
        alertname: KvStoreQuorumAtRisk
        exp_alerts:
          - exp_labels: {severity: critical, kvstore_cluster: a}
            exp_annotations:
              summary: a may stop accepting writes if one more node fails.
              runbook_url: docs/reference/alerts.md#kvstorequorumatrisk
      - {eval_time: 6m, alertname: KvStoreWriteQuorumLost, exp_alerts: []}

  - name: A failover does not restart the alerts about followers
    interval: 1m
    input_series:
      - series: kvstore_leader{kvstore_cluster="a", instance="a1"}
        values: 1x3 0x26
      - series: kvstore_term{kvstore_cluster="a", instance="a1"}
        values: 1x30
      - series: kvstore_follower_healthy{kvstore_cluster="a", instance="a1", kvstore_follower="f2"}
        values: 0x3 stale
      - series: kvstore_follower_healthy{kvstore_cluster="a", instance="a1", kvstore_follower="f3"}
        values: 1x3 stale
      - series: kvstore_leader{kvstore_cluster="a", instance="a2"}
        values: 0x3 1x26
      - series: kvstore_term{kvstore_cluster="a", instance="a2"}
        values: 2x30
      - series: kvstore_follower_healthy{kvstore_cluster="a", instance="a2", kvstore_follower="f2"}
        values: _x4 0x26
      - series: kvstore_follower_healthy{kvstore_cluster="a", instance="a2", kvstore_follower="f3"}
        values: _x4 1x26
      - series: kvstore_replication_lag_time_seconds{kvstore_cluster="a", instance="a1", kvstore_follower="f3"}
        values: 30x3 stale
      - series: kvstore_replication_lag_time_seconds{kvstore_cluster="a", instance="a2", kvstore_follower="f3"}
        values: _x4 30x26
      - series: kvstore_replication_lag_time_seconds{kvstore_cluster="a", instance="a2", kvstore_follower="f2"}
        values: _x4 900x26
      - series: kvstore_leader{kvstore_cluster="b", instance="b1"}
        values: 1x30
      - series: kvstore_term{kvstore_cluster="b", instance="b1"}
        values: 1x30
      - series: kvstore_follower_healthy{kvstore_cluster="b", instance="b1", kvstore_follower="f3"}
        values: 1x30
      - series: kvstore_replication_lag_time_seconds{kvstore_cluster="b", instance="b1", kvstore_follower="f3"}
        values: 1x30
    alert_rule_test:
      - {eval_time: 4m, alertname: KvStoreReplicationLag, exp_alerts: []}
      - eval_time: 5m
        alertname: KvStoreReplicationLag
        exp_alerts:
          - exp_labels: {severity: warning, kvstore_cluster: a, kvstore_follower: f3}
            exp_annotations:
              summary: f3 of a is 30s behind.
              runbook_url: docs/reference/alerts.md#kvstorereplicationlag
      - eval_time: 10m
        alertname: KvStoreReplicationLag
        exp_alerts:
          - exp_labels: {severity: warning, kvstore_cluster: a, kvstore_follower: f3}
            exp_annotations:
              summary: f3 of a is 30s behind.
              runbook_url: docs/reference/alerts.md#kvstorereplicationlag
      - {eval_time: 14m, alertname: KvStoreFollowerUnhealthy, exp_alerts: []}
      - eval_time: 15m
        alertname: KvStoreFollowerUnhealthy
        exp_alerts:
          - exp_labels: {severity: warning, kvstore_cluster: a, kvstore_follower: f2}
            exp_annotations:
              summary: f2 of a is not replicating normally.
              runbook_url: docs/reference/alerts.md#kvstorefollowerunhealthy

  - name: A learner is stuck across a failover, as opposed to one that catches up
    interval: 1m
    input_series:
      - series: kvstore_leader{kvstore_cluster="a", instance="a1"}
        values: 1x29 0x40
      - series: kvstore_term{kvstore_cluster="a", instance="a1"}
        values: 1x70
      - series: kvstore_leader{kvstore_cluster="a", instance="a2"}
        values: 0x29 1x40
      - series: kvstore_term{kvstore_cluster="a", instance="a2"}
        values: 1x29 2x40
      - series: kvstore_members{kvstore_cluster="a", instance="a1", kvstore_role="learner"}
        values: 1x29 stale
      - series: kvstore_members{kvstore_cluster="a", instance="a2", kvstore_role="learner"}
        values: _x30 1x40
      - series: kvstore_leader{kvstore_cluster="b", instance="b1"}
        values: 1x70
      - series: kvstore_term{kvstore_cluster="b", instance="b1"}
        values: 1x70
      - series: kvstore_members{kvstore_cluster="b", instance="b1", kvstore_role="learner"}
        values: 1x40 0x30
    alert_rule_test:
      - {eval_time: 59m, alertname: KvStoreLearnerStuck, exp_alerts: []}
      - eval_time: 61m
        alertname: KvStoreLearnerStuck
        exp_alerts:
          - exp_labels: {severity: warning, kvstore_cluster: a}
            exp_annotations:
              summary: a has a new member that has not caught up for an hour.
              runbook_url: docs/reference/alerts.md#kvstorelearnerstuck
      - {eval_time: 61m, alertname: KvStoreMembershipChangeStuck, exp_alerts: []}

  - name: A change is stuck, as opposed to one that a deposed leader still reports
    interval: 1m
    input_series:
      - series: kvstore_leader{kvstore_cluster="a", instance="a1"}
        values: 1x70
      - series: kvstore_term{kvstore_cluster="a", instance="a1"}
        values: 1x70
      - series: kvstore_members{kvstore_cluster="a", instance="a1", kvstore_role="leaving"}
        values: 1x10
      - series: kvstore_leader{kvstore_cluster="b", instance="b1"}
        values: 1x70
      - series: kvstore_term{kvstore_cluster="b", instance="b1"}
        values: 1x70
      - series: kvstore_members{kvstore_cluster="b", instance="b1", kvstore_role="leaving"}
        values: 1x10
      - series: kvstore_leader{kvstore_cluster="b", instance="b2"}
        values: 1x70
      - series: kvstore_term{kvstore_cluster="b", instance="b2"}
        values: 2x70
      - series: kvstore_members{kvstore_cluster="b", instance="b2", kvstore_role="leaving"}
        values: 0x10
    alert_rule_test:
      - eval_time: 6m
        alertname: KvStoreMembershipChangeStuck
        exp_alerts:
          - exp_labels: {severity: warning, kvstore_cluster: a}
            exp_annotations:
              summary: a cannot complete a change of its members.
              runbook_url: docs/reference/alerts.md#kvstoremembershipchangestuck

  - name: A single node is a complete cluster
    interval: 1m
    input_series:
      - series: kvstore_leader{kvstore_cluster="a", instance="a1"}
        values: 1x70
      - series: kvstore_term{kvstore_cluster="a", instance="a1"}
        values: 1x70
      - series: kvstore_has_leader{kvstore_cluster="a", instance="a1"}
        values: 1x70
      - series: kvstore_quorum_followers{kvstore_cluster="a", instance="a1", kvstore_quorum="write"}
        values: 0x70
      - series: kvstore_quorum_followers{kvstore_cluster="a", instance="a1", kvstore_quorum="election"}
        values: 0x70
    alert_rule_test:
      - {eval_time: 20m, alertname: KvStoreNoLeader, exp_alerts: []}
      - {eval_time: 20m, alertname: KvStoreWriteQuorumLost, exp_alerts: []}
      - {eval_time: 20m, alertname: KvStoreQuorumAtRisk, exp_alerts: []}
      - {eval_time: 20m, alertname: KvStoreFollowerUnhealthy, exp_alerts: []}

  - name: A removed node has alarms and then stops, as opposed to a member that stops
    interval: 1m
    input_series:
      - series: up{kvstore_cluster="a", instance="a1", job="kvstore"}
        values: 1x70
      - series: up{kvstore_cluster="a", instance="a2", job="kvstore"}
        values: 1x9 0x60
      - series: kvstore_removed{kvstore_cluster="a", instance="a2"}
        values: 0x9 stale
      - series: up{kvstore_cluster="a", instance="a3", job="kvstore"}
        values: 1x9 0x60
      - series: kvstore_removed{kvstore_cluster="a", instance="a3"}
        values: 1x9 stale
      - series: kvstore_alarm{kvstore_cluster="a", instance="a3", kvstore_kind="quota"}
        values: 1x9 stale
      - series: kvstore_alarm{kvstore_cluster="a", instance="a3", kvstore_kind="corruption"}
        values: 1x9 stale
      - series: kvstore_alarm{kvstore_cluster="a", instance="a3", kvstore_kind="divergence"}
        values: 1x9 stale
    alert_rule_test:
      - {eval_time: 8m, alertname: KvStoreFollowerFull, exp_alerts: []}
      - {eval_time: 8m, alertname: KvStoreCorruption, exp_alerts: []}
      - {eval_time: 8m, alertname: KvStoreDivergence, exp_alerts: []}
      - eval_time: 60m
        alertname: KvStoreNodeDown
        exp_alerts:
          - exp_labels: {severity: warning, kvstore_cluster: a, instance: a2, job: kvstore}
            exp_annotations:
              summary: a2 of a does not respond to Prometheus.
              runbook_url: docs/reference/alerts.md#kvstorenodedown

  - name: Elections repeat, as opposed to a restart of the leader, a wiped node that catches up, and a restore
    interval: 1m
    input_series:
      - series: kvstore_term{kvstore_cluster="a", instance="a1"}
        values: 1x15 2+1x5 7x30
      - series: kvstore_term{kvstore_cluster="b", instance="b1"}
        values: 40x15 41 42x30
      - series: kvstore_term{kvstore_cluster="b", instance="b2"}
        values: 0x15 42x30
      - series: kvstore_term{kvstore_cluster="c", instance="c1"}
        values: 3x15 1772357400000x30
    alert_rule_test:
      - eval_time: 21m
        alertname: KvStoreFrequentElections
        exp_alerts:
          - exp_labels: {severity: warning, kvstore_cluster: a}
            exp_annotations:
              summary: a has held 6 elections in 15 minutes.
              runbook_url: docs/reference/alerts.md#kvstorefrequentelections
      - {eval_time: 40m, alertname: KvStoreFrequentElections, exp_alerts: []}

  - name: Unknown outcomes continue across a failover, as opposed to one burst
    interval: 1m
    input_series:
      - series: kvstore_write_unknown_outcomes_total{kvstore_cluster="a", instance="a1"}
        values: 0+1x3 3x10
      - series: kvstore_write_unknown_outcomes_total{kvstore_cluster="a", instance="a2"}
        values: 0x3 1+1x10
      - series: kvstore_write_unknown_outcomes_total{kvstore_cluster="b", instance="b1"}
        values: 0 0 500x12
    alert_rule_test:
      - eval_time: 7m
        alertname: KvStoreUnknownOutcomes
        exp_alerts:
          - exp_labels: {severity: warning, kvstore_cluster: a}
            exp_annotations:
              summary: Writes to a keep having unknown outcomes.
              runbook_url: docs/reference/alerts.md#kvstoreunknownoutcomes

  - name: A certificate expires in 6 days, as opposed to 8
    interval: 1m
    input_series:
      - series: kvstore_tls_certificate_expiry_timestamp_seconds{kvstore_cluster="a", instance="a1"}
        values: 518400x10
      - series: kvstore_tls_certificate_expiry_timestamp_seconds{kvstore_cluster="b", instance="b1"}
        values: 691200x10
    alert_rule_test:
      - eval_time: 6m
        alertname: KvStoreCertificateExpiring
        exp_alerts:
          - exp_labels: {severity: warning, kvstore_cluster: a, instance: a1}
            exp_annotations:
              summary: The certificate of a1 of a has less than 7 days left.
              runbook_url: docs/reference/alerts.md#kvstorecertificateexpiring

  - name: A disk fills, as opposed to one that is mostly empty, or nearly full but steady
    interval: 1m
    input_series:
      - series: kvstore_disk_available_bytes{kvstore_cluster="a", instance="a1"}
        values: 3900-10x60
      - series: kvstore_disk_capacity_bytes{kvstore_cluster="a", instance="a1"}
        values: 10000x60
      - series: kvstore_disk_available_bytes{kvstore_cluster="b", instance="b1"}
        values: 9000-10x60
      - series: kvstore_disk_capacity_bytes{kvstore_cluster="b", instance="b1"}
        values: 10000x60
      - series: kvstore_disk_available_bytes{kvstore_cluster="c", instance="c1"}
        values: 900x60
      - series: kvstore_disk_capacity_bytes{kvstore_cluster="c", instance="c1"}
        values: 10000x60
    alert_rule_test:
      - {eval_time: 20m, alertname: KvStoreDiskFillingUp, exp_alerts: []}
      - eval_time: 40m
        alertname: KvStoreDiskFillingUp
        exp_alerts:
          - exp_labels: {severity: warning, kvstore_cluster: a, instance: a1}
            exp_annotations:
              summary: The disk of a1 of a will be full within a day.
              runbook_url: docs/reference/alerts.md#kvstorediskfillingup
      - eval_time: 40m
        alertname: KvStoreDiskSpaceLow
        exp_alerts:
          - exp_labels: {severity: warning, kvstore_cluster: c, instance: c1}
            exp_annotations:
              summary: The disk of c1 of c is over 90% full.
              runbook_url: docs/reference/alerts.md#kvstorediskspacelow

  - name: A disk is full until space is freed
    interval: 1m
    input_series:
      - series: kvstore_alarm{kvstore_cluster="a", instance="a1", kvstore_kind="disk_full"}
        values: 0 1 0 1 0x10
      - series: kvstore_alarm{kvstore_cluster="b", instance="b1", kvstore_kind="backup"}
        values: 1x10
    alert_rule_test:
      - eval_time: 2m
        alertname: KvStoreDiskFull
        exp_alerts:
          - exp_labels: {severity: critical, kvstore_cluster: a, instance: a1, kvstore_kind: disk_full}
            exp_annotations:
              summary: a1 of a cannot write to its full disk.
              runbook_url: docs/reference/alerts.md#kvstorediskfull
      - {eval_time: 8m, alertname: KvStoreDiskFull, exp_alerts: []}

  - name: The quota is nearly used, as opposed to half used, or not set
    interval: 1m
    input_series:
      - series: kvstore_quota_used_bytes{kvstore_cluster="a", instance="a1"}
        values: 90x10
      - series: kvstore_quota_limit_bytes{kvstore_cluster="a", instance="a1"}
        values: 100x10
      - series: kvstore_quota_used_bytes{kvstore_cluster="b", instance="b1"}
        values: 50x10
      - series: kvstore_quota_limit_bytes{kvstore_cluster="b", instance="b1"}
        values: 100x10
      - series: kvstore_quota_used_bytes{kvstore_cluster="c", instance="c1"}
        values: 50x10
      - series: kvstore_quota_limit_bytes{kvstore_cluster="c", instance="c1"}
        values: 0x10
    alert_rule_test:
      - eval_time: 6m
        alertname: KvStoreQuotaNearlyUsed
        exp_alerts:
          - exp_labels: {severity: warning, kvstore_cluster: a}
            exp_annotations:
              summary: a uses 90% of its quota.
              runbook_url: docs/reference/alerts.md#kvstorequotanearlyused

  - name: The quota is exceeded, or was between two scrapes, as opposed to long ago, on one follower, or in a cache
    interval: 1m
    input_series:
      - series: kvstore_leader{kvstore_cluster="cache", instance="cache1"}
        values: 1x10
      - series: kvstore_alarm{kvstore_cluster="cache", instance="cache1", kvstore_kind="quota"}
        values: 1x10
      - series: kvstore_evicted_keys_total{kvstore_cluster="cache", instance="cache1"}
        values: 0+100x10
      - series: kvstore_alarm{kvstore_cluster="a", instance="a1", kvstore_kind="quota"}
        values: 1x10
      - series: kvstore_alarm{kvstore_cluster="a", instance="a2", kvstore_kind="quota"}
        values: 1x10
      - series: kvstore_quota_rejections_total{kvstore_cluster="a", instance="a1"}
        values: 0x10
      - series: kvstore_alarm{kvstore_cluster="b", instance="b1", kvstore_kind="quota"}
        values: 0x10
      - series: kvstore_quota_rejections_total{kvstore_cluster="b", instance="b1"}
        values: 7x10
      - series: kvstore_alarm{kvstore_cluster="c", instance="c1", kvstore_kind="quota"}
        values: 0x10
      - series: kvstore_quota_rejections_total{kvstore_cluster="c", instance="c1"}
        values: 0 0 3x8
      - series: kvstore_leader{kvstore_cluster="a", instance="a1"}
        values: 1x10
      - series: kvstore_leader{kvstore_cluster="b", instance="b1"}
        values: 1x10
      - series: kvstore_leader{kvstore_cluster="b", instance="b2"}
        values: 0x10
      - series: kvstore_alarm{kvstore_cluster="b", instance="b2", kvstore_kind="quota"}
        values: 1x10
    alert_rule_test:
      - eval_time: 6m
        alertname: KvStoreFollowerFull
        exp_alerts:
          - exp_labels: {severity: warning, kvstore_cluster: b, instance: b2, kvstore_kind: quota}
            exp_annotations:
              summary: b2 of b is full, but keeps receiving writes.
              runbook_url: docs/reference/alerts.md#kvstorefollowerfull
      - eval_time: 3m
        alertname: KvStoreQuotaExceeded
        exp_alerts:
          - exp_labels: {severity: critical, kvstore_cluster: a}
            exp_annotations:
              summary: a refuses writes that grow its data.
              runbook_url: docs/reference/alerts.md#kvstorequotaexceeded
          - exp_labels: {severity: critical, kvstore_cluster: c}
            exp_annotations:
              summary: c refuses writes that grow its data.
              runbook_url: docs/reference/alerts.md#kvstorequotaexceeded

  - name: A node stays damaged, as opposed to one that rebuilds
    interval: 1m
    input_series:
      - series: kvstore_alarm{kvstore_cluster="a", instance="a1", kvstore_kind="corruption"}
        values: 0 1x10
      - series: kvstore_rebuilds_total{kvstore_cluster="a", instance="a1"}
        values: 0x80
      - series: kvstore_alarm{kvstore_cluster="b", instance="b1", kvstore_kind="corruption"}
        values: 0 1 1 0x10
      - series: kvstore_rebuilds_total{kvstore_cluster="b", instance="b1"}
        values: 0 0 1x80
    alert_rule_test:
      - eval_time: 7m
        alertname: KvStoreCorruption
        exp_alerts:
          - exp_labels: {severity: critical, kvstore_cluster: a, instance: a1, kvstore_kind: corruption}
            exp_annotations:
              summary: a1 of a has damaged data that it has not replaced.
              runbook_url: docs/reference/alerts.md#kvstorecorruption
      - eval_time: 7m
        alertname: KvStoreNodeRebuilt
        exp_alerts:
          - exp_labels: {severity: warning, kvstore_cluster: b, instance: b1}
            exp_annotations:
              summary: b1 of b has set damaged data aside.
              runbook_url: docs/reference/alerts.md#kvstorenoderebuilt
      - {eval_time: 70m, alertname: KvStoreNodeRebuilt, exp_alerts: []}

  - name: Nodes have diverged
    interval: 1m
    input_series:
      - series: kvstore_alarm{kvstore_cluster="a", instance="a1", kvstore_kind="divergence"}
        values: 1x5
      - series: kvstore_alarm{kvstore_cluster="a", instance="a2", kvstore_kind="divergence"}
        values: 1x5
      - series: kvstore_alarm{kvstore_cluster="b", instance="b1", kvstore_kind="divergence"}
        values: 0x5
    alert_rule_test:
      - eval_time: 1m
        alertname: KvStoreDivergence
        exp_alerts:
          - exp_labels: {severity: critical, kvstore_cluster: a}
            exp_annotations:
              summary: Nodes of a have different data at the same log index.
              runbook_url: docs/reference/alerts.md#kvstoredivergence

  - name: The last scrub was 4 days ago, as opposed to 1
    interval: 1m
    input_series:
      - series: kvstore_scrub_age_seconds{kvstore_cluster="a", instance="a1"}
        values: 345600+60x70
      - series: kvstore_scrub_age_seconds{kvstore_cluster="b", instance="b1"}
        values: 86400+60x70
    alert_rule_test:
      - eval_time: 61m
        alertname: KvStoreScrubOverdue
        exp_alerts:
          - exp_labels: {severity: warning, kvstore_cluster: a, instance: a1}
            exp_annotations:
              summary: a1 of a has not completed a scrub for 3 days.
              runbook_url: docs/reference/alerts.md#kvstorescruboverdue

  - name: The last comparison was 4 days ago, as opposed to one node that missed it
    interval: 1m
    input_series:
      - series: kvstore_comparison_age_seconds{kvstore_cluster="a", instance="a1"}
        values: 345600+60x70
      - series: kvstore_comparison_age_seconds{kvstore_cluster="a", instance="a2"}
        values: 0x70
      - series: kvstore_comparison_age_seconds{kvstore_cluster="b", instance="b1"}
        values: 86400+60x70
      - series: kvstore_comparison_age_seconds{kvstore_cluster="b", instance="b2"}
        values: 345600+60x70
    alert_rule_test:
      - eval_time: 61m
        alertname: KvStoreComparisonOverdue
        exp_alerts:
          - exp_labels: {severity: warning, kvstore_cluster: a}
            exp_annotations:
              summary: The nodes of a have not compared their data for 3 days.
              runbook_url: docs/reference/alerts.md#kvstorecomparisonoverdue

  - name: 5 in 100 fsyncs are slow, as opposed to 5 in 1000, or none at all
    interval: 1m
    input_series:
      - series: kvstore_fsync_duration_seconds_bucket{kvstore_cluster="a", instance="a1", le="0.25"}
        values: 0+95x20
      - series: kvstore_fsync_duration_seconds_bucket{kvstore_cluster="a", instance="a1", le="0.5"}
        values: 0+100x20
      - series: kvstore_fsync_duration_seconds_bucket{kvstore_cluster="a", instance="a1", le="+Inf"}
        values: 0+100x20
      - series: kvstore_fsync_duration_seconds_bucket{kvstore_cluster="b", instance="b1", le="0.25"}
        values: 0+995x20
      - series: kvstore_fsync_duration_seconds_bucket{kvstore_cluster="b", instance="b1", le="0.5"}
        values: 0+1000x20
      - series: kvstore_fsync_duration_seconds_bucket{kvstore_cluster="b", instance="b1", le="+Inf"}
        values: 0+1000x20
      - series: kvstore_fsync_duration_seconds_bucket{kvstore_cluster="c", instance="c1", le="0.25"}
        values: 0+0x20
      - series: kvstore_fsync_duration_seconds_bucket{kvstore_cluster="c", instance="c1", le="0.5"}
        values: 0+0x20
      - series: kvstore_fsync_duration_seconds_bucket{kvstore_cluster="c", instance="c1", le="+Inf"}
        values: 0+0x20
    alert_rule_test:
      - eval_time: 15m
        alertname: KvStoreSlowFsync
        exp_alerts:
          - exp_labels: {severity: warning, kvstore_cluster: a, instance: a1}
            exp_annotations:
              summary: 1% of fsyncs on a1 of a take over 250 ms.
              runbook_url: docs/reference/alerts.md#kvstoreslowfsync

  - name: The cache thrashes, as opposed to one that mostly hits, or is warming up
    interval: 1m
    input_series:
      - series: kvstore_cache_hits_total{kvstore_cluster="a", instance="a1"}
        values: 0+6000x40
      - series: kvstore_cache_misses_total{kvstore_cluster="a", instance="a1"}
        values: 0+60000x40
      - series: kvstore_cache_evictions_total{kvstore_cluster="a", instance="a1"}
        values: 0+60000x40
      - series: kvstore_cache_hits_total{kvstore_cluster="b", instance="b1"}
        values: 0+600000x40
      - series: kvstore_cache_misses_total{kvstore_cluster="b", instance="b1"}
        values: 0+60000x40
      - series: kvstore_cache_evictions_total{kvstore_cluster="b", instance="b1"}
        values: 0+60000x40
      - series: kvstore_cache_hits_total{kvstore_cluster="c", instance="c1"}
        values: 0+6000x40
      - series: kvstore_cache_misses_total{kvstore_cluster="c", instance="c1"}
        values: 0+60000x40
      - series: kvstore_cache_evictions_total{kvstore_cluster="c", instance="c1"}
        values: 0+0x40
    alert_rule_test:
      - eval_time: 35m
        alertname: KvStoreCacheThrashing
        exp_alerts:
          - exp_labels: {severity: warning, kvstore_cluster: a, instance: a1}
            exp_annotations:
              summary: Most lookups on a1 of a miss its full cache.
              runbook_url: docs/reference/alerts.md#kvstorecachethrashing

  - name: Backups fail across a failover, as opposed to one failure, or no backups
    interval: 1m
    input_series:
      - series: kvstore_alarm{kvstore_cluster="a", instance="a1", kvstore_kind="backup"}
        values: 1x9 0x30
      - series: kvstore_alarm{kvstore_cluster="a", instance="a2", kvstore_kind="backup"}
        values: 0x9 1x30
      - series: kvstore_backup_archive_age_seconds{kvstore_cluster="a", instance="a1"}
        values: 600+60x9 stale
      - series: kvstore_backup_archive_age_seconds{kvstore_cluster="a", instance="a2"}
        values: _x10 1200+60x30
      - series: kvstore_backup_snapshot_age_seconds{kvstore_cluster="a", instance="a1"}
        values: 200000x9 stale
      - series: kvstore_backup_snapshot_age_seconds{kvstore_cluster="a", instance="a2"}
        values: _x10 200000x30
      - series: kvstore_alarm{kvstore_cluster="b", instance="b1", kvstore_kind="backup"}
        values: 0 1 0x38
      - series: kvstore_backup_failures_total{kvstore_cluster="b", instance="b1"}
        values: 0 1x39
      - series: kvstore_backup_archive_age_seconds{kvstore_cluster="b", instance="b1"}
        values: 2x40
      - series: kvstore_backup_snapshot_age_seconds{kvstore_cluster="b", instance="b1"}
        values: 80000x40
      - series: kvstore_alarm{kvstore_cluster="c", instance="c1", kvstore_kind="backup"}
        values: 0x40
    alert_rule_test:
      - {eval_time: 10m, alertname: KvStoreBackupArchiveStale, exp_alerts: []}
      - eval_time: 11m
        alertname: KvStoreBackupArchiveStale
        exp_alerts:
          - exp_labels: {severity: critical, kvstore_cluster: a}
            exp_annotations:
              summary: The backup of a lacks writes that are over 15 minutes old.
              runbook_url: docs/reference/alerts.md#kvstorebackuparchivestale
      - eval_time: 16m
        alertname: KvStoreBackupFailing
        exp_alerts:
          - exp_labels: {severity: warning, kvstore_cluster: a}
            exp_annotations:
              summary: a keeps failing to write to its backup target.
              runbook_url: docs/reference/alerts.md#kvstorebackupfailing
      - eval_time: 31m
        alertname: KvStoreBackupSnapshotStale
        exp_alerts:
          - exp_labels: {severity: warning, kvstore_cluster: a}
            exp_annotations:
              summary: The latest snapshot of a is over 2 days old.
              runbook_url: docs/reference/alerts.md#kvstorebackupsnapshotstale

  - name: Backups fail intermittently
    interval: 1m
    input_series:
      - series: kvstore_alarm{kvstore_cluster="a", instance="a1", kvstore_kind="backup"}
        values: 0x20
      - series: kvstore_backup_failures_total{kvstore_cluster="a", instance="a1"}
        values: 0+1x20
    alert_rule_test:
      - eval_time: 17m
        alertname: KvStoreBackupFailing
        exp_alerts:
          - exp_labels: {severity: warning, kvstore_cluster: a}
            exp_annotations:
              summary: a keeps failing to write to its backup target.
              runbook_url: docs/reference/alerts.md#kvstorebackupfailing

  - name: A proxy is down, as opposed to restarting
    interval: 1m
    input_series:
      - series: up{kvstore_cluster="a", instance="a1", job="kvstore-proxy"}
        values: 0x5
      - series: up{kvstore_cluster="b", instance="b1", job="kvstore-proxy"}
        values: 1 1 1 0 1 1
    alert_rule_test:
      - eval_time: 3m
        alertname: KvStoreProxyDown
        exp_alerts:
          - exp_labels: {severity: warning, kvstore_cluster: a, instance: a1, job: kvstore-proxy}
            exp_annotations:
              summary: The proxy a1 of a does not respond to Prometheus.
              runbook_url: docs/reference/alerts.md#kvstoreproxydown
      - {eval_time: 3m, alertname: KvStoreClusterDown, exp_alerts: []}

  - name: A proxy keeps failing requests, as opposed to during one failover
    interval: 1m
    input_series:
      - series: kvstore_proxy_leader_timeouts_total{kvstore_cluster="a", instance="a1", kvstore_protocol="redis"}
        values: 0+1x10
      - series: kvstore_proxy_unknown_outcomes_total{kvstore_cluster="a", instance="a1", kvstore_protocol="http"}
        values: 0+1x10
      - series: kvstore_proxy_leader_timeouts_total{kvstore_cluster="b", instance="b1", kvstore_protocol="redis"}
        values: 0 0 50x8
      - series: kvstore_proxy_unknown_outcomes_total{kvstore_cluster="b", instance="b1", kvstore_protocol="http"}
        values: 0 0 50x8
    alert_rule_test:
      - eval_time: 7m
        alertname: KvStoreProxyCannotReachLeader
        exp_alerts:
          - exp_labels: {severity: critical, kvstore_cluster: a, instance: a1}
            exp_annotations:
              summary: The proxy a1 of a finds no leader for its clients.
              runbook_url: docs/reference/alerts.md#kvstoreproxycannotreachleader
      - eval_time: 7m
        alertname: KvStoreProxyUnknownOutcomes
        exp_alerts:
          - exp_labels: {severity: warning, kvstore_cluster: a, instance: a1}
            exp_annotations:
              summary: The proxy a1 of a keeps losing requests in flight.
              runbook_url: docs/reference/alerts.md#kvstoreproxyunknownoutcomes
