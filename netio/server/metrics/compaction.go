package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// compactionMetrics describes the finished physical compactions, with etcd's names and buckets.
type compactionMetrics struct {
	last     prometheus.Gauge
	versions prometheus.Counter
	millis   prometheus.Histogram
}

func newCompactionMetrics(factory promauto.Factory) compactionMetrics {
	const prefix = "etcd_debugging_mvcc_db_compaction_"
	return compactionMetrics{
		last: factory.NewGauge(prometheus.GaugeOpts{Name: prefix + "last",
			Help: "Unix time at which the last compaction finished, or 0 if none since startup."}),
		versions: factory.NewCounter(prometheus.CounterOpts{Name: prefix + "keys_total",
			Help: "Total number of key versions that compactions have removed."}),
		millis: factory.NewHistogram(prometheus.HistogramOpts{
			Name:    prefix + "total_duration_milliseconds",
			Help:    "Duration of compactions, including their pauses and waits for readers.",
			Buckets: prometheus.ExponentialBuckets(100, 2, 14)}),
	}
}

// ObserveCompaction implements node.Ports.Compacted.
func (m *Metrics) ObserveCompaction(versions uint64, took time.Duration) {
	m.compaction.last.Set(float64(time.Now().Unix()))
	m.compaction.versions.Add(float64(versions))
	m.compaction.millis.Observe(float64(took.Milliseconds()))
}
