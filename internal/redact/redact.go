// Package redact selects the metrics that are safe to share. A member uses it for its part of a
// report, and detcdctl if it can reach only the member's /metrics.
//
// Concurrency: it has no state.
package redact

import (
	"slices"
	"strings"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
)

// safeLabels are the labels whose values the program generates. Clients control the values of
// client and client_api_version.
var safeLabels = map[string]bool{
	"grpc_method": true, "grpc_service": true, "grpc_type": true, "grpc_code": true,
	"type": true, "success": true, "op": true, "version": true, "dir": true, "port": true,
	"alarm": true, "stage": true, "name": true, "commit": true, "cause": true, "history": true,
	"To": true, "From": true, "Local": true, "Remote": true, "server_id": true,
	"server_version": true, "server_go_version": true, "cluster_version": true,
}

// Metrics formats the metrics that have only safe labels, as text. It omits the many counters and
// histograms that are still zero.
func Metrics(families []*dto.MetricFamily) string {
	var b strings.Builder
	for _, f := range families {
		if kept := slices.DeleteFunc(slices.Clone(f.Metric), isOmitted); len(kept) > 0 {
			family := &dto.MetricFamily{Name: f.Name, Type: f.Type, Metric: kept}
			_, _ = expfmt.MetricFamilyToText(&b, family) // a Builder never fails
		}
	}
	return b.String()
}

func isOmitted(m *dto.Metric) bool {
	return m.Counter != nil && m.Counter.GetValue() == 0 ||
		m.Histogram != nil && m.Histogram.GetSampleCount() == 0 ||
		slices.ContainsFunc(m.Label, func(l *dto.LabelPair) bool { return !safeLabels[l.GetName()] })
}
