package services

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/serve"
)

// Causes of waits in package serve: a permit for long-running work, or memory. The strings are
// values of a metric label.
const causePermit, causeMemory node.Cause = "turn", "memory"

const (
	// Only clients that have waited minReportedWait are reported, at most maxReportedClients per
	// cause.
	minReportedWait, maxReportedClients = 100 * time.Millisecond, 8
)

// waitMetrics reports the throttled clients, with each wait's duration and cause. It omits light
// clients, to keep the number of series low.
type waitMetrics struct{ srv *Server }

var (
	waitingDesc = prometheus.NewDesc("detcd_waiting_requests",
		"Number of queued requests of a throttled client.", []string{"client", "for"}, nil)
	waitedDesc = prometheus.NewDesc("detcd_waiting_seconds",
		"Age of a throttled client's oldest queued request.", []string{"client", "for"}, nil)
)

// Describe implements prometheus.Collector.
func (waitMetrics) Describe(c chan<- *prometheus.Desc) {
	c <- waitingDesc
	c <- waitedDesc
}

// Collect implements prometheus.Collector.
func (m waitMetrics) Collect(c chan<- prometheus.Metric) {
	for _, w := range m.srv.waiting() {
		c <- prometheus.MustNewConstMetric(waitingDesc, prometheus.GaugeValue, float64(w.Requests), w.Client, string(w.For))
		c <- prometheus.MustNewConstMetric(waitedDesc, prometheus.GaugeValue, w.Oldest.Seconds(), w.Client, string(w.For))
	}
}

// waiting returns the clients that wait in the member, for a permit, or for memory.
func (srv *Server) waiting() (all []node.Waiting) {
	all = append(all, srv.backend.Status().Waiting...)
	all = appendQueues(all, srv.frontend.Waiting(), causePermit)
	return appendQueues(all, srv.budget.Waiting(), causeMemory)
}

func appendQueues(all []node.Waiting, queues []serve.Queue, cause node.Cause) []node.Waiting {
	for i, q := range queues {
		if i == maxReportedClients || q.Oldest < minReportedWait {
			break
		}
		all = append(all,
			node.Waiting{Client: q.Client, Requests: q.Requests, Oldest: q.Oldest, For: cause})
	}
	return all
}
