package actor

import (
	"cmp"
	"strconv"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/plan"
)

// sendPlanned sends a planned request, during the fault phase only.
func (mo *membershipOperator) sendPlanned(e *plan.Event) {
	r := mo.Run
	to, err := r.PlannedReplica(e)
	if err != nil || r.Healed {
		return
	}
	request, member := proto.Clone(e.Request), plannedMember(r.Cluster, e)
	if id := client.MemberIn(request); id != nil {
		*id = uint64(member.Peer.ID)
	}
	mo.At = to
	mo.Planned = e
	if _, moves := request.(*pb.MoveLeaderRequest); moves {
		mo.requestTransfer(&mo.Connection, member, func() {})
	} else {
		mo.send(request)
	}
}

// plannedMember returns the member that an event refers to. An edited plan may add fewer members
// than it counts; the last one is then used.
func plannedMember(c *cluster.Cluster, e *plan.Event) *cluster.Replica {
	if n, err := strconv.ParseUint(e.Value(client.AddedChoice), 10, 16); err == nil {
		return c.Replicas[min(c.Setup.Members+int(n), len(c.Replicas)-1)]
	}
	s, err := c.ReplicaOf(cmp.Or(e.Value(client.MemberChoice), "m0"))
	if err != nil {
		c.Failf(plan.Invariant, "%v: %s: %v", e, client.MemberChoice, err)
		return c.Replicas[0]
	}
	return s
}
