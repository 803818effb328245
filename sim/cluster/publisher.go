package cluster

import (
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/membershippb"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine"
)

// publishAgain is how long a member waits before it tries again to publish.
const publishAgain = 500 * time.Millisecond

// publish has a member publish its name and its addresses, until it has an answer. Each life has an address of its own, as if the member had been moved.
func (p *Process) publish() {
	if !p.Seat.Cluster.Setup.Publishing || p.Seat.Process != p {
		return
	}
	life := p.Seat.Starts
	request := &pb.InternalRaftRequest{
		ClusterMemberAttrSet: &membershippb.ClusterMemberAttrSetRequest{
			Member_ID: uint64(
				p.Seat.Peer.ID,
			), MemberAttributes: &membershippb.Attributes{Name: p.Seat.Peer.Name, ClientUrls: p.Seat.ClientURLs(life)},
		},
	}
	statemachine.Itself.Sign(request)
	p.Member.Propose(node.Rank{}, request, func(_ node.Applied, err error) {
		if err != nil {
			p.Seat.Host.Do(publishAgain, world.Boot, p.publish)
			return
		}
		p.Published = life
	})
}

// ClientURLs are where clients find a member in one of its lives.
func (s *Seat) ClientURLs(life int) []string {
	return []string{fmt.Sprintf("http://%s.%d:2379", s.Name, life)}
}
