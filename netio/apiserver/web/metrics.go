package web

import (
	"net/http"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"
)

// newPrometheusHandler returns the handler of /metrics. As in etcd, it serves Prometheus text, or
// protobuf on request. If exemplars are enabled it also serves OpenMetrics, the only format that
// has them.
func (s *Server) newPrometheusHandler() http.Handler {
	text := promhttp.HandlerFor(s.config.Registry, promhttp.HandlerOpts{})
	if !s.config.Exemplars {
		return text
	}
	openMetrics := promhttp.HandlerFor(stableNameGatherer{s.config.Registry}, promhttp.HandlerOpts{EnableOpenMetrics: true})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.Header.Get("Accept"), "application/openmetrics-text") {
			openMetrics.ServeHTTP(w, r)
			return
		}
		text.ServeHTTP(w, r)
	})
}

// stableNameGatherer keeps the metric names of the text format. OpenMetrics requires counter names
// to end in _total, and a few of etcd's do not. Those are exposed as untyped.
type stableNameGatherer struct{ prometheus.Gatherer }

// Gather implements prometheus.Gatherer.
func (g stableNameGatherer) Gather() ([]*dto.MetricFamily, error) {
	all, err := g.Gatherer.Gather()
	for _, family := range all {
		if family.GetType() != dto.MetricType_COUNTER || strings.HasSuffix(family.GetName(), "_total") {
			continue
		}
		family.Type = dto.MetricType_UNTYPED.Enum()
		for _, m := range family.GetMetric() {
			m.Untyped = &dto.Untyped{Value: m.GetCounter().Value}
			m.Counter = nil
		}
	}
	return all, err
}
