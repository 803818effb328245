package serve

import (
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node"
)

// Health is gRPC's health service, which reports Carrier.Serving and the member's health. It
// bypasses the gate, as probes have no credentials. A watch looks again whenever its call is woken.
var Health = []*Method{
	{Path: healthpb.Health_Check_FullMethodName, job: func() job { return new(health) }},
	{Path: healthpb.Health_List_FullMethodName, job: func() job { return &health{list: true} }},
	{Path: healthpb.Health_Watch_FullMethodName, job: func() job { return &health{watch: true} }},
}

type health struct {
	endless
	list, watch bool
	known       bool // the service
	sent        healthpb.HealthCheckResponse_ServingStatus
}

func (h *health) step(c *Call) (next, error) {
	if !h.opened {
		r, err := receiveOne(c, func(*healthpb.HealthCheckRequest) bool { return true })
		if r != nil && h.watch {
			c.memory.request.Release()
			err = c.admitStream()
		}
		if r == nil || err != nil {
			return pause, err
		}
		h.opened, h.known = true, r.Service == ""
	}
	r := &healthpb.HealthCheckResponse{Status: healthpb.HealthCheckResponse_NOT_SERVING}
	if c.carrier.Serving.Load() && c.carrier.Member.Status().Health.Cause == node.Healthy {
		r.Status = healthpb.HealthCheckResponse_SERVING
	}
	switch {
	case h.list:
		all := map[string]*healthpb.HealthCheckResponse{"": r}
		return c.send(&healthpb.HealthListResponse{Statuses: all}, done)
	case !h.watch && h.known:
		return c.send(r, done)
	case !h.watch:
		return done, status.Error(codes.NotFound, "unknown service")
	case !h.known:
		r.Status = healthpb.HealthCheckResponse_SERVICE_UNKNOWN
	}
	if r.Status == h.sent {
		return pause, nil
	}
	h.sent = r.Status
	return c.send(r, goOn)
}

func (*health) release(*Call) {}
