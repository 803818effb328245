// Package metrics provides one member's Prometheus metrics, under etcd's names where they exist.
// Some are counted by wrappers around the member's disks, network and driver. The rest are read
// from the member at each scrape. The API server adds its own.
//
// Concurrency: any goroutine may call any method. Only the event loop may use the observer.
package metrics

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/detcd/detcd/netio/apiserver"
	"github.com/detcd/detcd/node/port"
)

// Metrics holds one member's metrics. It is created before the member.
type Metrics struct {
	// Registry is served at /metrics.
	Registry *prometheus.Registry

	walSync, walWrite prometheus.Histogram
	// snapshotSyncs and snapshotWrites have one histogram for each of etcd's names: etcd
	// distinguishes local from received snapshots.
	snapshotSyncs, snapshotWrites  []prometheus.Histogram
	roundTrips                     *prometheus.HistogramVec
	snapshotsSent, snapshotsFailed *prometheus.CounterVec
	apply                          *applyMetrics
	compaction                     compactionMetrics
	timeline                       timeline

	walBytes, leaderChanges, damaged, repaired atomic.Uint64
}

// New returns the metrics. An apply that exceeds slowApply counts as slow.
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
		apply:      newApplyMetrics(factory, slowApply),
		compaction: newCompactionMetrics(factory),
	}
}

// latencyHistogramOpts describes a histogram of seconds. The buckets double, like etcd's, as
// dashboards expect.
func latencyHistogramOpts(name, help string, start float64, count int) prometheus.HistogramOpts {
	return prometheus.HistogramOpts{Name: name, Help: help, Buckets: prometheus.ExponentialBuckets(start, 2, count)}
}

// ObserveWALSync implements disk.DirOptions.ObserveWALSync.
func (m *Metrics) ObserveWALSync(took time.Duration) { m.walSync.Observe(took.Seconds()) }

// ObserveSnapshotSync records the time that syncing a snapshot took. The wrapper of Disks calls it.
func (m *Metrics) ObserveSnapshotSync(took time.Duration) { observeAll(m.snapshotSyncs, took) }

// ObserveRoundTrip implements transport.Config.ObserveRoundTrip.
func (m *Metrics) ObserveRoundTrip(peer port.MemberID, took time.Duration) {
	m.roundTrips.WithLabelValues(formatID(peer)).Observe(took.Seconds())
}

// TurnEnded is called at the end of each of the member's turns.
func (m *Metrics) TurnEnded() { m.apply.turnEnded() }

// EntryTimes implements apiserver.Config.EntryTimes.
func (m *Metrics) EntryTimes(index uint64) apiserver.EntryTimes { return m.timeline.times(index) }

// Damaged returns the number of corrupt files detected since startup.
func (m *Metrics) Damaged() uint64 { return m.damaged.Load() }

// Disks returns instrumented wrappers of a member's disks. onRead is called for each WAL or
// snapshot read.
func (m *Metrics) Disks(wal, snapshots port.Disk, onRead func(f port.File, name string, n int)) (_, _ port.Disk) {
	onWrite := func(n int, took time.Duration) {
		m.walBytes.Add(uint64(n))
		m.walWrite.Observe(took.Seconds())
	}
	onClose := func(writes, syncs time.Duration) {
		observeAll(m.snapshotWrites, writes+syncs)
		m.ObserveSnapshotSync(syncs)
	}
	return observedDisk{Disk: wal, onWrite: onWrite, onRead: onRead}, observedDisk{Disk: snapshots, onClose: onClose, onRead: onRead}
}

func observeAll(histograms []prometheus.Histogram, d time.Duration) {
	for _, h := range histograms {
		h.Observe(d.Seconds())
	}
}

// formatID formats a member id as etcd does.
func formatID(m port.MemberID) string { return fmt.Sprintf("%x", uint64(m)) }
