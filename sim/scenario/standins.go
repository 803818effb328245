package scenario

import (
	"slices"

	"github.com/detcd/detcd/node/identity"
	"github.com/detcd/detcd/node/membership"
	"github.com/detcd/detcd/node/wire"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world"
)

// standIns are empty machines at the addresses of the initial members that a second history lacks.
// They only take part in its bootstrap. They are scripted, as the real members keep their hosts.
type standIns struct {
	// stopped ends their responses.
	stopped bool
	// pledge is the latest proposal that a real member has pledged.
	pledge identity.Genesis
}

// start makes them respond to the probes of c's members.
func (in *standIns) start(c *cluster.Cluster) {
	c.Story.Highlight("empty machines stand in for the other initial members")
	c.On.Sending.Add(func(m cluster.Message) bool {
		isReceiver := func(s *cluster.Replica) bool { return s.Peer.ID == m.To }
		switch {
		case in.stopped:
		case wire.Kind(m.Payload) == wire.KindProbeResp:
			resp, err := membership.DecodeProbeResp(m.Payload)
			if err == nil && resp.Lineage.Genesis.Epoch >= in.pledge.Epoch {
				in.pledge = resp.Lineage.Genesis
			}
		case wire.Kind(m.Payload) == wire.KindProbe && !slices.ContainsFunc(c.Replicas, isReceiver):
			in.respond(m)
			return true
		}
		return false
	})
}

func (in *standIns) respond(m cluster.Message) {
	probe, _ := membership.DecodeProbe(m.Payload) // a member has just encoded it
	resp := membership.ProbeResp{RunID: probe.RunID,
		Lineage: membership.Lineage{Disk: identity.DiskID(m.To), Genesis: in.pledge}}
	m.From.Replica.Host.Do(0, world.Request, func() { m.From.Member.Receive(m.To, resp.Encode()) })
}
