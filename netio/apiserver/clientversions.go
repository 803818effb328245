package apiserver

import (
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
)

// clientVersions counts requests by the client's API version. The zero value is ready to use.
type clientVersions struct {
	known sync.Map // from a version to its *clientCounts
	count atomic.Int64
}

// clientCounts holds the counters of one version.
type clientCounts struct{ unary, stream atomic.Uint64 }

// Clients choose the version string, and each one is a permanent time series. So their number and
// length are limited. Excess, invalid and missing versions count as "unknown", which is etcd's
// label.
const (
	maxClientVersions, maxClientVersionLen = 64, 32
	unknownVersion                         = "unknown"
)

var clientRequestsDesc = prometheus.NewDesc("etcd_server_client_requests_total", "The total number of client requests per client version.",
	[]string{"type", "client_api_version"}, nil)

// countsFor returns the counters of a version.
func (v *clientVersions) countsFor(version string) *clientCounts {
	if version == "" {
		version = unknownVersion
	}
	if c, ok := v.known.Load(version); ok {
		return c.(*clientCounts)
	}
	if v.count.Load() >= maxClientVersions || !isVersion(version) {
		version = unknownVersion
	}
	c, found := v.known.LoadOrStore(version, &clientCounts{})
	if !found {
		v.count.Add(1)
	}
	return c.(*clientCounts)
}

// isVersion reports whether text is a plausible version string.
func isVersion(text string) bool {
	if len(text) > maxClientVersionLen {
		return false
	}
	for _, c := range []byte(text) {
		switch {
		case c >= '0' && c <= '9', c >= 'a' && c <= 'z', c >= 'A' && c <= 'Z', c == '.', c == '-', c == '+', c == '_':
		default:
			return false
		}
	}
	return true
}

// Describe implements prometheus.Collector.
func (*clientVersions) Describe(c chan<- *prometheus.Desc) { c <- clientRequestsDesc }

// Collect implements prometheus.Collector. It omits zero counters.
func (v *clientVersions) Collect(c chan<- prometheus.Metric) {
	v.known.Range(func(version, counts any) bool {
		n := counts.(*clientCounts)
		for kind, count := range map[string]uint64{"unary": n.unary.Load(), "stream": n.stream.Load()} {
			if count > 0 {
				c <- prometheus.MustNewConstMetric(clientRequestsDesc, prometheus.CounterValue, float64(count), kind, version.(string))
			}
		}
		return true
	})
}
