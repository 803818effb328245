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

// The series that are noted.
const (
	putRate = iota
	deleteRate
	rangeRate
	eventRate
	processorRate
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
	behindEntries
	leaderChanges
	unshippedAge
	seriesCount
)

// series are their names, and the metrics that they come from, where it is one alone: as it is or, of
// one that grows, how much that was in a second. Where a metric has several lines, the least counts.
var series = [seriesCount]struct {
	name, metric string
	grows        bool
}{
	putRate:       {"puts", "etcd_mvcc_put_total", true},
	deleteRate:    {"deletes", "etcd_mvcc_delete_total", true},
	rangeRate:     {"ranges", "etcd_mvcc_range_total", true},
	eventRate:     {"events", "etcd_debugging_mvcc_events_total", true},
	processorRate: {"processors", "process_cpu_seconds_total", true},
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
	behindEntries: {name: "behind_entries"},
	leaderChanges: {"leader_changes", "etcd_server_leader_changes_seen_total", false},
	unshippedAge:  {"unshipped_seconds", "detcd_backup_unshipped_age_seconds", false},
}

// numbers are what the metrics say at a moment, as far as it is noted.
type numbers struct {
	at       time.Time // zero: there are none
	revision int64
	values   [seriesCount]float64
	// writes are the requests that write, and syncs those of the log.
	writes, syncs buckets
}

// buckets count times up to each of timeBounds, and all.
type buckets [timeBuckets + 1]uint64

const timeBuckets = 14

// timeBounds are the upper bounds of etcd's buckets, in seconds.
var timeBounds = prometheus.ExponentialBuckets(0.001, 2, timeBuckets)

func (b *buckets) add(h *dto.Histogram) {
	for i, one := range h.GetBucket() {
		if i < timeBuckets {
			b[i] += one.GetCumulativeCount()
		}
	}
	b[timeBuckets] += h.GetSampleCount()
}

// quantile is about how long the fastest part of what came since before took, in milliseconds.
func (b *buckets) quantile(part float64, before *buckets) float64 {
	all := float64(b[timeBuckets] - before[timeBuckets])
	if all == 0 {
		return none
	}
	rank, lower, below := part*all, 0.0, 0.0
	for i, bound := range timeBounds {
		n := float64(b[i] - before[i])
		if n >= rank && n > below {
			return 1000 * (lower + (bound-lower)*(rank-below)/(n-below))
		}
		lower, below = bound, n
	}
	return 1000 * lower
}

// writeTypes are the requests that count as writes.
var writeTypes = map[string]bool{"Put": true, "Txn": true, "DeleteRange": true}

// read reads the numbers. Who calls it holds r.reading.
func (r *Recorder) read() (n numbers) {
	n.at = time.Now()
	found, _ := r.of.Metrics.Registry.Gather() // what can't be read is missing
	byName := make(map[string][]*dto.Metric, len(found))
	for _, f := range found {
		byName[f.GetName()] = f.GetMetric()
	}
	for i := range series {
		n.values[i] = least(byName[series[i].metric])
	}
	for _, m := range byName["etcd_server_request_duration_seconds"] {
		if writeTypes[labelOf(m, "type")] && labelOf(m, "success") == "true" {
			n.writes.add(m.GetHistogram())
		}
	}
	for _, m := range byName["etcd_disk_wal_fsync_duration_seconds"] {
		n.syncs.add(m.GetHistogram())
	}
	now, v := r.of.Driver.Status(), r.of.Driver.View()
	defer v.Release()
	n.revision = v.Revision()
	n.values[memoryBytes] = float64(capacity.InUse())
	n.values[diskBytes] = r.files.now(n.at, r.of.Config.DataDir, r.of.Config.WALDir)
	n.values[clientCount] = float64(r.of.Descriptors.Clients.Open())
	n.values[leaseCount] = float64(v.LeaseCount())
	n.values[behindEntries] = float64(now.Committed - min(now.Applied, now.Committed))
	return n
}

// least is the least value of a metric's lines.
func least(lines []*dto.Metric) float64 {
	value := none
	for _, m := range lines {
		if one := m.GetCounter().GetValue() + m.GetGauge().GetValue(); !(value <= one) {
			value = one
		}
	}
	return value
}

func labelOf(m *dto.Metric, name string) string {
	for _, l := range m.GetLabel() {
		if l.GetName() == name {
			return l.GetValue()
		}
	}
	return ""
}

// since makes a point of these numbers and earlier ones. Without any, nobody knows how fast things go.
func (n *numbers) since(before *numbers) point {
	p := point{at: n.at.UnixMilli(), revision: n.revision}
	seconds := n.at.Sub(before.at).Seconds()
	known := !before.at.IsZero() && seconds > 0
	for i, value := range n.values {
		if series[i].grows {
			if value = (value - before.values[i]) / seconds; !known {
				value = none
			}
		}
		p.values[i] = float32(value)
	}
	p.values[writeP50], p.values[writeP99], p.values[syncP99] = float32(none), float32(none), float32(none)
	if known {
		p.values[writeP50] = float32(n.writes.quantile(0.5, &before.writes))
		p.values[writeP99] = float32(n.writes.quantile(0.99, &before.writes))
		p.values[syncP99] = float32(n.syncs.quantile(0.99, &before.syncs))
	}
	return p
}

// filesSize is how much the member's files take, looked at once in a while: there may be many.
type filesSize struct {
	looked time.Time
	bytes  float64
}

const filesSizeEvery = time.Minute

func (f *filesSize) now(at time.Time, dirs ...string) float64 {
	if at.Sub(f.looked) < filesSizeEvery {
		return f.bytes
	}
	f.looked, f.bytes = at, 0
	for _, dir := range dirs {
		if dir == "" {
			continue
		}
		_ = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
			if err == nil && !d.IsDir() {
				if info, err := d.Info(); err == nil { // else it was removed meanwhile
					f.bytes += float64(info.Size())
				}
			}
			return nil
		})
	}
	return f.bytes
}

// typicalPoints is how many values it takes to say what is typical: one slow write is no slow disk.
const typicalPoints = 6

// typical is the value in the middle of a series in the last time. It is NaN where there are few.
func typical(points []point, series int, d time.Duration) float64 {
	var values []float64
	for _, p := range points {
		if value := float64(p.values[series]); p.at > points[len(points)-1].at-d.Milliseconds() && !math.IsNaN(value) {
			values = append(values, value)
		}
	}
	if len(values) < typicalPoints {
		return none
	}
	slices.Sort(values)
	return values[len(values)/2]
}
