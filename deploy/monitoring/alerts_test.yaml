# When the alerts of ../alerts.yaml fire. `make deploy-test` runs this with promtool. Each test asks for all that fires, so an alert that should be silent is noticed, too.
rule_files: [../alerts.yaml]
evaluation_interval: 1m

tests:
  - name: three members that are well
    interval: 1m
    input_series:
      - {series: 'up{job="detcd", instance="a"}', values: 1x60}
      - {series: 'up{job="detcd", instance="b"}', values: 1x60}
      - {series: 'up{job="detcd", instance="c"}', values: 1x60}
      - {series: 'etcd_server_has_leader{job="detcd", instance="a"}', values: 1x60}
      - {series: 'etcd_server_leader_changes_seen_total{job="detcd", instance="a"}', values: 1x30 2x30}
      - {series: 'etcd_network_active_peers{job="detcd", instance="a", Local="1", Remote="2"}', values: 1x60}
      - {series: 'etcd_server_proposals_committed_total{job="detcd", instance="a"}', values: 0+20000x60}
      - {series: 'etcd_server_proposals_applied_total{job="detcd", instance="a"}', values: 0+20000x60}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="detcd", instance="a", le="0.008"}', values: 0+6000x60}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="detcd", instance="a", le="+Inf"}', values: 0+6000x60}
      - {series: 'detcd_damaged_files_total{job="detcd", instance="a"}', values: 0x60}
      - {series: 'etcd_mvcc_db_total_size_in_bytes{job="detcd", instance="a"}', values: 1000x60}
      - {series: 'etcd_mvcc_db_total_size_in_use_in_bytes{job="detcd", instance="a"}', values: 100x60}
      - {series: 'detcd_mvcc_pinned_bytes{job="detcd", instance="a"}', values: 900x60}
      - {series: 'etcd_server_quota_backend_bytes{job="detcd", instance="a"}', values: 1000x60}
      - {series: 'etcd_server_request_duration_seconds_bucket{job="detcd", instance="a", type="Put", success="true", le="0.016"}', values: 0+6000x60}
      - {series: 'etcd_server_request_duration_seconds_bucket{job="detcd", instance="a", type="Put", success="true", le="+Inf"}', values: 0+6000x60}
      - {series: 'grpc_server_handled_total{job="detcd", instance="a", grpc_method="Put", grpc_code="OK"}', values: 0+6000x60}
      - {series: 'grpc_server_handled_total{job="detcd", instance="a", grpc_method="Put", grpc_code="Unavailable"}', values: 0+60x60}
      - {series: 'grpc_server_handled_total{job="detcd", instance="a", grpc_method="Compact", grpc_code="OutOfRange"}', values: 0+60x60}
      - {series: 'process_open_fds{job="detcd", instance="a"}', values: 500x60}
      - {series: 'process_max_fds{job="detcd", instance="a"}', values: 1024x60}
      - {series: 'detcd_alarms{job="detcd", instance="a", alarm="NOSPACE"}', values: 0x60}
      - {series: 'detcd_memory_in_use_bytes{job="detcd", instance="a"}', values: 700x60}
      - {series: 'detcd_memory_limit_bytes{job="detcd", instance="a"}', values: 1000x60}
      - {series: 'detcd_disk_free_bytes{job="detcd", instance="a", dir="data"}', values: 300000000x60}
      - {series: 'detcd_certificate_expiry_timestamp_seconds{job="detcd", instance="a", port="client"}', values: 700000x60}
      - {series: 'detcd_snapshot_sent_timestamp_seconds{job="detcd", instance="a"}', values: 0x60}
      - {series: 'process_start_time_seconds{job="detcd", instance="a"}', values: 0x60}
    promql_expr_test:
      - {expr: 'ALERTS', eval_time: 1h, exp_samples: []}

  - name: one of three members is down, and the others can't reach it
    interval: 1m
    input_series:
      - {series: 'up{job="detcd", instance="a"}', values: 1x10}
      - {series: 'up{job="detcd", instance="b"}', values: 1x10}
      - {series: 'up{job="detcd", instance="c"}', values: 0x10}
      - {series: 'etcd_network_active_peers{job="detcd", instance="a", Local="1", Remote="3"}', values: 0x10}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 2m, exp_samples: []}
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 10m, exp_samples: [{labels: '{alertname="DetcdMemberDown"}', value: 1}]}
    alert_rule_test:
      - alertname: DetcdMemberDown
        eval_time: 10m
        exp_alerts:
          - exp_labels: {job: detcd, instance: c, severity: warning}
            exp_annotations:
              summary: Member c is down.
              description: The cluster stays available while it has quorum. If the member does not recover, see docs/disaster-recovery.md.

  - name: one member lags; another one has lost the leader for a moment
    interval: 1m
    input_series:
      - {series: 'detcd_unhealthy{job="detcd", instance="a", cause="lagging"}', values: 1x10}
      - {series: 'detcd_unhealthy{job="detcd", instance="a", cause="no_quorum"}', values: 0x10}
      - {series: 'detcd_unhealthy{job="detcd", instance="b", cause="no_quorum"}', values: 0x7 1 0 0}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 10m, exp_samples: [{labels: '{alertname="DetcdMemberUnhealthy"}', value: 1}]}
    alert_rule_test:
      - alertname: DetcdMemberUnhealthy
        eval_time: 10m
        exp_alerts:
          - exp_labels: {job: detcd, instance: a, cause: lagging, severity: warning}
            exp_annotations:
              summary: Member a is unhealthy (lagging).
              description: Fault tolerance is reduced until it recovers. See docs/monitoring.md#health.

  - name: one disk stays full; another one has recovered
    interval: 1m
    input_series:
      - {series: 'detcd_unhealthy{job="detcd", instance="a", cause="disk_full"}', values: 1x10}
      - {series: 'detcd_unhealthy{job="detcd", instance="b", cause="disk_full"}', values: 1 1 0x8}
    alert_rule_test:
      - alertname: DetcdDiskFull
        eval_time: 10m
        exp_alerts:
          - exp_labels: {job: detcd, instance: a, cause: disk_full, severity: critical}
            exp_annotations:
              summary: Member a is out of space, and serves no clients.
              description: Its log says whether it lacks disk space or memory. Free that, or compact. If it stays full, replace the member. See docs/maintenance.md#full-disk.

  - name: a client floods one member; another one waits for a leader, as all do
    interval: 1m
    input_series:
      - {series: 'detcd_waiting_seconds{job="detcd", instance="a", for="log"}', values: 3x10}
      - {series: 'detcd_waiting_seconds{job="detcd", instance="c", for="log"}', values: 0.2x10}
      - {series: 'detcd_waiting_seconds{job="detcd", instance="b", for="leader"}', values: 3x10}
    alert_rule_test:
      - alertname: DetcdClientFloods
        eval_time: 10m
        exp_alerts:
          - exp_labels: {job: detcd, instance: a, severity: warning}
            exp_annotations:
              summary: A client is throttled on a.
              description: Its requests are queued so that other clients are still served. See docs/monitoring.md#throttled-clients.

  - name: two of four members are down, which leaves no majority and no leader
    interval: 1m
    input_series:
      - {series: 'up{job="detcd", instance="a"}', values: 1x10}
      - {series: 'up{job="detcd", instance="b"}', values: 1x10}
      - {series: 'up{job="detcd", instance="c"}', values: 0x10}
      - {series: 'up{job="detcd", instance="d"}', values: 0x10}
      - {series: 'etcd_server_has_leader{job="detcd", instance="a"}', values: 0x10}
      - {series: 'etcd_server_has_leader{job="detcd", instance="b"}', values: 0x10}
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="DetcdMajorityLost"}', value: 1}
          - {labels: '{alertname="DetcdNoLeader"}', value: 2}

  - name: members that run, and do not reach each other
    interval: 1m
    input_series:
      - {series: 'up{job="detcd", instance="a"}', values: 1x20}
      - {series: 'up{job="detcd", instance="b"}', values: 1x20}
      - {series: 'etcd_network_active_peers{job="detcd", instance="a", Local="1", Remote="2"}', values: 0x20}
      - {series: 'etcd_network_active_peers{job="detcd", instance="b", Local="2", Remote="1"}', values: 1x20}
      - {series: 'etcd_server_proposals_committed_total{job="detcd", instance="a"}', values: 50000+10x20}
      - {series: 'etcd_server_proposals_applied_total{job="detcd", instance="a"}', values: 50000+10x20}
      - {series: 'etcd_server_proposals_applied_total{job="detcd", instance="b"}', values: 30000x20}
    promql_expr_test:
      - expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})'
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="DetcdPeerUnreachable", instance="a"}', value: 1}
          - {labels: '{alertname="DetcdMemberBehind", instance="b"}', value: 1}

  - name: a leader that changes each two minutes, on a disk that is slow and failing
    interval: 1m
    input_series:
      - {series: 'etcd_server_leader_changes_seen_total{job="detcd", instance="a"}', values: 1+0.5x60}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="detcd", instance="a", le="0.128"}', values: 0+50x60}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="detcd", instance="a", le="0.256"}', values: 0+60x60}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="detcd", instance="a", le="+Inf"}', values: 0+60x60}
      - {series: 'detcd_damaged_files_total{job="detcd", instance="a"}', values: 0x50 1x10}
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="DetcdLeaderChanges"}', value: 1}
          - {labels: '{alertname="DetcdSlowDisk"}', value: 1}
          - {labels: '{alertname="DetcdDamagedFile"}', value: 1}

  - name: data that grows towards the quota, and beyond 85 %
    interval: 1m
    input_series:
      - {series: 'etcd_mvcc_db_total_size_in_use_in_bytes{job="detcd", instance="a"}', values: 0+3x300}
      - {series: 'etcd_server_quota_backend_bytes{job="detcd", instance="a"}', values: 1000x300}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 1h, exp_samples: []}
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 3h, exp_samples: [{labels: '{alertname="DetcdSpaceRunsOut"}', value: 1}]}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 5h
        exp_samples:
          - {labels: '{alertname="DetcdSpaceRunsOut"}', value: 1}
          - {labels: '{alertname="DetcdSpaceLow"}', value: 1}

  - name: a slow reader keeps more than the quota
    interval: 1m
    input_series:
      - {series: 'detcd_mvcc_pinned_bytes{job="detcd", instance="a"}', values: 1100x10}
      - {series: 'etcd_server_quota_backend_bytes{job="detcd", instance="a"}', values: 1000x10}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 10m, exp_samples: [{labels: '{alertname="DetcdDataPinned"}', value: 1}]}

  - name: requests that are slow or fail, and descriptors that run out
    interval: 1m
    input_series:
      - {series: 'etcd_server_request_duration_seconds_bucket{job="detcd", instance="a", type="Put", success="true", le="1.024"}', values: 0+90x20}
      - {series: 'etcd_server_request_duration_seconds_bucket{job="detcd", instance="a", type="Put", success="true", le="2.048"}', values: 0+100x20}
      - {series: 'etcd_server_request_duration_seconds_bucket{job="detcd", instance="a", type="Put", success="true", le="+Inf"}', values: 0+100x20}
      - {series: 'grpc_server_handled_total{job="detcd", instance="a", grpc_method="Put", grpc_code="OK"}', values: 0+90x20}
      - {series: 'grpc_server_handled_total{job="detcd", instance="a", grpc_method="Put", grpc_code="Unavailable"}', values: 0+10x20}
      - {series: 'process_open_fds{job="detcd", instance="a"}', values: 1000x20}
      - {series: 'process_max_fds{job="detcd", instance="a"}', values: 1024x20}
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="DetcdSlowRequests"}', value: 1}
          - {labels: '{alertname="DetcdFailedRequests"}', value: 1}
          - {labels: '{alertname="DetcdFewDescriptors"}', value: 1}
    alert_rule_test:
      - alertname: DetcdFailedRequests
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: detcd, instance: a, grpc_method: Put, severity: warning}
            exp_annotations:
              summary: 10% of the Put requests fail at a.
              description: grpc_server_handled_total shows the status codes. Unavailable and DeadlineExceeded indicate a missing or slow leader. ResourceExhausted indicates low storage or memory.

  - name: what runs out - memory, disks, certificates - and an alarm
    interval: 1m
    input_series:
      - {series: 'detcd_alarms{job="detcd", instance="a", alarm="NOSPACE"}', values: 0x5 1x600}
      - {series: 'detcd_alarms{job="detcd", instance="b", alarm="NOSPACE"}', values: 0x5 1x600}
      - {series: 'detcd_memory_in_use_bytes{job="detcd", instance="a"}', values: 850x600}
      - {series: 'detcd_memory_limit_bytes{job="detcd", instance="a"}', values: 1000x600}
      - {series: 'detcd_disk_free_bytes{job="detcd", instance="a", dir="wal"}', values: 1000000000-1000000x600}
      - {series: 'detcd_disk_free_bytes{job="detcd", instance="b", dir="data"}', values: 300000000x600}
      - {series: 'etcd_mvcc_db_total_size_in_bytes{job="detcd", instance="a"}', values: 1000x600}
      - {series: 'etcd_mvcc_db_total_size_in_bytes{job="detcd", instance="b"}', values: 100000000x600}
      - {series: 'detcd_certificate_expiry_timestamp_seconds{job="detcd", instance="a", port="peer"}', values: 600000x600}
    promql_expr_test:
      - expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})'
        eval_time: 8h
        exp_samples:
          - {labels: '{alertname="DetcdAlarm"}', value: 1}
          - {labels: '{alertname="DetcdMemoryLow", instance="a"}', value: 1}
          - {labels: '{alertname="DetcdDiskRunsOut", instance="a"}', value: 1}
          - {labels: '{alertname="DetcdDiskLow", instance="b"}', value: 1}
          - {labels: '{alertname="DetcdCertificateEnds", instance="a"}', value: 1}

  - name: a large store needs space for its snapshots, but not for its value files again
    interval: 1m
    input_series:
      - {series: 'etcd_mvcc_db_total_size_in_bytes{job="detcd", instance="a"}', values: 30000000000x10}
      - {series: 'detcd_next_snapshot_bytes{job="detcd", instance="a"}', values: 400000000x10}
      - {series: 'detcd_disk_free_bytes{job="detcd", instance="a", dir="data"}', values: 20000000000x10}
      - {series: 'detcd_next_snapshot_bytes{job="detcd", instance="b"}', values: 400000000x10}
      - {series: 'detcd_disk_free_bytes{job="detcd", instance="b", dir="data"}', values: 1000000000x10}
    promql_expr_test:
      - {expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 10m, exp_samples: [{labels: '{alertname="DetcdDiskLow", instance="b"}', value: 1}]}

  - name: files that went away, and a snapshot that can't be written
    interval: 1m
    input_series:
      - {series: 'detcd_files_astray{job="detcd", instance="a"}', values: 0x5 1x30}
      - {series: 'detcd_files_astray{job="detcd", instance="b"}', values: 0x35}
      - {series: 'detcd_snapshot_overdue{job="detcd", instance="a"}', values: 0x5 1x5 0x30}
      - {series: 'detcd_snapshot_overdue{job="detcd", instance="b"}', values: 0x5 1x30}
    promql_expr_test:
      - {expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: []}
      - {expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 7m, exp_samples: [{labels: '{alertname="DetcdFilesAstray", instance="a"}', value: 1}]}
      - expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})'
        eval_time: 25m
        exp_samples:
          - {labels: '{alertname="DetcdFilesAstray", instance="a"}', value: 1}
          - {labels: '{alertname="DetcdSnapshotOverdue", instance="b"}', value: 1}

  - name: a different history alerts at once, and through a restart
    interval: 1m
    input_series:
      - {series: 'detcd_foreign_peers{job="detcd", instance="a"}', values: 0x5 1x2 0 1x2 0x20}
      - {series: 'detcd_foreign_peers{job="detcd", instance="b"}', values: 0x32}
    promql_expr_test:
      - {expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: []}
      - {expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 6m, exp_samples: [{labels: '{alertname="DetcdDifferentHistories", instance="a"}', value: 1}]}
      - {expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 9m, exp_samples: [{labels: '{alertname="DetcdDifferentHistories", instance="a"}', value: 1}]}
      - {expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: []}

  - name: backups of one member are enough, until they stop
    interval: 1m
    input_series:
      - {series: 'detcd_snapshot_sent_timestamp_seconds{job="detcd", instance="a"}', values: 0+60x2400 144000x1800}
      - {series: 'detcd_snapshot_sent_timestamp_seconds{job="detcd", instance="b"}', values: 0x4200}
      - {series: 'process_start_time_seconds{job="detcd", instance="a"}', values: 0x4200}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 65h, exp_samples: []}
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 68h, exp_samples: [{labels: '{alertname="DetcdNoBackup"}', value: 1}]}

  - name: a cluster that was never backed up
    interval: 1m
    input_series:
      - {series: 'detcd_snapshot_sent_timestamp_seconds{job="detcd", instance="a"}', values: 0x1800}
      - {series: 'process_start_time_seconds{job="detcd", instance="a"}', values: 0x1800}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 25h, exp_samples: []}
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 28h, exp_samples: [{labels: '{alertname="DetcdNoBackup"}', value: 1}]}

  - name: a promotion alerts only while it is stuck
    interval: 1m
    input_series:
      - {series: 'detcd_follow_phase{job="detcd", instance="a"}', values: 2x9 5x9 8x9}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 11m, exp_samples: []}
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 15m, exp_samples: [{labels: '{alertname="DetcdShadowPromotionStuck"}', value: 1}]}
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 25m, exp_samples: []}

  - name: a shadow may lag for a while, and one that has stopped is told of once
    interval: 1m
    input_series:
      - {series: 'detcd_follow_behind_seconds{job="detcd", instance="a"}', values: 1x9 0+60x4 1x14 0+60x30}
      - {series: 'detcd_follow_stopped{job="detcd", instance="a"}', values: 0x44 1x15}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 14m, exp_samples: []}
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 40m, exp_samples: [{labels: '{alertname="DetcdShadowBehind"}', value: 1}]}
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 50m, exp_samples: [{labels: '{alertname="DetcdShadowStopped"}', value: 1}]}

  - name: backups in a bucket need no snapshots, and may be late for a while
    interval: 1m
    input_series:
      - {series: 'detcd_backup_unshipped_age_seconds{job="detcd", instance="a"}', values: 3x59 0+60x8 3x1730 0+60x30}
      - {series: 'detcd_backup_unshipped_age_seconds{job="detcd", instance="b"}', values: 0x1830}
      - {series: 'detcd_snapshot_sent_timestamp_seconds{job="detcd", instance="a"}', values: 0x1830}
      - {series: 'process_start_time_seconds{job="detcd", instance="a"}', values: 0x1830}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 68m, exp_samples: []}
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 28h, exp_samples: []}
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 30h15m, exp_samples: [{labels: '{alertname="DetcdBackupsLate"}', value: 1}]}

  - name: a lasting backup failure alerts across a change of leader, and a brief one does not
    interval: 1m
    input_series:
      - {series: 'detcd_backup_failing{job="detcd", instance="a", cause="full_backup"}', values: 1x9 0x20}
      - {series: 'detcd_backup_failing{job="detcd", instance="b", cause="full_backup"}', values: 0x10 1x19}
      - {series: 'detcd_backup_failing{job="detcd", instance="a", cause="prune"}', values: 1x5 0x24}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: []}
      - {expr: 'count by (alertname, cause) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="DetcdBackupsFailing", cause="full_backup"}', value: 1}]}

  - name: a new backup series alerts for an hour, and a restart does not
    interval: 1m
    input_series:
      - {series: 'detcd_backup_lineage_info{job="detcd", instance="a", lineage="x"}', values: 1x9 stale _x4 1x14 stale}
      - {series: 'detcd_backup_lineage_info{job="detcd", instance="b", lineage="x"}', values: 1x29 stale}
      - {series: 'detcd_backup_lineage_info{job="detcd", instance="a", lineage="y"}', values: _x31 1x80}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: []}
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 33m, exp_samples: [{labels: '{alertname="DetcdBackupSeriesChanged"}', value: 1}]}
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 95m, exp_samples: []}

  - name: unusable TLS files alert, and a rotation in two steps does not
    interval: 1m
    input_series:
      - {series: 'detcd_certificate_reload_failing{job="detcd", instance="a", port="peer"}', values: 1x2 0x9 1x20}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 12m, exp_samples: []}
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 30m, exp_samples: [{labels: '{alertname="DetcdCertificateReloadFailing"}', value: 1}]}

  - name: a dropped --backup-to alerts, and a rolling restart that adds it does not
    interval: 1m
    input_series:
      - {series: 'detcd_backup_unconfigured{job="detcd", instance="a"}', values: 1x9 0x9 1x20}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 9m, exp_samples: []}
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 40m, exp_samples: [{labels: '{alertname="DetcdBackupsUnconfigured"}', value: 1}]}

  - name: a drill alerts if it no longer succeeds, or never did
    interval: 5m
    input_series:
      - {series: 'detcd_backup_drill_last_success_timestamp_seconds{instance="daily"}', values: 60x288 86460x60}
      - {series: 'detcd_backup_drill_last_success_timestamp_seconds{instance="once"}', values: 60x348}
      - {series: 'detcd_backup_drill_last_success_timestamp_seconds{instance="never"}', values: 0x348}
      - {series: 'kube_cronjob_created{cronjob="detcd-drill", namespace="daily"}', values: 0x348}
      - {series: 'kube_cronjob_created{cronjob="detcd-drill", namespace="once"}', values: 0x348}
      - {series: 'kube_cronjob_created{cronjob="detcd-drill", namespace="never"}', values: 0x348}
      - {series: 'kube_cronjob_status_last_successful_time{cronjob="detcd-drill", namespace="daily"}', values: 60x288 86460x60}
      - {series: 'kube_cronjob_status_last_successful_time{cronjob="detcd-drill", namespace="once"}', values: 60x348}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 26h, exp_samples: []}
      - expr: count by (alertname, instance, namespace) (ALERTS{alertstate="firing"})
        eval_time: 28h
        exp_samples:
          - {labels: '{alertname="DetcdDrillOverdue", instance="once"}', value: 1}
          - {labels: '{alertname="DetcdDrillOverdue", instance="never"}', value: 1}
          - {labels: '{alertname="DetcdDrillJobOverdue", namespace="once"}', value: 1}
          - {labels: '{alertname="DetcdDrillJobOverdue", namespace="never"}', value: 1}

  - name: a client floods a member, and one that waits for a leader does not
    interval: 1m
    input_series:
      - {series: 'detcd_waiting_seconds{job="detcd", instance="a", for="room"}', values: 0x9 3x10}
      - {series: 'detcd_waiting_seconds{job="detcd", instance="a", for="leader"}', values: 3x20}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 13m, exp_samples: []}
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 18m, exp_samples: [{labels: '{alertname="DetcdClientFloods"}', value: 1}]}
