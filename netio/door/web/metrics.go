package web

import (
	"net/http"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"
)

// newPrometheusHandler makes the handler of /metrics. As with etcd it is in Prometheus' text format, or in
// protobuf for whoever asks for that. Only OpenMetrics has a place for examples, so where there are
// any, whoever asks for that gets it, too.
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

// stableNameGatherer keeps the names that metrics have in the text format. In OpenMetrics each counter's name ends with _total, and a few of etcd's don't. Those are shown as of unknown type.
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
			m.Untyped, m.Counter = &dto.Untyped{Value: m.GetCounter().Value}, nil
		}
	}
	return all, err
}
