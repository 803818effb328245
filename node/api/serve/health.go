package serve

import (
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
)

// readinessService is the service name under which gRPC health reports the member's verdict. The
// empty name ignores the verdict, as in etcd: liveness probes use it, and must not restart the
// survivors of a quorum loss.
const readinessService = "detcd.readiness"

// Health is gRPC's health service, which reports Runtime.Serving, and for the service
// "detcd.readiness" also the member's health. It bypasses the admitter, as probes have no
// credentials. A watch rechecks whenever its call is woken.
var Health = []*Method{
	{Path: healthpb.Health_Check_FullMethodName, allocJob: func() job { return new(healthJob) }},
	{Path: healthpb.Health_List_FullMethodName, allocJob: func() job { return &healthJob{isList: true} }},
	{Path: healthpb.Health_Watch_FullMethodName, allocJob: func() job { return &healthJob{isWatch: true} }},
}

type healthJob struct {
	streamBase
	isList, isWatch bool
	serviceKnown    bool
	withVerdict     bool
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
		h.withVerdict = r.Service == readinessService
		h.serviceKnown = r.Service == "" || h.withVerdict
	}
	r := c.runtime.health(h.withVerdict)
	switch {
	case h.isList:
		all := map[string]*healthpb.HealthCheckResponse{
			"":               c.runtime.health(false),
			readinessService: c.runtime.health(true),
		}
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

func (c *Runtime) health(withVerdict bool) *healthpb.HealthCheckResponse {
	if !c.Serving.Load() || withVerdict && c.Member.Status().Health.Wait != 0 {
		return &healthpb.HealthCheckResponse{Status: healthpb.HealthCheckResponse_NOT_SERVING}
	}
	return &healthpb.HealthCheckResponse{Status: healthpb.HealthCheckResponse_SERVING}
}
