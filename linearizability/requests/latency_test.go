package requests_test

import (
	"errors"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/linearizability/logtest"
	"github.com/detcd/detcd/linearizability/requests"
)

func TestCallsAreAnsweredSoonInCalmTimes(t *testing.T) {
	const late = "an answer comes soon"
	calm := linearizability.Calm{From: 100, To: 200, Within: 10}
	for _, c := range []struct {
		name string
		wait requests.Wait
		want string
	}{
		{"in time", requests.Wait{Asked: 100, Ended: 110, Came: true}, ""},
		{"too late", requests.Wait{Asked: 100, Ended: 111, Came: true}, late},
		{"never", requests.Wait{Asked: 150, Ended: 190}, late},
		{"the client waits no longer", requests.Wait{Asked: 150, Ended: 155}, ""},
		{"refused for what it is", requests.Wait{Asked: 150, Ended: 151, Came: true, Refuse: rpctypes.ErrGRPCLeaseNotFound}, ""},
		{"refused for want of time", requests.Wait{Asked: 150, Ended: 151, Came: true, Refuse: rpctypes.ErrGRPCTimeout}, late},
		{"refused for want of a leader", requests.Wait{Asked: 150, Ended: 151, Came: true, Refuse: rpctypes.ErrGRPCNoLeader}, late},
		{"refused by no member", requests.Wait{Asked: 150, Ended: 151, Came: true, Refuse: errors.New("connection refused")}, ""},
		{"asked before it is calm", requests.Wait{Asked: 99, Ended: 190}, ""},
		{"it may come after the calm", requests.Wait{Asked: 191, Ended: 300}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.wait.What = "a call"
			logtest.Verdict(t, requests.CheckPrompt([]requests.Wait{c.wait}, calm), c.want)
		})
	}
}
