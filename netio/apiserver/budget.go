package apiserver

import (
	"cmp"
	"math"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/detcd/detcd/node/api/serve"
)

const (
	// minPoolBytes fits the largest value, however low the limit.
	minPoolBytes = 32 << 20
	// maxPoolBytes applies without a memory limit. It bounds the memory of floods and stalled
	// clients; a single response may still be larger.
	maxPoolBytes = 2 << 30
	// The memory of an idle member, a watch stream and a watcher.
	processBytes, streamBytes, watcherBytes = 16 << 20, 4 << 10, 1 << 10
	resizeInterval                          = 250 * time.Millisecond
)

// resizePool sizes the calls' budget from the memory limit and the data size.
func (srv *Server) resizePool() {
	pool, ceiling := int64(maxPoolBytes), int64(math.MaxInt64)
	if memoryLimit := srv.config.MemoryLimit; memoryLimit != nil && memoryLimit() != math.MaxInt64 {
		w := &srv.frontend.Watches
		watches := w.Streams.Load()*streamBytes + w.Watchers.Load()*watcherBytes
		pool, ceiling = poolSize(memoryLimit(), srv.backend.Status().Memory+watches)
	}
	srv.budget.SetCeiling(ceiling)
	srv.budget.Resize(cmp.Or(srv.config.poolBytes, pool))
}

// poolSize returns the pool, and the ceiling for an oversized response, which may use the headroom.
func poolSize(limit, data int64) (pool, ceiling int64) {
	garbage := limit / 4
	// An incoming Raft snapshot shares the store's budget, half of the limit, with the old state.
	snapshot := min(data, max(limit/2-data, limit/8))
	return max(limit-data-processBytes-garbage-snapshot, minPoolBytes), limit/10*9 - data - processBytes
}

var shareNames = [...]string{
	serve.Calls:      "calls",
	serve.Writes:     "writes",
	serve.SmallReads: "small_reads",
	serve.LargeReads: "large_reads",
	serve.Buffers:    "buffers",
}

// budgetMetrics shows how much of each share is in use.
type budgetMetrics struct{ budget *serve.Budget }

var (
	reservedDesc = prometheus.NewDesc("detcd_request_memory_bytes",
		"Memory that requests and responses in flight have reserved.", []string{"share"}, nil)
	poolDesc = prometheus.NewDesc("detcd_request_memory_pool_bytes",
		"Size of the memory pool for requests and responses in flight.", nil, nil)
)

// Describe implements prometheus.Collector.
func (budgetMetrics) Describe(c chan<- *prometheus.Desc) {
	c <- reservedDesc
	c <- poolDesc
}

// Collect implements prometheus.Collector.
func (m budgetMetrics) Collect(c chan<- prometheus.Metric) {
	for share, name := range shareNames {
		used, _ := m.budget.Usage(serve.Share(share))
		c <- prometheus.MustNewConstMetric(reservedDesc, prometheus.GaugeValue, float64(used), name)
	}
	_, size := m.budget.Usage(serve.Buffers) // the same for any share
	c <- prometheus.MustNewConstMetric(poolDesc, prometheus.GaugeValue, float64(size))
}
