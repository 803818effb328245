package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// applyMetrics measures how long committed entries take to apply and publish. Only the event loop
// calls its methods.
type applyMetrics struct {
	slowThreshold         time.Duration
	entryStart, turnStart time.Time // turnStart is zero until the turn's first entry
	// applyDuration is per entry. publishDuration runs from a turn's first committed entry until
	// all its entries are published and answered.
	applyDuration, publishDuration prometheus.Observer
	slowApplies                    prometheus.Counter
}

func newApplyMetrics(factory promauto.Factory, slowThreshold time.Duration) *applyMetrics {
	applyOpts := latencyHistogramOpts("etcd_server_apply_duration_seconds", "The latency distributions of applying an entry.", 0.0001, 20)
	return &applyMetrics{
		slowThreshold: slowThreshold,
		applyDuration: factory.NewHistogramVec(applyOpts, []string{"version", "op", "success"}).WithLabelValues("v3", "Batch", "true"),
		publishDuration: factory.NewHistogram(latencyHistogramOpts("etcd_disk_backend_commit_duration_seconds",
			"The latency distributions of making committed entries visible.", 0.001, 14)),
		slowApplies: factory.NewCounter(prometheus.CounterOpts{Name: "etcd_server_slow_apply_total",
			Help: "The total number of slow apply requests (likely overloaded from slow disk)."}),
	}
}

func (a *applyMetrics) begin() {
	a.entryStart = time.Now()
	if a.turnStart.IsZero() {
		a.turnStart = a.entryStart
	}
}

// end returns the entry's apply time, and whether that counts as slow.
func (a *applyMetrics) end() (took time.Duration, slow bool) {
	took = time.Since(a.entryStart)
	a.applyDuration.Observe(took.Seconds())
	if slow = took > a.slowThreshold; slow {
		a.slowApplies.Inc()
	}
	return took, slow
}

func (a *applyMetrics) turnEnded() {
	if !a.turnStart.IsZero() {
		a.publishDuration.Observe(time.Since(a.turnStart).Seconds())
		a.turnStart = time.Time{}
	}
}
