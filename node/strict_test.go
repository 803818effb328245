package node

import (
	"errors"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine/logentry"
)

// A pending voter is connected, but cannot stand in for a removed voter: its activation needs a
// quorum of the others.
func TestStrictCheck_DoesNotCountAPendingVoter(t *testing.T) {
	c := newCluster(t, 3, nil)
	l := c.elect(1)
	added := c.addMember()
	c.lose = func(_, to port.MemberID, payload []byte) bool {
		return to == added.id && isAppend(payload)
	}
	l.changed(logentry.AddVoter, added.id)
	added.open()
	c.until("the new voter is connected", func() bool { return l.ConnectedFor(added.id) > 0 })
	c.testMember(3).cut = true

	if err := l.removeStrictly(2); !errors.Is(err, rpctypes.ErrGRPCUnhealthy) {
		t.Fatalf("removing a voter that the quorum needs: error %v", err)
	}
	if err := l.removeStrictly(3); err != nil {
		t.Errorf("removing the unreachable voter: error %v", err)
	}
}
