# Prometheus alerts for detcd. In prometheus.yml, add this file to `rule_files`, and this job to
# `scrape_configs`:
#
#   - job_name: detcd
#     static_configs: [{targets: ["m1:2379", "m2:2379", "m3:2379"]}]
#
# With TLS, the job needs a tls_config: see docs/monitoring.md.
# For several clusters, use one job each and adjust the job selectors below.
# The rules are tested in monitoring/alerts_test.yaml.
# Thresholds shared with `detcdctl top` are generated from netio/server/recorder/problems.go.
groups:
  - name: detcd
    rules:
      - alert: DetcdMemberDown
        expr: up{job="detcd"} == 0
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: Member {{ $labels.instance }} is down.
          description: The cluster stays available while it has quorum. If the member does not recover, see docs/disaster-recovery.md.

      - alert: DetcdMajorityLost
        expr: sum by (job) (up{job="detcd"}) <= count by (job) (up{job="detcd"}) / 2
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Cluster {{ $labels.job }} has lost quorum ({{ $value }} members up).
          description: Writes and linearizable reads fail until a majority of members is up. See docs/disaster-recovery.md.

      - alert: DetcdNoLeader
        expr: etcd_server_has_leader{job="detcd"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Member {{ $labels.instance }} has no leader.
          description: It cannot serve writes or linearizable reads. Check for a network partition, quorum loss or a CORRUPT alarm.

      # The average also catches a member whose verdict keeps changing.
      - alert: DetcdMemberUnhealthy
        expr: avg_over_time(detcd_unhealthy{job="detcd"}[5m]) > 0.25
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Member {{ $labels.instance }} is unhealthy ({{ $labels.cause }}).
          description: Fault tolerance is reduced until it recovers. See docs/monitoring.md#health.

      # After a compaction, a member that has the space for the compacted data recovers by itself.
      - alert: DetcdDiskFull
        expr: detcd_unhealthy{job="detcd", cause="disk_full"} == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Member {{ $labels.instance }} is out of space, and serves no clients.
          description: Its log says whether it lacks disk space or memory. Free that, or compact. If it stays full, replace the member. See docs/maintenance.md#full-disk.

      # The range bridges restarts. Both sides fire, as neither can tell which one is right.
      - alert: DetcdDifferentHistories
        expr: max_over_time(detcd_foreign_peers{job="detcd"}[5m]) > 0
        labels: {severity: critical}
        annotations:
          summary: Member {{ $labels.instance }} has peers with a different history or cluster ID.
          description: Clients may be using an empty or outdated cluster. After a recovery, stop the old members. Do not delete any data directory. See docs/disaster-recovery.md#members-have-different-histories.

      - alert: DetcdLeaderChanges
        expr: max by (job) (increase(etcd_server_leader_changes_seen_total{job="detcd"}[15m])) > 3
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The leader of {{ $labels.job }} changed {{ $value | printf "%.0f" }} times in 15 minutes.
          description: Members or the network stall for longer than the election timeout. Check CPU usage, fsync latency and peer round-trip time.

      - alert: DetcdPeerUnreachable
        expr: etcd_network_active_peers{job="detcd"} == 0 and on (job) min by (job) (up{job="detcd"}) == 1 unless on (job) detcd_foreign_peers{job="detcd"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Member {{ $labels.instance }} cannot reach peer {{ $labels.Remote }}, although both are up.
          description: Check firewalls, advertised peer URLs and certificates. The server log shows the connection error.

      - alert: DetcdMemberBehind
        expr: max by (job) (etcd_server_proposals_committed_total{job="detcd"}) - on (job) group_right etcd_server_proposals_applied_total{job="detcd"} > 10000
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Member {{ $labels.instance }} lags by {{ $value }} Raft entries.
          description: Fault tolerance is reduced until it catches up. Check its disk, CPU and network.

      # Client latency does not show one slow disk, as the other members form the quorum.
      - alert: DetcdSlowDisk
        expr: histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket{job="detcd"}[5m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: WAL fsync latency (p99) on {{ $labels.instance }} is {{ $value | humanizeDuration }}.
          description: Writes wait for this disk as soon as another member is down or slow. Use a faster disk, or a dedicated one for the WAL (--wal-dir).

      - alert: DetcdDamagedFile
        expr: increase(detcd_damaged_files_total{job="detcd"}[1d]) > 0
        labels: {severity: critical}
        annotations:
          summary: Member {{ $labels.instance }} detected a corrupt file.
          description: The member attempts a repair, but the disk is probably failing. Replace it. See docs/disaster-recovery.md#replace-a-member.

      - alert: DetcdFilesAstray
        expr: detcd_files_astray{job="detcd"} == 1
        labels: {severity: critical}
        annotations:
          summary: The data files of {{ $labels.instance }} were deleted, moved or unmounted.
          description: The member rejects writes. Save a snapshot from it before you stop it. See docs/corruption.md#missing-files.

      - alert: DetcdSnapshotOverdue
        expr: detcd_snapshot_overdue{job="detcd"} == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Member {{ $labels.instance }} cannot write a Raft snapshot.
          description: The WAL grows until a snapshot succeeds. Check free disk space, and the server log for I/O errors.

      - alert: DetcdSpaceLow
        expr: etcd_mvcc_db_total_size_in_use_in_bytes{job="detcd"} / etcd_server_quota_backend_bytes{job="detcd"} > 0.85
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: Member {{ $labels.instance }} uses {{ $value | humanizePercentage }} of its storage quota.
          description: At the quota, the NOSPACE alarm rejects puts. Compact, delete keys, or raise --quota-backend-bytes. Defragmentation is not needed. See docs/maintenance.md.

      - alert: DetcdSpaceRunsOut
        expr: predict_linear(etcd_mvcc_db_total_size_in_use_in_bytes{job="detcd"}[4h], 4 * 3600) > etcd_server_quota_backend_bytes{job="detcd"}
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: Member {{ $labels.instance }} is predicted to reach its storage quota within four hours.
          description: Find the clients that write most, and check that compaction runs (--auto-compaction-retention).

      - alert: DetcdDataPinned
        expr: detcd_mvcc_pinned_bytes{job="detcd"} > etcd_server_quota_backend_bytes{job="detcd"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Member {{ $labels.instance }} keeps {{ $value | humanize1024 }}B of compacted data for a slow reader.
          description: Check for a stalled snapshot save, full backup or snapshot transfer. The member ends it before space runs out. See docs/sizing.md#large-stores.

      - alert: DetcdSlowRequests
        expr: histogram_quantile(0.99, sum by (job, instance, type, le) (rate(etcd_server_request_duration_seconds_bucket{job="detcd"}[5m]))) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.type }} latency (p99) on {{ $labels.instance }} is {{ $value | humanizeDuration }}.'
          description: The "request stats" lines in the server log show the duration of each step. See docs/monitoring.md#slow-requests.

      - alert: DetcdClientFloods
        expr: max by (job, instance) (detcd_waiting_seconds{job="detcd", for!="leader"}) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A client is throttled on {{ $labels.instance }}.
          description: Its requests are queued so that other clients are still served. See docs/monitoring.md#throttled-clients.

      - alert: DetcdFailedRequests
        expr: |
          sum by (job, instance, grpc_method) (rate(grpc_server_handled_total{job="detcd", grpc_code=~"Unknown|ResourceExhausted|Internal|Unavailable|DataLoss|DeadlineExceeded"}[5m]))
            / sum by (job, instance, grpc_method) (rate(grpc_server_handled_total{job="detcd"}[5m])) > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value | humanizePercentage }} of the {{ $labels.grpc_method }} requests fail at {{ $labels.instance }}.'
          description: grpc_server_handled_total shows the status codes. Unavailable and DeadlineExceeded indicate a missing or slow leader. ResourceExhausted indicates low storage or memory.

      - alert: DetcdAlarm
        expr: max by (job, alarm) (detcd_alarms{job="detcd"}) > 0
        labels: {severity: critical}
        annotations:
          summary: The {{ $labels.alarm }} alarm is active in {{ $labels.job }}.
          description: NOSPACE rejects puts until space is freed (docs/maintenance.md#recover-from-nospace). CORRUPT means that members have inconsistent data (docs/corruption.md#corrupt-alarm).

      - alert: DetcdMemoryLow
        expr: detcd_memory_in_use_bytes{job="detcd"} / detcd_memory_limit_bytes{job="detcd"} > 0.8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Member {{ $labels.instance }} uses {{ $value | humanizePercentage }} of its memory limit.
          description: At 90% it rejects very large reads and new watches. Compact, delete keys, or raise the limit. See docs/sizing.md.

      # Older builds lack the estimate. The size of their store is an upper bound.
      - alert: DetcdDiskLow
        expr: detcd_disk_free_bytes{job="detcd"} < on (job, instance) group_left () (2 * (detcd_next_snapshot_bytes{job="detcd"} or etcd_mvcc_db_total_size_in_bytes{job="detcd"}) + 268435456)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Member {{ $labels.instance }} has {{ $value | humanize1024 }}B free on its {{ $labels.dir }} disk.
          description: It needs space for two snapshots and the WAL, and can exit if the disk fills up. See docs/maintenance.md#full-disk.

      - alert: DetcdDiskRunsOut
        expr: predict_linear(detcd_disk_free_bytes{job="detcd"}[6h], 24 * 3600) < 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: The {{ $labels.dir }} disk of {{ $labels.instance }} is predicted to fill up within a day.
          description: Check data growth, --retain-log and other processes that write to the disk. detcd deletes obsolete files automatically.

      # Lower the threshold if you use short-lived certificates.
      - alert: DetcdCertificateEnds
        expr: detcd_certificate_expiry_timestamp_seconds{job="detcd"} - time() < 7 * 24 * 3600
        labels: {severity: warning}
        annotations:
          summary: The {{ $labels.port }} certificate of {{ $labels.instance }}, or its CA, expires in {{ $value | humanizeDuration }}.
          description: TLS handshakes fail after expiry. Rotate the certificate files; no restart is needed. See docs/security.md#rotate-certificates.

      # The delay allows for a rotation that replaces the certificate before its key.
      - alert: DetcdCertificateReloadFailing
        expr: detcd_certificate_reload_failing{job="detcd"} == 1
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: Member {{ $labels.instance }} cannot reload the TLS files of its {{ $labels.port }} port.
          description: It uses the previous ones, but cannot restart. Its server log has the error. See docs/security.md#rotate-certificates.

      # All members with --backup-to export the metric, so this also fires if the leader lacks the flag.
      - alert: DetcdBackupsLate
        expr: max by (job) (detcd_backup_unshipped_age_seconds{job="detcd"}) > 300
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Continuous backup of {{ $labels.job }} lags by {{ $value | humanizeDuration }}.
          description: Writes are not affected. `detcdctl top --cluster` and the leader's server log show upload errors. A partitioned member also reports lag. See docs/backup-restore.md.

      # Only the leader reports failures. The range bridges a change of leader.
      - alert: DetcdBackupsFailing
        expr: max by (job, cause) (max_over_time(detcd_backup_failing{job="detcd"}[2m])) == 1
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: Continuous backup of {{ $labels.job }} is failing ({{ $labels.cause }}).
          description: Writes are not affected. `detcdctl top --cluster` and the leader's server log show the error. docs/backup-restore.md lists the causes.

      # A restart may begin a series too, but that continues its predecessor.
      - alert: DetcdBackupSeriesChanged
        expr: count by (job) (group by (job, lineage) (last_over_time(detcd_backup_lineage_info{job="detcd"}[1h]))) > 1
        labels: {severity: warning}
        annotations:
          summary: The backups of {{ $labels.job }} have moved to a new series.
          description: That is expected after a restore or recovery. Otherwise the cluster has restarted empty, or on disks that were rolled back. `detcdutl backup list` shows how the series are related.

      # The delay allows for the rolling restart that enables backups.
      - alert: DetcdBackupsUnconfigured
        expr: detcd_backup_unconfigured{job="detcd"} == 1
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: Member {{ $labels.instance }} has no --backup-to, but its cluster has had continuous backups.
          description: Nothing is backed up while it leads. Set --backup-to to the bucket's URL, or to off if this is intended.

      # For systemd/detcd-drill.timer, through the node exporter. The value is 0 until a drill succeeds.
      - alert: DetcdDrillOverdue
        expr: time() - detcd_backup_drill_last_success_timestamp_seconds > 26 * 3600
        for: 1h
        labels: {severity: critical}
        annotations:
          summary: No restore drill has succeeded on {{ $labels.instance }} for more than a day.
          description: The backup may not be restorable. `journalctl -u detcd-drill` shows why, and what to do.

      # For kubernetes/drill.yaml, through kube-state-metrics. Until a drill succeeds, the CronJob's age counts.
      - alert: DetcdDrillJobOverdue
        expr: |
          time() - (max by (namespace) (kube_cronjob_status_last_successful_time{cronjob="detcd-drill"})
            or max by (namespace) (kube_cronjob_created{cronjob="detcd-drill"})) > 26 * 3600
        for: 1h
        labels: {severity: critical}
        annotations:
          summary: No restore drill has succeeded in namespace {{ $labels.namespace }} for more than a day.
          description: The backup may not be restorable. The log of the last detcd-drill pod shows why, and what to do.

      # A snapshot from any member counts, as does --backup-to. Remove this rule if you back up another way.
      - alert: DetcdNoBackup
        expr: |
          time() - max by (job) (max_over_time(detcd_snapshot_sent_timestamp_seconds{job="detcd"}[2d])) > 26 * 3600
            and on (job) time() - min by (job) (process_start_time_seconds{job="detcd"}) > 26 * 3600
            unless on (job) detcd_backup_unshipped_age_seconds{job="detcd"}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: No snapshot of {{ $labels.job }} has been saved for more than a day.
          description: Check the job that runs `detcdctl snapshot save`. See docs/backup-restore.md.

      # Only shadow clusters export these metrics. A slow initial copy counts as lag.
      - alert: DetcdShadowBehind
        expr: max by (job) (detcd_follow_behind_seconds{job="detcd"} unless detcd_follow_stopped{job="detcd"} == 1) > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Shadow cluster {{ $labels.job }} lags its source by up to {{ $value | humanizeDuration }}.
          description: Run `detcdctl follow status` to see whether it is slow or disconnected. It stops if the source compacts revisions that it still needs. See docs/shadow.md.

      # Phases 3 to 7 are thawing to confirmed.
      - alert: DetcdShadowPromotionStuck
        expr: max by (job) (detcd_follow_phase{job="detcd"}) > 2 < 8
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: A promotion of the shadow {{ $labels.job }} is unfinished, and its source may refuse writes.
          description: Run `detcdctl follow status` to see what it waits for. Finish or abort the promotion. See docs/shadow.md.

      - alert: DetcdShadowStopped
        expr: max by (job) (detcd_follow_stopped{job="detcd"}) == 1
        labels: {severity: critical}
        annotations:
          summary: Shadow cluster {{ $labels.job }} has stopped replicating, and its data is stale.
          description: Run `detcdctl follow status` for the cause. To start over, restart all its members with empty data directories. See docs/shadow.md.

      - alert: DetcdFewDescriptors
        expr: process_open_fds{job="detcd"} / process_max_fds{job="detcd"} > 0.8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Member {{ $labels.instance }} uses {{ $value | humanizePercentage }} of its file descriptors.
          description: Near the limit it rejects new connections. Raise LimitNOFILE or ulimit -n, or find the client that leaks connections.
