package serve

import (
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/node"
)

// Health is gRPC's health service, which reports Carrier.Serving and the member's health. It
// bypasses the gate, as probes have no credentials. A watch rechecks whenever its call is woken.
var Health = []*Method{
	{Path: healthpb.Health_Check_FullMethodName, allocJob: func() job { return new(healthJob) }},
	{Path: healthpb.Health_List_FullMethodName, allocJob: func() job { return &healthJob{isList: true} }},
	{Path: healthpb.Health_Watch_FullMethodName, allocJob: func() job { return &healthJob{isWatch: true} }},
}

type healthJob struct {
	streamBase
	isList, isWatch bool
	serviceKnown    bool
	lastSent        healthpb.HealthCheckResponse_ServingStatus
}

func (h *healthJob) step(c *Call) (stepResult, error) {
	if !h.opened {
		r, err := receiveOne(c, func(*healthpb.HealthCheckRequest) bool { return true })
		if r != nil && h.isWatch {
			c.memory.request.Release()
			err = c.admitStream()
		}
		if r == nil || err != nil {
			return stepPause, err
		}
		h.opened = true
		h.serviceKnown = r.Service == ""
	}
	r := &healthpb.HealthCheckResponse{Status: healthpb.HealthCheckResponse_NOT_SERVING}
	if c.carrier.Serving.Load() && c.carrier.Member.Status().Health.Cause == node.Healthy {
		r.Status = healthpb.HealthCheckResponse_SERVING
	}
	switch {
	case h.isList:
		all := map[string]*healthpb.HealthCheckResponse{"": r}
		return c.send(&healthpb.HealthListResponse{Statuses: all}, stepDone)
	case !h.isWatch && h.serviceKnown:
		return c.send(r, stepDone)
	case !h.isWatch:
		return stepDone, status.Error(codes.NotFound, "unknown service")
	case !h.serviceKnown:
		r.Status = healthpb.HealthCheckResponse_SERVICE_UNKNOWN
	}
	if r.Status == h.lastSent {
		return stepPause, nil
	}
	h.lastSent = r.Status
	return c.send(r, stepContinue)
}

func (*healthJob) release(*Call) {}
