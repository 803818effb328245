package apiserver

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/detcd/detcd/node/api/serve"
	noderequest "github.com/detcd/detcd/node/request"
)

// Causes of waits in package serve: a permit for long-running work, or memory. The strings are
// values of a metric label.
const causePermit, causeMemory noderequest.Cause = "turn", "memory"

const (
	// Only clients that have waited minReportedWait are reported, at most maxReportedClients per
	// cause.
	minReportedWait, maxReportedClients = 100 * time.Millisecond, 8
)

// waitMetrics reports the waits of throttled clients by cause. It names no client: that may be a
// user, and /metrics needs no login.
type waitMetrics struct{ srv *Server }

var (
	waitingDesc = prometheus.NewDesc("detcd_waiting_requests",
		"Number of queued requests of throttled clients.", []string{"for"}, nil)
	waitedDesc = prometheus.NewDesc("detcd_waiting_seconds",
		"Age of the oldest queued request of throttled clients.", []string{"for"}, nil)
)

// Describe implements prometheus.Collector.
func (waitMetrics) Describe(c chan<- *prometheus.Desc) {
	c <- waitingDesc
	c <- waitedDesc
}

// Collect implements prometheus.Collector.
func (m waitMetrics) Collect(c chan<- prometheus.Metric) {
	requests, oldest := map[noderequest.Cause]int{}, map[noderequest.Cause]time.Duration{}
	for _, w := range m.srv.waiting() {
		requests[w.For] += w.Requests
		oldest[w.For] = max(oldest[w.For], w.Oldest)
	}
	const gauge = prometheus.GaugeValue
	for cause, n := range requests {
		c <- prometheus.MustNewConstMetric(waitingDesc, gauge, float64(n), string(cause))
		c <- prometheus.MustNewConstMetric(waitedDesc, gauge, oldest[cause].Seconds(), string(cause))
	}
}

// waiting returns the clients that wait in the member, for a permit, or for memory.
func (srv *Server) waiting() (all []noderequest.Waiting) {
	all = append(all, srv.backend.Status().Waiting...)
	all = appendQueues(all, srv.frontend.Waiting(), causePermit)
	return appendQueues(all, srv.budget.Waiting(), causeMemory)
}

func appendQueues(
	all []noderequest.Waiting, queues []serve.Queue, cause noderequest.Cause,
) []noderequest.Waiting {
	for i, q := range queues {
		if i == maxReportedClients || q.Oldest < minReportedWait {
			break
		}
		all = append(all,
			noderequest.Waiting{Client: q.Client, Requests: q.Requests, Oldest: q.Oldest,
				For: cause})
	}
	return all
}
