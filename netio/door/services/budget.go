package services

import (
	"math"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/detcd/detcd/node/serve"
)

const (
	// limitPart is the part of a memory limit that calls may hold. Data may take half of it.
	limitPart = 3
	// budgetMin keeps room for the largest value, however low the limit.
	budgetMin = 32 << 20
	// unlimitedBudget applies without a memory limit. It bounds what floods and stalled clients
	// take; a single response may still be larger.
	unlimitedBudget = 2 << 30
)

// Budget returns the memory budget of all calls.
func (srv *Server) Budget() *serve.Budget { return srv.budget }

func (srv *Server) budgetBytes() int64 {
	if srv.config.MemoryLimit == nil {
		return unlimitedBudget
	}
	limit := srv.config.MemoryLimit()
	if limit == math.MaxInt64 {
		return unlimitedBudget
	}
	return max(limit/limitPart, budgetMin)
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
	budgetDesc = prometheus.NewDesc("detcd_request_memory_limit_bytes",
		"Memory that requests and responses in flight may reserve.", []string{"share"}, nil)
)

// Describe implements prometheus.Collector.
func (budgetMetrics) Describe(c chan<- *prometheus.Desc) {
	c <- reservedDesc
	c <- budgetDesc
}

// Collect implements prometheus.Collector.
func (m budgetMetrics) Collect(c chan<- prometheus.Metric) {
	for share, name := range shareNames {
		used, size := m.budget.Usage(serve.Share(share))
		c <- prometheus.MustNewConstMetric(reservedDesc, prometheus.GaugeValue, float64(used), name)
		c <- prometheus.MustNewConstMetric(budgetDesc, prometheus.GaugeValue, float64(size), name)
	}
}
