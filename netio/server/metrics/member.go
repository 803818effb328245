package metrics

import (
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/internal/build"
	"github.com/detcd/detcd/netio/driver"
	"github.com/detcd/detcd/netio/server/capacity"
	"github.com/detcd/detcd/netio/transport"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/shadow"
	"github.com/detcd/detcd/node/space"
	"github.com/detcd/detcd/statemachine/logentry"
)

// Member holds the sources of a running member's metrics.
type Member struct {
	ID             port.MemberID
	Driver         *driver.Driver
	Memory         *capacity.Memory
	Quota          int64     // bytes
	Log, Snapshots port.Disk // the WAL and the snapshot files
	Peers          func() []transport.PeerStatus
	// FilesMissing returns an error while the member rejects writes because its files are out of
	// place (disk.ErrFilesMissing).
	FilesMissing func() error
	// Certificates returns the certificate expiry of the ports "peer" and "client", if they use
	// TLS.
	Certificates func() map[string]time.Time
	// FailingReloads, unless nil, reports for those ports whether their TLS files fail to reload.
	FailingReloads func() map[string]bool
	// Ready, unless nil, reports whether the member has begun to serve clients.
	Ready func() bool
	// BackupUnset is set if continuous backup is neither configured nor explicitly disabled.
	BackupUnset bool
}

// RegisterMember registers a member's metrics. They must not be gathered before its driver runs.
func (m *Metrics) RegisterMember(member *Member) {
	m.Registry.MustRegister(collectorFunc(member.collectState), collectorFunc(member.collectStatus), collectorFunc(member.collectPeers),
		collectorFunc(member.collectResources), collectorFunc(m.collectCounters), collectorFunc(collectBuild))
}

// collectorFunc is an unchecked collector: it describes its metrics as it collects them.
type collectorFunc func(sampleSink)

// Describe implements prometheus.Collector.
func (collectorFunc) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (f collectorFunc) Collect(c chan<- prometheus.Metric) { f(c) }

// sampleSink receives collected metrics. Labels alternate between names and values.
type sampleSink chan<- prometheus.Metric

func (s sampleSink) add(kind prometheus.ValueType, name string, value float64, help string, labels []string) {
	var names, values []string
	for i := 0; i < len(labels); i += 2 {
		names, values = append(names, labels[i]), append(values, labels[i+1])
	}
	s <- prometheus.MustNewConstMetric(prometheus.NewDesc(name, help, names, nil), kind, value, values...)
}

func (s sampleSink) gauge(name string, value int64, help string, labels ...string) {
	s.add(prometheus.GaugeValue, name, float64(value), help, labels)
}

func (s sampleSink) counter(name string, value uint64, help string, labels ...string) {
	s.add(prometheus.CounterValue, name, float64(value), help, labels)
}

func (s sampleSink) boolGauge(name string, value bool, help string, labels ...string) {
	if value {
		s.gauge(name, 1, help, labels...)
	} else {
		s.gauge(name, 0, help, labels...)
	}
}

func (m *Metrics) collectCounters(s sampleSink) {
	s.counter("etcd_server_leader_changes_seen_total", m.leaderChanges.Load(), "The number of leader changes seen.")
	s.counter("detcd_damaged_files_total", m.damaged.Load(),
		"Total number of corrupt files detected since startup.")
	s.counter("detcd_mended_files_total", m.repaired.Load(),
		"Total number of corrupt files that were repaired or were no longer needed.")
	// This is a gauge in etcd, too.
	s.gauge("etcd_disk_wal_write_bytes_total", int64(m.walBytes.Load()), "Total number of bytes written in WAL.")
	// This metric belongs to etcd's v2 API. Zabbix's template requires it.
	s.counter("etcd_debugging_store_expires_total", 0, "Total number of expired keys.")
}

func (m *Member) collectStatus(s sampleSink) {
	status := m.Driver.Status()
	s.boolGauge("etcd_server_id", true, "Server or member ID in hexadecimal format. 1 for 'server_id' label with current ID.", "server_id", formatID(m.ID))
	s.boolGauge("etcd_server_has_leader", status.Leader != 0, "Whether or not a leader exists. 1 is existence, 0 is not.")
	s.boolGauge("etcd_server_is_leader", status.Role == core.Leader, "Whether or not this member is a leader. 1 if is, 0 otherwise.")
	s.boolGauge("etcd_server_snapshot_apply_in_progress_total", status.Installing, "1 if the server is applying the incoming snapshot. 0 if none.")
	for _, cause := range node.HealthCauses {
		s.boolGauge("detcd_unhealthy", status.Health.Cause == cause,
			"1 if this member is unhealthy for this cause, else 0.", "cause", cause.String())
	}
	s.add(prometheus.GaugeValue, "detcd_lag_seconds", status.Health.Lag.Seconds(),
		"Time since this member was last known to have applied all committed entries.", nil)
	s.boolGauge("detcd_files_astray", m.FilesMissing() != nil,
		"1 if writes are rejected because data files were deleted or moved, else 0.")
	s.boolGauge("detcd_snapshot_overdue", status.SnapshotOverdue,
		"1 if the last Raft snapshot failed, so the WAL keeps growing, else 0.")
	s.gauge("detcd_next_snapshot_bytes", status.NextSnapshot,
		"Estimated size of the next Raft snapshot, which excludes the values in value files.")
	s.counter("detcd_snapshots_failed_total", status.SnapshotsFailed,
		"Total number of failed attempts to write a Raft snapshot.")
	s.counter("etcd_server_proposals_failed_total", status.ProposalsFailed, "The total number of failed proposals seen.")
	s.counter("etcd_server_slow_read_indexes_total", status.SlowReads,
		"The total number of pending read indexes not in sync with leader's or timed out read index requests.")
	s.counter("etcd_server_read_indexes_failed_total", status.ReadsFailed, "The total number of failed read indexes seen.")
	s.counter("etcd_server_heartbeat_send_failures_total", status.LateHeartbeats,
		"The total number of leader heartbeat send failures (likely overloaded from slow disk).")
	s.counter("etcd_debugging_lease_granted_total", status.Leases.Granted, "The total number of granted leases.")
	s.counter("etcd_debugging_lease_revoked_total", status.Leases.Revoked, "The total number of revoked leases.")
	s.counter("etcd_debugging_lease_renewed_total", status.Leases.Renewed, "The number of renewed leases seen by the leader.")
	// etcd has had this one under both names.
	s.counter("etcd_server_lease_expired_total", status.Leases.Expired, "The total number of expired leases.")
	s.counter("etcd_debugging_server_lease_expired_total", status.Leases.Expired, "The total number of expired leases.")
	s.gauge("etcd_server_proposals_committed_total", int64(status.Committed), "The total number of consensus proposals committed.")
	s.gauge("etcd_server_proposals_applied_total", int64(status.Applied), "The total number of consensus proposals applied.")
	s.gauge("etcd_server_proposals_pending", int64(status.PendingProposals), "The current number of pending proposals to commit.")
	s.gauge("detcd_pinned_views", int64(status.PinnedViews),
		"Number of old MVCC views still being read. Compaction cannot free their memory.")
	s.gauge("detcd_format_version", int64(status.Format),
		"The cluster's data format version, which every member must support.")
	s.boolGauge("detcd_history_info", true,
		"The ID of this member's history, as a label. It is 0 before the member has joined one, "+
			"and if the cluster began before format 13. Always 1.",
		"history", fmt.Sprintf("%x", status.HistoryID))
	s.gauge("detcd_wal_unsynced_applied_entries", int64(status.Unsynced),
		"Entries that this member has applied, and that are durable on a quorum but not yet in "+
			"its own WAL. It grows with the latency of its disk.")
	s.gauge("detcd_foreign_peers", m.countForeign(status.ForeignPeers),
		"Number of peers that are rejected because they have a different history or cluster ID.")
	// A member that has not caught up since its start may have missed a change of the series.
	if series := status.Backup.History; series != "" && (m.Ready == nil || m.Ready()) {
		s.boolGauge("detcd_backup_series_info", true,
			"The cluster's backup series, as a label. A restore needs its last value. Always 1.",
			"series", series)
		s.boolGauge("detcd_backup_lineage_info", true,
			"The first of the backup series that the cluster's series continues, as a label. "+
				"A restart does not change it. Always 1.",
			"lineage", status.Backup.Lineage)
	}
	if status.Backup.On {
		s.add(prometheus.GaugeValue, "detcd_backup_unshipped_age_seconds",
			status.Backup.PendingAge.Seconds(),
			"Age of the oldest Raft entry not known to be backed up, or 0 if there is none.",
			nil)
		for cause, failing := range status.Backup.Causes() {
			s.boolGauge("detcd_backup_failing", failing,
				"1 on the leader while continuous backup fails for this cause, else 0.", "cause", cause)
		}
	}
	s.addShadow(status.Follow)
}

// countForeign adds the peers of another cluster, which never get past the handshake, to those
// whose messages show another history.
func (m *Member) countForeign(otherHistory []port.MemberID) int64 {
	count := int64(len(otherHistory))
	for _, p := range m.Peers() {
		if p.OtherCluster && !slices.Contains(otherHistory, p.ID) {
			count++
		}
	}
	return count
}

// addShadow adds the shadow metrics, unless the cluster was never a shadow.
func (s sampleSink) addShadow(f shadow.Status) {
	if f.Phase == logentry.NoShadow {
		return
	}
	s.gauge("detcd_follow_phase", int64(f.Phase),
		"The shadow's phase, from 1 (copying) to 8 (promoted).")
	s.boolGauge("detcd_follow_stopped", f.Stopped,
		"1 if the shadow has permanently stopped replicating, else 0.")
	s.add(prometheus.GaugeValue, "detcd_follow_behind_seconds", f.Behind.Seconds(),
		"Time since this shadow was last known to be in sync with its source. 0 after promotion.",
		nil)
}

func (m *Member) collectState(s sampleSink) {
	v := m.Driver.View()
	defer v.Release()
	self, _ := v.Member(uint64(m.ID))
	size, _ := v.Sizes()
	_, authRevision := v.Auth()
	s.boolGauge("detcd_backup_unconfigured", m.BackupUnset && v.BackupProgress().History != "",
		"1 if the cluster has had continuous backups and this member has no --backup-to, else 0.")
	s.boolGauge("etcd_server_is_learner", self.Learner, "Whether or not this member is a learner. 1 if is, 0 otherwise.")
	s.gauge("etcd_server_quota_backend_bytes", m.Quota, "Current backend storage quota size in bytes.")
	s.gauge("etcd_mvcc_db_total_size_in_bytes", size, "Total size of the underlying database physically allocated in bytes.")
	s.gauge("etcd_mvcc_db_total_size_in_use_in_bytes", v.QuotaBytes(),
		"Total size of the underlying database logically in use in bytes.")
	s.gauge("detcd_mvcc_pinned_bytes", v.PinnedBytes(),
		"Size of the compacted revisions that a backup or snapshot transfer still reads.")
	s.gauge("detcd_value_cache_bytes", v.CachedBytes(),
		"Memory for copies of values that are on disk.")
	s.gauge("etcd_debugging_mvcc_keys_total", int64(v.Keys()), "Total number of keys.")
	s.gauge("etcd_debugging_mvcc_current_revision", v.Revision(), "The current revision of store.")
	s.gauge("etcd_debugging_mvcc_compact_revision", v.CompactRevision(), "The revision of the last compaction in store.")
	s.gauge("etcd_debugging_auth_revision", int64(authRevision), "The current revision of auth store.")
	for _, member := range v.Members() { // for top, which cannot log in without quorum
		s.boolGauge("detcd_member_info", true, "The ID and name of each member. Always 1.",
			"member_id", formatID(port.MemberID(member.ID)),
			"member_name", strings.ToValidUTF8(member.Name, "?"))
	}
	raised := map[pb.AlarmType]int64{}
	for _, a := range v.Alarms() {
		raised[a.GetAlarm()]++
	}
	for _, kind := range []pb.AlarmType{pb.AlarmType_NOSPACE, pb.AlarmType_CORRUPT} {
		s.gauge("detcd_alarms", raised[kind], "Number of members that have raised the alarm.",
			"alarm", kind.String())
	}
	var major, minor int // etcd omits the patch version
	if n, _ := fmt.Sscanf(v.ClusterVersion(), "%d.%d", &major, &minor); n == 2 {
		s.boolGauge("etcd_cluster_version", true, "Which version is running. 1 for 'cluster_version' label with current cluster version",
			"cluster_version", fmt.Sprintf("%d.%d", major, minor))
	}
}

// collectPeers collects the transport's metrics. Byte counts include framing.
func (m *Member) collectPeers(s sampleSink) {
	self := formatID(m.ID)
	addKnownPeer := func(peer string) {
		s.boolGauge("etcd_network_known_peers", true, "The current number of known peers.", "Local", self, "Remote", peer)
	}
	addKnownPeer(self) // etcd counts itself
	for _, p := range m.Peers() {
		peer := formatID(p.ID)
		addKnownPeer(peer)
		s.boolGauge("etcd_network_active_peers", p.Active(), "The current number of active peer connections.", "Local", self, "Remote", peer)
		s.counter("etcd_network_disconnected_peers_total", p.Disconnects,
			"The total number of disconnected peers.", "Local", self, "Remote", peer)
		s.counter("etcd_network_peer_sent_bytes_total", p.SentBytes, "The total number of bytes sent to peers.", "To", peer)
		s.counter("etcd_network_peer_received_bytes_total", p.ReceivedBytes, "The total number of bytes received from peers.", "From", peer)
		s.counter("etcd_network_peer_sent_failures_total", p.DroppedMessages, "The total number of send failures from peers.", "To", peer)
	}
}

// collectResources collects memory, disk, certificate and descriptor metrics. Unknown values are
// omitted.
func (m *Member) collectResources(s sampleSink) {
	if limit := m.Memory.Limit().Bytes; limit != space.Unbounded {
		s.gauge("detcd_memory_limit_bytes", limit,
			"Memory limit. Large reads and new watches are rejected at 90% usage.")
		s.gauge("detcd_memory_in_use_bytes", capacity.InUse(),
			"Memory usage that counts against the limit, excluding garbage.")
	}
	for dir, disk := range map[string]port.Disk{"data": m.Snapshots, "wal": m.Log} {
		if free, err := disk.FreeSpace(); err == nil {
			s.gauge("detcd_disk_free_bytes", free,
				"Free space on the file system of the data or WAL directory.", "dir", dir)
		}
	}
	for portName, expiry := range m.Certificates() {
		s.boolGauge("detcd_certificate_reload_failing", m.FailingReloads != nil &&
			m.FailingReloads()[portName],
			"1 while the port's TLS files are unusable, and their previous contents are in effect.",
			"port", portName)
		s.gauge("detcd_certificate_expiry_timestamp_seconds", expiry.Unix(),
			"Earliest expiry of the port's certificates and their CAs, in Unix seconds.",
			"port", portName)
	}
	if runtime.GOOS == "linux" { // for alerts; equal to process_open_fds and process_max_fds
		fds, _ := os.ReadDir("/proc/self/fd") // on error, count the entries read so far
		s.gauge("os_fd_used", int64(len(fds)), "The number of used file descriptors.")
		s.gauge("os_fd_limit", int64(capacity.DescriptorLimit()), "The file descriptor limit.")
	}
}

func collectBuild(s sampleSink) {
	s.boolGauge("detcd_build_info", true, "The detcd version and commit, as labels. Always 1.",
		"version", build.Version, "commit", build.Commit())
	s.boolGauge("etcd_server_version", true, "Which version is running. 1 for 'server_version' label with current version.", "server_version", call.Version)
	s.boolGauge("etcd_server_go_version", true, "Which Go version server is running with. 1 for 'server_go_version' label with current version.",
		"server_go_version", runtime.Version())
	for _, f := range features {
		s.boolGauge("etcd_server_feature_enabled", f.enabled, "Whether or not a feature is enabled. 1 is enabled, 0 is not.", "name", f.name, "stage", f.stage)
	}
}
