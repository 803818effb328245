package main

import (
	"context"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	healthpb "google.golang.org/grpc/health/grpc_health_v1"
)

// grayMetricsPort is the same for all members, as each has a network namespace.
const grayMetricsPort = "2381"

// Only the first round of probes comes before graySettle.
const (
	probeInterval = 3 * time.Second
	firstProbe    = graySettle - probeInterval
)

// The outcomes of a probe. A result has one for each round.
const (
	probePassed      = '+'
	probeFailed      = '-' // the member reports that it is unhealthy
	probeTimedOut    = 't'
	probeUnreachable = 'x'
)

// grayProbe is a request of a kubelet, a load balancer or Prometheus.
type grayProbe struct {
	name     string // with the prefix "m:", it uses the metrics port
	path     string // empty for gRPC's health service
	liveness bool   // a kubelet restarts a member that keeps failing it
}

var grayProbes = []grayProbe{
	// docs/helm-chart.md uses the first two.
	{name: "livez", path: "/livez", liveness: true},
	{name: "readyz", path: "/readyz"},
	{name: "health", path: "/health"},
	{name: "serializable", path: "/health?serializable=true"},
	{name: "grpc"},
	{name: "metrics", path: "/metrics"},
	// deploy/kubernetes/detcd.yaml and kubeadm use the next two, and older kubeadm the two after.
	{name: "m:livez", path: "/livez", liveness: true},
	{name: "m:readyz", path: "/readyz"},
	{name: "m:serializable", path: "/health?exclude=NOSPACE&serializable=true", liveness: true},
	{name: "m:health", path: "/health?serializable=false"},
	{name: "m:metrics", path: "/metrics"},
}

// runProbes probes all members throughout the measurement. It returns grayResult.Probes.
func (t *grayTrial) runProbes(ctx context.Context) (results [clientHost]map[string]string) {
	var all sync.WaitGroup
	for member, addr := range t.cluster.addrs {
		results[member] = map[string]string{}
		for i, p := range grayProbes {
			all.Go(func() {
				offsets := p.schedule(t.measure)
				outcomes := make([]byte, len(offsets))
				var rounds sync.WaitGroup
				for round, offset := range offsets {
					t.sleepUntil(ctx, offset+time.Duration(i)*80*time.Millisecond) // avoids a burst
					rounds.Go(func() { outcomes[round] = p.send(ctx, addr) })
				}
				rounds.Wait()
				t.locked(func() { results[member][p.name] = string(outcomes) })
			})
		}
	}
	all.Wait()
	return results
}

// schedule returns the offsets of the rounds. A scrape is costly, so it has only two.
func (p grayProbe) schedule(measure time.Duration) (offsets []time.Duration) {
	for offset := firstProbe; offset < measure; offset += probeInterval {
		offsets = append(offsets, offset)
	}
	if p.path == "/metrics" {
		return []time.Duration{offsets[0], offsets[len(offsets)-1]}
	}
	return offsets
}

// send uses a new connection, as a kubelet does.
func (p grayProbe) send(ctx context.Context, addr string) byte {
	deadline := time.Now().Add(grayRequestTimeout)
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	probe := p.sendHTTP
	if p.path == "" {
		probe = checkGRPCHealth
	}
	healthy, err := probe(ctx, addr)
	switch {
	case healthy:
		return probePassed
	case err == nil:
		return probeFailed
	case time.Now().After(deadline):
		return probeTimedOut
	}
	return probeUnreachable
}

func (p grayProbe) sendHTTP(ctx context.Context, addr string) (healthy bool, _ error) {
	if strings.HasPrefix(p.name, "m:") {
		host, _, _ := strings.Cut(addr, ":")
		addr = net.JoinHostPort(host, grayMetricsPort)
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+p.path, nil)
	if err != nil {
		return false, err
	}
	transport := &http.Transport{DisableKeepAlives: true, DisableCompression: true}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return false, err
	}
	defer response.Body.Close()
	return response.StatusCode == http.StatusOK, nil
}

func checkGRPCHealth(ctx context.Context, addr string) (healthy bool, _ error) {
	conn, err := connect(addr)
	if err != nil {
		return false, err
	}
	defer conn.Close()
	r, err := healthpb.NewHealthClient(conn).Check(ctx, &healthpb.HealthCheckRequest{})
	return r.GetStatus() == healthpb.HealthCheckResponse_SERVING, err
}
