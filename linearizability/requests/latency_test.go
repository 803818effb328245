package requests_test

import (
	"errors"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/linearizability/logtest"
	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/linearizability/requests"
)

func TestCallsAreAnsweredSoonInFaultFreeTimes(t *testing.T) {
	const late = "a response comes soon"
	faultFree := observed.FaultFreePeriod{From: 100, To: 200, MaxLatency: 10}
	for _, c := range []struct {
		name string
		wait requests.Wait
		want string
	}{
		{"in time", requests.Wait{SentAt: 100, EndedAt: 110, Responded: true}, ""},
		{"too late", requests.Wait{SentAt: 100, EndedAt: 111, Responded: true}, late},
		{"never", requests.Wait{SentAt: 150, EndedAt: 190}, late},
		{"the client waits no longer", requests.Wait{SentAt: 150, EndedAt: 155}, ""},
		{"refused for what it is", requests.Wait{SentAt: 150, EndedAt: 151, Responded: true, Err: rpctypes.ErrGRPCLeaseNotFound}, ""},
		{"refused for want of time", requests.Wait{SentAt: 150, EndedAt: 151, Responded: true, Err: rpctypes.ErrGRPCTimeout}, late},
		{"refused for want of a leader", requests.Wait{SentAt: 150, EndedAt: 151, Responded: true, Err: rpctypes.ErrGRPCNoLeader}, late},
		{"refused by no member", requests.Wait{SentAt: 150, EndedAt: 151, Responded: true, Err: errors.New("connection refused")}, ""},
		{"asked before the fault-free period", requests.Wait{SentAt: 99, EndedAt: 190}, ""},
		{"it may come after the fault-free period", requests.Wait{SentAt: 191, EndedAt: 300}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.wait.Description = "a call"
			logtest.WantViolation(t, requests.CheckLatency([]requests.Wait{c.wait}, faultFree),
				c.want)
		})
	}
}
