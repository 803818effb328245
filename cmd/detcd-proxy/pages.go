package main

import (
	"context"
	"errors"
	"net/http"
	"net/http/httputil"
	"net/http/pprof"
	"net/url"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/etcdhttp"
	"go.uber.org/zap"
)

// healthTimeout bounds the read of a health check.
const healthTimeout = time.Second

// newPages returns the proxy's HTTP routes. calls collects the metrics of its gRPC server.
func newPages(m *members, calls prometheus.Collector, profiles bool, log *zap.Logger) http.Handler {
	registry := prometheus.NewRegistry()
	registry.MustRegister(calls, collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	health := etcdhttp.NewHealthHandler(log, m.checkHealth)
	mux := http.NewServeMux()
	mux.Handle("/health", health)
	mux.Handle("/proxy/health", health)
	mux.Handle("GET /metrics", m.newMetricsProxy())
	mux.Handle("GET /proxy/metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	if profiles {
		mux.HandleFunc("/debug/pprof/", pprof.Index)
		mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
		mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
		mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	}
	return mux
}

// checkHealth reports whether a member with a leader responds. It may deny the read, as the proxy
// is no user.
func (m *members) checkHealth(ctx context.Context, _ etcdhttp.StringSet, _ bool) etcdhttp.Health {
	ctx, cancel := context.WithTimeout(clientv3.WithRequireLeader(ctx), healthTimeout)
	defer cancel()
	_, err := m.Get(ctx, "health")
	if err == nil || errors.Is(err, rpctypes.ErrUserEmpty) ||
		errors.Is(err, rpctypes.ErrPermissionDenied) {
		return etcdhttp.Health{Health: "true"}
	}
	return etcdhttp.Health{Health: "false", Reason: err.Error()}
}

// newMetricsProxy serves the metrics of the first endpoint. Counters of changing members would be
// meaningless.
func (m *members) newMetricsProxy() http.Handler {
	target := &url.URL{Scheme: "http", Host: m.Endpoints()[0]}
	if _, host, ok := strings.Cut(target.Host, "://"); ok {
		target.Host = strings.TrimSuffix(host, "/")
	}
	if m.tls != nil {
		target.Scheme = "https"
	}
	return &httputil.ReverseProxy{
		Rewrite:   func(r *httputil.ProxyRequest) { r.SetURL(target) },
		Transport: &http.Transport{TLSClientConfig: m.tls.Clone(), ForceAttemptHTTP2: true},
	}
}
