# Prometheus alerts for detcd. `rule_files` of prometheus.yml names this file, and `scrape_configs` a job:
#
#   - job_name: detcd
#     static_configs: [{targets: ["m1:2379", "m2:2379", "m3:2379"]}]
#
# With several clusters, give each its own job and write its name here. monitoring/alerts_test.yaml says when each alert fires, and when it does not.
# Bounds that `detcdctl top` has, too, are written here from netio/server/recorder/problems.go.
groups:
  - name: detcd
    rules:
      - alert: DetcdMemberDown
        expr: up{job="detcd"} == 0
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: Member {{ $labels.instance }} does not answer.
          description: The others go on while a majority is left. docs/disaster-recovery.md says what to do where it does not come back by itself.

      - alert: DetcdMajorityLost
        expr: sum by (job) (up{job="detcd"}) <= count by (job) (up{job="detcd"}) / 2
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Only {{ $value }} members of {{ $labels.job }} answer, which is no majority.
          description: Nothing can be written, nor read linearizably, until more of them are back.

      - alert: DetcdNoLeader
        expr: etcd_server_has_leader{job="detcd"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Member {{ $labels.instance }} knows no leader.
          description: It can't serve writes, nor linearizable reads. It is cut off from the others, has left them as its data differs, or there is no majority.

      - alert: DetcdLeaderChanges
        expr: max by (job) (increase(etcd_server_leader_changes_seen_total{job="detcd"}[15m])) > 3
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The leader of {{ $labels.job }} changed {{ $value | printf "%.0f" }} times in 15 minutes.
          description: Members or their network stop for longer than the election timeout. Look at the processor, the disks and the round trips.

      - alert: DetcdPeerUnreachable
        expr: etcd_network_active_peers{job="detcd"} == 0 and on (job) min by (job) (up{job="detcd"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Member {{ $labels.instance }} does not reach member {{ $labels.Remote }}, though both run.
          description: A firewall, an address that the others can't use, or a certificate. The member's log says which.

      - alert: DetcdMemberBehind
        expr: max by (job) (etcd_server_proposals_committed_total{job="detcd"}) - on (job) group_right etcd_server_proposals_applied_total{job="detcd"} > 10000
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Member {{ $labels.instance }} is {{ $value }} entries behind.
          description: It does not catch up. Until it does, the cluster has one member less to rely on.

      - alert: DetcdSlowDisk
        expr: histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket{job="detcd"}[5m])) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Syncs of {{ $labels.instance }} take up to {{ $value | humanizeDuration }}.
          description: Each write waits for a majority of the disks. Give the log a disk of its own (--wal-dir), or a faster one.

      - alert: DetcdDamagedFile
        expr: increase(detcd_damaged_files_total{job="detcd"}[1d]) > 0
        labels: {severity: critical}
        annotations:
          summary: Member {{ $labels.instance }} has found damage on its disk.
          description: It mends what it can from its memory. The disk is failing, so replace it. docs/disaster-recovery.md#replace-a-member says more.

      - alert: DetcdFilesAstray
        expr: detcd_files_astray{job="detcd"} == 1
        labels: {severity: critical}
        annotations:
          summary: The files of {{ $labels.instance }} were deleted or moved, or their volume unmounted.
          description: It takes no more writes, and still has everything in memory. Save a snapshot of it before you stop it. docs/corruption.md#missing-files says more.

      - alert: DetcdSnapshotOverdue
        expr: detcd_snapshot_overdue{job="detcd"} == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Member {{ $labels.instance }} can't write a snapshot.
          description: Its log grows until it can. Its own log says whether room is short, or what else is wrong with the disk.

      - alert: DetcdSpaceLow
        expr: etcd_mvcc_db_total_size_in_bytes{job="detcd"} / etcd_server_quota_backend_bytes{job="detcd"} > 0.85
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: The data of {{ $labels.instance }} takes {{ $value | humanizePercentage }} of the quota.
          description: Beyond it only reads and deletions are served. Compact the history, delete keys, or raise --quota-backend-bytes. Nothing needs to be defragmented.

      - alert: DetcdSpaceRunsOut
        expr: predict_linear(etcd_mvcc_db_total_size_in_bytes{job="detcd"}[4h], 4 * 3600) > etcd_server_quota_backend_bytes{job="detcd"}
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: At this rate the data of {{ $labels.instance }} reaches the quota within four hours.
          description: Find out who writes, and see that the history is compacted (--auto-compaction-retention).

      - alert: DetcdSlowRequests
        expr: histogram_quantile(0.99, sum by (job, instance, type, le) (rate(etcd_server_request_duration_seconds_bucket{job="detcd"}[5m]))) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.type }} requests take up to {{ $value | humanizeDuration }} at {{ $labels.instance }}.'
          description: The lines "request stats" in its log say which step took how long.

      - alert: DetcdClientFloods
        expr: max by (job, instance, client) (detcd_waiting_seconds{job="detcd", for!="leader"}) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.client }} asks {{ $labels.instance }} for more than it can do.'
          description: Its requests wait, and others' go on. docs/operations.md says what each kind of wait means.

      - alert: DetcdFailedRequests
        expr: |
          sum by (job, instance, grpc_method) (rate(grpc_server_handled_total{job="detcd", grpc_code=~"Unknown|ResourceExhausted|Internal|Unavailable|DataLoss|DeadlineExceeded"}[5m]))
            / sum by (job, instance, grpc_method) (rate(grpc_server_handled_total{job="detcd"}[5m])) > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value | humanizePercentage }} of the {{ $labels.grpc_method }} requests fail at {{ $labels.instance }}.'
          description: grpc_server_handled_total tells the codes. Unavailable and DeadlineExceeded mean that there is no leader or that it is slow, ResourceExhausted that space or memory is short.

      - alert: DetcdAlarm
        expr: max by (job, alarm) (detcd_alarms{job="detcd"}) > 0
        labels: {severity: critical}
        annotations:
          summary: The alarm {{ $labels.alarm }} is raised in {{ $labels.job }}.
          description: With NOSPACE puts are refused until there is room again (docs/maintenance.md#recover-from-nospace). With CORRUPT members have different data (docs/corruption.md#corrupt-alarm).

      - alert: DetcdMemoryLow
        expr: detcd_memory_in_use_bytes{job="detcd"} / detcd_memory_limit_bytes{job="detcd"} > 0.8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Member {{ $labels.instance }} needs {{ $value | humanizePercentage }} of the memory that it may take.
          description: From 90 % on it refuses large reads and new watches. All keys are in memory. Compact the history, delete keys, or give it more.

      - alert: DetcdDiskLow
        expr: detcd_disk_free_bytes{job="detcd"} < on (job, instance) group_left () (2 * etcd_mvcc_db_total_size_in_bytes{job="detcd"} + 268435456)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Member {{ $labels.instance }} has {{ $value | humanize1024 }}B left on the disk of its {{ $labels.dir }} directory.
          description: It needs room for the next snapshot beside the last one, and for its log. A member whose disk is full ends.

      - alert: DetcdDiskRunsOut
        expr: predict_linear(detcd_disk_free_bytes{job="detcd"}[6h], 24 * 3600) < 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: At this rate the disk of {{ $labels.instance }}'s {{ $labels.dir }} directory is full within a day.
          description: Find out who writes there. detcd itself gives back what is older than its last snapshots.

      # Where certificates last for days only, choose less.
      - alert: DetcdCertificateEnds
        expr: detcd_certificate_expiry_timestamp_seconds{job="detcd"} - time() < 7 * 24 * 3600
        labels: {severity: warning}
        annotations:
          summary: A certificate of {{ $labels.instance }} at its {{ $labels.port }} port ends in {{ $value | humanizeDuration }}.
          description: Then nobody connects to it any more. To exchange the files is enough, without a restart. docs/security.md#rotate-certificates says how.

      # Only members with --backup-to have the metric. Followers tell it, too: the leader may lack the flag.
      - alert: DetcdBackupsLate
        expr: max by (job) (detcd_backup_unshipped_age_seconds{job="detcd"}) > 300
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Writes to {{ $labels.job }} of {{ $value | humanizeDuration }} ago are in no backup yet.
          description: Writes go on. The leader's log and `detcdctl top --cluster` say what is wrong with the bucket. A member that is cut off from the others tells an old age, too. docs/backup-restore.md says more.

      # Only the leader reports failures. The range bridges a change of leader.
      - alert: DetcdBackupsFailing
        expr: max by (job, cause) (max_over_time(detcd_backup_failing{job="detcd"}[2m])) == 1
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: Continuous backup of {{ $labels.job }} is failing ({{ $labels.cause }}).
          description: Writes are not affected. `detcdctl top --cluster` and the leader's server log show the error. docs/backup-restore.md lists the causes.

      # A snapshot from any member is a backup of all, and --backup-to needs none. Leave this one out where backups are made in yet another way.
      - alert: DetcdNoBackup
        expr: |
          time() - max by (job) (max_over_time(detcd_snapshot_sent_timestamp_seconds{job="detcd"}[2d])) > 26 * 3600
            and on (job) time() - min by (job) (process_start_time_seconds{job="detcd"}) > 26 * 3600
            unless on (job) detcd_backup_unshipped_age_seconds{job="detcd"}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Nobody has taken a whole snapshot of {{ $labels.job }} for more than a day.
          description: Look at what runs `detcdctl snapshot save`. docs/backup-restore.md says more.

      # Only the members of a shadow have these metrics. A first copy that takes long counts as behind.
      - alert: DetcdShadowBehind
        expr: max by (job) (detcd_follow_behind_seconds{job="detcd"} unless detcd_follow_stopped{job="detcd"} == 1) > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The shadow {{ $labels.job }} may lack {{ $value | humanizeDuration }} of its source's writes.
          description: It lags, or can't reach the source; `detcdctl follow status` says which. If the source compacts what it lacks, it stops. docs/migration.md says more.

      - alert: DetcdShadowStopped
        expr: max by (job) (detcd_follow_stopped{job="detcd"}) == 1
        labels: {severity: critical}
        annotations:
          summary: The shadow {{ $labels.job }} has stopped following its source, and has old data.
          description: Ask `detcdctl follow status` why. To follow again, start all its members with empty data directories. docs/migration.md says more.

      - alert: DetcdFewDescriptors
        expr: process_open_fds{job="detcd"} / process_max_fds{job="detcd"} > 0.8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Member {{ $labels.instance }} has used {{ $value | humanizePercentage }} of its file descriptors.
          description: It will refuse clients. Raise its limit, or see who keeps so many connections.
