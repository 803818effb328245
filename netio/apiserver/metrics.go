package apiserver

import (
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	"github.com/detcd/detcd/netio/tracing"
	"github.com/detcd/detcd/node/api/frontend"
)

// Values of the grpc_type label.
const unaryKind, serverStreamKind, bidiKind = "unary", "server_stream", "bidi_stream"

// codeCount is the number of gRPC status codes.
const codeCount = int(codes.Unauthenticated) + 1

// methodMetrics counts the calls of one gRPC method. The hot path uses plain atomics, which are
// converted on each scrape.
type methodMetrics struct {
	service, name, kind string
	finite              bool             // not a long-lived stream
	waitsForClients     bool             // may block indefinitely, as Lock does
	api                 *frontend.Method // nil if a grpc-go handler serves it
	started             atomic.Uint64
	received, sent      atomic.Uint64
	handled             [codeCount]atomic.Uint64
	duration            prometheus.Histogram // nil unless extensive metrics are on
	// succeeded and failed time the methods in requestKinds, and are otherwise nil.
	succeeded, failed prometheus.Observer
}

// methodTable holds the metrics of all served methods.
type methodTable struct {
	all       []*methodMetrics
	api       []*methodMetrics // by frontend.Method.Index
	byName    map[string]*methodMetrics
	histogram *prometheus.HistogramVec
	requests  *prometheus.HistogramVec
}

// requestKinds maps etcdserverpb methods to etcd's request type labels. It covers ranges, and
// requests that go through Raft.
var requestKinds = map[string]string{
	"Range": "Range", "Put": "Put", "DeleteRange": "DeleteRange", "Txn": "Txn", "Compact": "Compaction",
	"LeaseGrant": "LeaseGrant", "LeaseRevoke": "LeaseRevoke", "Alarm": "Alarm",
}

var methodLabels = []string{"grpc_method", "grpc_service", "grpc_type"}

var (
	startedDesc  = prometheus.NewDesc("grpc_server_started_total", "Total number of RPCs started on the server.", methodLabels, nil)
	handledDesc  = prometheus.NewDesc("grpc_server_handled_total", "Total number of RPCs completed on the server, regardless of success or failure.", append([]string{"grpc_code"}, methodLabels...), nil)
	receivedDesc = prometheus.NewDesc("grpc_server_msg_received_total", "Total number of RPC stream messages received on the server.", methodLabels, nil)
	sentDesc     = prometheus.NewDesc("grpc_server_msg_sent_total", "Total number of gRPC stream messages sent by the server.", methodLabels, nil)
)

func newMethodTable(extensive bool) *methodTable {
	m := &methodTable{byName: map[string]*methodMetrics{}}
	m.requests = prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "etcd_server_request_duration_seconds",
		Help: "Response latency distribution in seconds for each type.", Buckets: prometheus.ExponentialBuckets(0.001, 2, 14)}, []string{"type", "success"})
	if extensive {
		m.histogram = prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "grpc_server_handling_seconds", Help: "Histogram of response latency (seconds) of gRPC that had been application-level handled by the server.",
			Buckets: prometheus.DefBuckets,
		}, methodLabels)
	}
	return m
}

// add registers the methods of a service.
func (m *methodTable) add(service string, methods []grpc.MethodInfo) {
	for _, methodInfo := range methods {
		kind := unaryKind
		switch {
		case methodInfo.IsClientStream && methodInfo.IsServerStream:
			kind = bidiKind
		case methodInfo.IsServerStream:
			kind = serverStreamKind
		case methodInfo.IsClientStream:
			kind = "client_stream"
		}
		method := &methodMetrics{service: service, name: methodInfo.Name, kind: kind,
			finite: kind == unaryKind || kind == serverStreamKind && strings.HasPrefix(service, "etcdserverpb."), waitsForClients: methodInfo.Name == "Lock" || methodInfo.Name == "Campaign"}
		if m.histogram != nil {
			method.duration = m.histogram.WithLabelValues(method.name, method.service,
				method.kind).(prometheus.Histogram)
		}
		if kind, ok := requestKinds[method.name]; ok &&
			strings.HasPrefix(service, "etcdserverpb.") {
			method.succeeded, method.failed = m.requests.WithLabelValues(kind, "true"),
				m.requests.WithLabelValues(kind, "false")
		}
		m.all = append(m.all, method)
		m.byName["/"+service+"/"+methodInfo.Name] = method
	}
}

// Describe implements prometheus.Collector.
func (m *methodTable) Describe(c chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{startedDesc, handledDesc, receivedDesc, sentDesc} {
		c <- d
	}
	m.requests.Describe(c)
	if m.histogram != nil {
		m.histogram.Describe(c)
	}
}

// Collect implements prometheus.Collector. It reports every method and code from the start, as etcd
// does: a rate over a series that appears with its first failure would miss that failure.
func (m *methodTable) Collect(c chan<- prometheus.Metric) {
	count := func(d *prometheus.Desc, n *atomic.Uint64, labels ...string) {
		c <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(n.Load()), labels...)
	}
	for _, n := range m.all {
		count(startedDesc, &n.started, n.name, n.service, n.kind)
		count(receivedDesc, &n.received, n.name, n.service, n.kind)
		count(sentDesc, &n.sent, n.name, n.service, n.kind)
		for code := range n.handled {
			count(handledDesc, &n.handled[code], codes.Code(code).String(),
				n.name, n.service, n.kind)
		}
	}
	m.requests.Collect(c)
	if m.histogram != nil {
		m.histogram.Collect(c)
	}
}

// recordStart counts the start of a call.
func (srv *Server) recordStart(m *methodMetrics, version string) {
	m.started.Add(1)
	if m.finite {
		srv.inFlight.Add(1)
	}
	if clients := srv.traffic.clients.countsFor(version); m.kind == unaryKind {
		clients.unary.Add(1)
	} else {
		clients.stream.Add(1)
	}
}

// recordEnd counts the end of a call. A traced call becomes an exemplar in the histograms.
func (srv *Server) recordEnd(m *methodMetrics, code codes.Code, took time.Duration, span *tracing.Request) {
	m.handled[min(int(code), codeCount-1)].Add(1)
	if m.finite {
		srv.inFlight.Add(-1)
	}
	if m.duration != nil {
		observe(m.duration, took, span)
	}
	if m.succeeded != nil {
		if code == codes.OK {
			observe(m.succeeded, took, span)
		} else {
			observe(m.failed, took, span)
		}
	}
}

func observe(observer prometheus.Observer, took time.Duration, span *tracing.Request) {
	if e, ok := observer.(prometheus.ExemplarObserver); ok && span != nil {
		e.ObserveWithExemplar(took.Seconds(), prometheus.Labels{"trace_id": span.ID().String()})
		return
	}
	observer.Observe(took.Seconds())
}

// trafficMetrics holds the metrics that are not per method.
type trafficMetrics struct {
	promotions       atomic.Uint64 // learner promotions requested by clients
	lastSnapshotSent atomic.Int64  // Unix time of the last complete snapshot, or 0
	operations       operations
	// leaseTTL observes the leases granted through this member, and the others observe hash
	// durations, in seconds.
	leaseTTL, hash, hashKV prometheus.Histogram
	clients                clientVersions
	// rangeSucceeded and rangeFailed time range reads, excluding the wait for a view.
	rangeSucceeded, rangeFailed prometheus.Observer
	rangeTimes                  *prometheus.HistogramVec
}

// init creates the histograms, with etcd's buckets.
func (t *trafficMetrics) init() {
	histogram := func(name, help string, start float64, count int) prometheus.Histogram {
		return prometheus.NewHistogram(prometheus.HistogramOpts{Name: name, Help: help, Buckets: prometheus.ExponentialBuckets(start, 2, count)})
	}
	t.leaseTTL = histogram("etcd_debugging_lease_ttl_total", "Bucketed histogram of lease TTLs.", 1, 24)
	t.hash = histogram("etcd_mvcc_hash_duration_seconds", "The latency distribution of storage hash operation.", .01, 15)
	t.rangeTimes = prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "etcd_server_range_duration_seconds",
		Help: "The latency distributions of txn.Range", Buckets: prometheus.ExponentialBuckets(0.0001, 2, 20)}, []string{"success"})
	t.rangeSucceeded, t.rangeFailed = t.rangeTimes.WithLabelValues("true"), t.rangeTimes.WithLabelValues("false")
	t.hashKV = histogram("etcd_mvcc_hash_rev_duration_seconds", "The latency distribution of storage hash by revision operation.", .01, 15)
}

func (srv *Server) registerMetrics(r *prometheus.Registry) {
	r.MustRegister(srv.methods)
	t, w := &srv.traffic, &srv.frontend.Watches
	r.MustRegister(
		t.leaseTTL, t.hash, t.hashKV, t.rangeTimes, &t.clients, waitMetrics{srv},
		budgetMetrics{srv.budget},
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "detcd_request_log_dropped_total",
			Help: "Total number of request log lines that a slow or failing output did not take.",
		}, func() float64 { return float64(srv.requests.Dropped()) }),
		counter("detcd_request_memory_refused_total",
			"Total number of requests that were refused for lack of memory.", &srv.budget.Refused),
		counter("detcd_request_memory_evicted_total",
			"Total number of stalled transfers that were ended to free memory.", &srv.budget.Evicted),
		counter("etcd_debugging_mvcc_events_total", "Total number of events sent by this member.", &w.Sent),
		counter("etcd_server_learner_promote_successes",
			"The total number of successful learner promotions requested through this member.",
			&t.promotions),
		counter("etcd_mvcc_range_total", "Total number of ranges seen by this member.", &t.operations.ranges),
		counter("etcd_mvcc_put_total", "Total number of puts seen by this member.", &t.operations.puts),
		counter("etcd_mvcc_delete_total", "Total number of deletes seen by this member.", &t.operations.deletes),
		counter("etcd_mvcc_txn_total", "Total number of txns seen by this member.", &t.operations.txns),
		counter("detcd_call_panics_total",
			"Total number of requests that failed with a recovered panic.", &srv.host.panics),
		gauge("detcd_snapshot_sent_timestamp_seconds",
			"Unix time of the last complete snapshot save, or 0 if none since startup.", &t.lastSnapshotSent),
		gauge("etcd_debugging_mvcc_watch_stream_total", "Total number of watch streams.", &w.Streams),
		gauge("etcd_debugging_mvcc_watcher_total", "Total number of watchers.", &w.Watchers),
		gauge("etcd_debugging_mvcc_slow_watcher_total", "Total number of unsynced slow watchers.", &w.Behind),
		gauge("etcd_debugging_mvcc_pending_events_total", "Total number of pending events to be sent.", &w.Pending),
	)
	r.MustRegister(
		counter("etcd_network_client_grpc_received_bytes_total", "The total number of bytes received from grpc clients.", &srv.frontend.Codec.Received),
		counter("etcd_network_client_grpc_sent_bytes_total", "The total number of bytes sent to grpc clients.", &srv.frontend.Codec.Sent),
	)
}

func counter[N int64 | uint64](name, help string, n interface{ Load() N }) prometheus.Collector {
	return prometheus.NewCounterFunc(prometheus.CounterOpts{Name: name, Help: help}, func() float64 { return float64(n.Load()) })
}

func gauge(name, help string, n interface{ Load() int64 }) prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 { return float64(n.Load()) })
}
