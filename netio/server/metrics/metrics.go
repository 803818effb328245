// Package metrics measures one member, under etcd's names where etcd has some. Some of it is
// counted as it happens, by what a server puts between the member and its disks, its network and
// its driver. The rest is read from the member each time somebody asks. The doors add their own.
//
// Concurrency: any goroutine may call any method. The observer is for the member's turns.
package metrics

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/detcd/detcd/netio/door/services"
	"github.com/detcd/detcd/node/port"
)

// Metrics are those of one member. They exist before the member does.
type Metrics struct {
	// Registry is what /metrics shows.
	Registry *prometheus.Registry

	walSync, walWrite prometheus.Histogram
	// snapshotSyncs and snapshotWrites have all of etcd's names for that. There, files of its own
	// and those from other members are of two kinds.
	snapshotSyncs, snapshotWrites  []prometheus.Histogram
	roundTrips                     *prometheus.HistogramVec
	snapshotsSent, snapshotsFailed *prometheus.CounterVec
	apply                          *applyMetrics
	timeline                       timeline

	walBytes, leaderChanges, damaged, repaired atomic.Uint64
}

// New makes them. An entry that takes longer than slowApply to be applied counts as slow.
func New(slowApply time.Duration) *Metrics {
	r := prometheus.NewRegistry()
	r.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	factory, toLabel := promauto.With(r), []string{"To"}
	histogram := func(name, help string, start float64, count int) prometheus.Histogram {
		return factory.NewHistogram(latencyHistogramOpts(name, help, start, count))
	}
	return &Metrics{
		Registry: r,
		walSync:  histogram("etcd_disk_wal_fsync_duration_seconds", "The latency distributions of fsync called by WAL.", 0.001, 14),
		walWrite: histogram("etcd_disk_wal_write_duration_seconds", "The latency distributions of write called by WAL.", 0.001, 14),
		snapshotSyncs: []prometheus.Histogram{
			histogram("etcd_snap_fsync_duration_seconds", "The latency distributions of fsync called by snap.", 0.001, 14),
			histogram("etcd_snap_db_fsync_duration_seconds", "The latency distributions of fsyncing .snap.db file", 0.001, 14),
		},
		snapshotWrites: []prometheus.Histogram{
			histogram("etcd_disk_backend_snapshot_duration_seconds", "The latency distribution of backend snapshots.", 0.01, 17),
			histogram("etcd_debugging_snap_save_total_duration_seconds", "The total latency distributions of save called by snapshot.", 0.001, 14),
			histogram("etcd_snap_db_save_total_duration_seconds", "The total latency distributions of v3 snapshot save", 0.1, 10),
		},
		roundTrips: factory.NewHistogramVec(latencyHistogramOpts("etcd_network_peer_round_trip_time_seconds",
			"Round-Trip-Time histogram between peers", 0.0001, 16), toLabel),
		snapshotsSent: factory.NewCounterVec(prometheus.CounterOpts{Name: "etcd_network_snapshot_send_success",
			Help: "Total number of successful snapshot sends"}, toLabel),
		snapshotsFailed: factory.NewCounterVec(prometheus.CounterOpts{Name: "etcd_network_snapshot_send_failures",
			Help: "Total number of snapshot send failures"}, toLabel),
		apply: newApplyMetrics(factory, slowApply),
	}
}

// latencyHistogramOpts describes a histogram of seconds. The buckets are etcd's, as dashboards expect them.
func latencyHistogramOpts(name, help string, start float64, count int) prometheus.HistogramOpts {
	return prometheus.HistogramOpts{Name: name, Help: help, Buckets: prometheus.ExponentialBuckets(start, 2, count)}
}

// ObserveWALSync is that of disk.DirOptions.
func (m *Metrics) ObserveWALSync(took time.Duration) { m.walSync.Observe(took.Seconds()) }

// ObserveSnapshotSync is that of disk.DirOptions.
func (m *Metrics) ObserveSnapshotSync(took time.Duration) { observeAll(m.snapshotSyncs, took) }

// ObserveRoundTrip is that of transport.Config.
func (m *Metrics) ObserveRoundTrip(peer port.MemberID, took time.Duration) {
	m.roundTrips.WithLabelValues(formatID(peer)).Observe(took.Seconds())
}

// TurnEnded is called at the end of each of the member's turns.
func (m *Metrics) TurnEnded() { m.apply.turnEnded() }

// EntryTimes is that of services.Config.
func (m *Metrics) EntryTimes(index uint64) services.EntryTimes { return m.timeline.times(index) }

// Damaged counts the files that were found damaged while the member ran.
func (m *Metrics) Damaged() uint64 { return m.damaged.Load() }

// Disks returns a member's disks, measured. read is told of each read of the log or of a snapshot.
func (m *Metrics) Disks(wal, snapshots port.Disk, onRead func(f port.File, name string, n int)) (_, _ port.Disk) {
	onWrite := func(n int, took time.Duration) {
		m.walBytes.Add(uint64(n))
		m.walWrite.Observe(took.Seconds())
	}
	onClose := func(ioTime time.Duration) { observeAll(m.snapshotWrites, ioTime) }
	return observedDisk{Disk: wal, onWrite: onWrite, onRead: onRead}, observedDisk{Disk: snapshots, onClose: onClose, onRead: onRead}
}

func observeAll(histograms []prometheus.Histogram, d time.Duration) {
	for _, h := range histograms {
		h.Observe(d.Seconds())
	}
}

// formatID writes a member's id as etcd does.
func formatID(m port.MemberID) string { return fmt.Sprintf("%x", uint64(m)) }
