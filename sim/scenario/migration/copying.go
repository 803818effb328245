package migration

import (
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
)

const invariantClosed = "a shadow that is still copying serves only status calls"

// checkClosedWhileCopying sends an anonymous membership change to a member that is still copying,
// and so has no users to check it against. It names no existing member: only the kind of refusal
// matters.
func (p *pair) checkClosedWhileCopying(m *cluster.Process) {
	if m.Member.Status().Follow.Phase != logentry.Copying {
		return
	}
	call.Do(p.admitter, m.Member, call.Caller{}, &call.MemberRemove, &pb.MemberRemoveRequest{},
		func(_ *pb.MemberRemoveResponse, _ *call.Outcome, err error) {
			if !errors.Is(err, statemachine.ErrCopying) {
				p.failf(invariantClosed, "%s responds to MemberRemove with: %v", m.Replica, err)
			}
		})
}
