package recorder

import (
	"io/fs"
	"math"
	"path/filepath"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/detcd/detcd/netio/server/capacity"
)

// The recorded series.
const (
	putRate = iota
	deleteRate
	rangeRate
	eventRate
	cpuRate
	writeP50
	writeP99
	syncP99
	memoryBytes
	memoryLimit
	diskBytes
	diskFree
	dataBytes
	quotaBytes
	keyCount
	clientCount
	watcherCount
	leaseCount
	applyBacklog
	leaderChanges
	backupLag
	residentBytes
	seriesCount
)

// series has each series' name and, if it comes from a single metric, that metric's name. A counter
// is recorded as a rate per second. Of a metric with several label sets, the minimum counts.
var series = [seriesCount]struct {
	name, metric string
	isCounter    bool
}{
	putRate:       {"puts", "etcd_mvcc_put_total", true},
	deleteRate:    {"deletes", "etcd_mvcc_delete_total", true},
	rangeRate:     {"ranges", "etcd_mvcc_range_total", true},
	eventRate:     {"events", "etcd_debugging_mvcc_events_total", true},
	cpuRate:       {"processors", "process_cpu_seconds_total", true},
	writeP50:      {name: "write_p50_ms"},
	writeP99:      {name: "write_p99_ms"},
	syncP99:       {name: "sync_p99_ms"},
	memoryBytes:   {name: "memory_bytes"},
	memoryLimit:   {"memory_limit_bytes", "detcd_memory_limit_bytes", false},
	diskBytes:     {name: "disk_bytes"},
	diskFree:      {"disk_free_bytes", "detcd_disk_free_bytes", false},
	dataBytes:     {"data_bytes", "etcd_mvcc_db_total_size_in_bytes", false},
	quotaBytes:    {"quota_bytes", "etcd_server_quota_backend_bytes", false},
	keyCount:      {"keys", "etcd_debugging_mvcc_keys_total", false},
	clientCount:   {name: "clients"},
	watcherCount:  {"watchers", "etcd_debugging_mvcc_watcher_total", false},
	leaseCount:    {name: "leases"},
	applyBacklog:  {name: "behind_entries"},
	leaderChanges: {"leader_changes", "etcd_server_leader_changes_seen_total", false},
	backupLag:     {"unshipped_seconds", "detcd_backup_unshipped_age_seconds", false},
	residentBytes: {"resident_bytes", "process_resident_memory_bytes", false},
}

// sample holds the recorded metrics at one instant.
type sample struct {
	takenAt  time.Time // zero if there is no sample
	revision int64
	values   [seriesCount]float64
	// writes is the latency of write requests, and syncs that of WAL fsyncs.
	writes, syncs buckets
}

// buckets is a cumulative histogram over timeBounds. The last element is the total.
type buckets [timeBuckets + 1]uint64

const timeBuckets = 14

// timeBounds are the upper bounds of etcd's buckets, in seconds.
var timeBounds = prometheus.ExponentialBuckets(0.001, 2, timeBuckets)

func (b *buckets) add(h *dto.Histogram) {
	for i, bucket := range h.GetBucket() {
		if i < timeBuckets {
			b[i] += bucket.GetCumulativeCount()
		}
	}
	b[timeBuckets] += h.GetSampleCount()
}

// quantile estimates the q-quantile of the observations since prev, in milliseconds.
func (b *buckets) quantile(q float64, prev *buckets) float64 {
	total := float64(b[timeBuckets] - prev[timeBuckets])
	if total == 0 {
		return noValue
	}
	rank, lower, below := q*total, 0.0, 0.0
	for i, bound := range timeBounds {
		n := float64(b[i] - prev[i])
		if n >= rank && n > below {
			return 1000 * (lower + (bound-lower)*(rank-below)/(n-below))
		}
		lower, below = bound, n
	}
	return 1000 * lower
}

// writeTypes are the requests that count as writes.
var writeTypes = map[string]bool{"Put": true, "Txn": true, "DeleteRange": true}

// takeSample reads the current metrics. The caller holds r.sampleMu.
func (r *Recorder) takeSample() (s sample) {
	s.takenAt = time.Now()
	families, _ := r.source.Metrics.Registry.Gather() // unreadable metrics are omitted
	byName := make(map[string][]*dto.Metric, len(families))
	for _, f := range families {
		byName[f.GetName()] = f.GetMetric()
	}
	for i := range series {
		s.values[i] = minValue(byName[series[i].metric])
	}
	for _, m := range byName["etcd_server_request_duration_seconds"] {
		if writeTypes[labelValue(m, "type")] && labelValue(m, "success") == "true" {
			s.writes.add(m.GetHistogram())
		}
	}
	for _, m := range byName["etcd_disk_wal_fsync_duration_seconds"] {
		s.syncs.add(m.GetHistogram())
	}
	status, v := r.source.Driver.Status(), r.source.Driver.View()
	defer v.Release()
	s.revision = v.Revision()
	s.values[memoryBytes] = float64(capacity.InUse())
	s.values[diskBytes] = r.diskUsage.size(s.takenAt, r.source.Config.DataDir, r.source.Config.WALDir)
	s.values[clientCount] = float64(r.source.Descriptors.Clients.Open())
	s.values[leaseCount] = float64(v.LeaseCount())
	s.values[applyBacklog] = float64(status.Committed - min(status.Applied, status.Committed))
	return s
}

// minValue returns the minimum over a metric's label sets, or noValue.
func minValue(metrics []*dto.Metric) float64 {
	value := noValue
	for _, m := range metrics {
		if v := m.GetCounter().GetValue() + m.GetGauge().GetValue(); !(value <= v) {
			value = v
		}
	}
	return value
}

func labelValue(m *dto.Metric, name string) string {
	for _, l := range m.GetLabel() {
		if l.GetName() == name {
			return l.GetValue()
		}
	}
	return ""
}

// pointSince returns the point for the interval since prev. Without prev, rates and latencies are
// noValue.
func (s *sample) pointSince(prev *sample) point {
	p := point{unixMillis: s.takenAt.UnixMilli(), revision: s.revision}
	seconds := s.takenAt.Sub(prev.takenAt).Seconds()
	known := !prev.takenAt.IsZero() && seconds > 0
	for i, value := range s.values {
		if series[i].isCounter {
			if value = (value - prev.values[i]) / seconds; !known {
				value = noValue
			}
		}
		p.values[i] = float32(value)
	}
	p.values[writeP50], p.values[writeP99], p.values[syncP99] = float32(noValue), float32(noValue), float32(noValue)
	if known {
		p.values[writeP50] = float32(s.writes.quantile(0.5, &prev.writes))
		p.values[writeP99] = float32(s.writes.quantile(0.99, &prev.writes))
		p.values[syncP99] = float32(s.syncs.quantile(0.99, &prev.syncs))
	}
	return p
}

// diskUsageCache caches the total size of the member's files, as there may be many.
type diskUsageCache struct {
	measuredAt time.Time
	bytes      float64
}

const diskUsageInterval = time.Minute

func (c *diskUsageCache) size(now time.Time, dirs ...string) float64 {
	if now.Sub(c.measuredAt) < diskUsageInterval {
		return c.bytes
	}
	c.measuredAt = now
	c.bytes = 0
	for _, dir := range dirs {
		if dir == "" {
			continue
		}
		_ = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
			if err == nil && !d.IsDir() {
				if info, err := d.Info(); err == nil { // else it was removed meanwhile
					c.bytes += float64(info.Size())
				}
			}
			return nil
		})
	}
	return c.bytes
}

// minMedianPoints is the fewest values for a median: one slow write does not mean a slow disk.
const minMedianPoints = 6

// median returns the median of a series over the last d, or NaN if there are too few values.
func median(points []point, series int, d time.Duration) float64 {
	var values []float64
	for _, p := range points {
		if value := float64(p.values[series]); p.unixMillis > points[len(points)-1].unixMillis-d.Milliseconds() && !math.IsNaN(value) {
			values = append(values, value)
		}
	}
	if len(values) < minMedianPoints {
		return noValue
	}
	slices.Sort(values)
	return values[len(values)/2]
}
