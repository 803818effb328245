package actor

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/plan"
	"github.com/detcd/detcd/sim/world"
)

// newRootConnection returns a connection that acts as root.
func newRootConnection(a *Actors, name string, id int) *client.Connection {
	c := &client.Connection{Run: a.Clients, ID: id, Rand: a.World.Stream(name), At: a.Replicas[0], Part: a.Part}
	a.ActAs(c, name, client.RootUser)
	return c
}

// planMaintenance sends a plan's maintenance requests. Each actor is created on first use.
type planMaintenance struct {
	actors       *Actors
	defragmenter *defragmenter
	downgrader   *downgrader
	backupClient *backupClient
	// downgradePending is set while a downgrade request is in flight. A second one is dropped, as
	// the downgrader could not know their order.
	downgradePending bool
}

// send sends a planned request, during the fault phase only.
func (p *planMaintenance) send(e *plan.Event) {
	r := p.actors
	to, err := r.PlannedReplica(e)
	if err != nil || r.Settling() {
		return
	}
	switch q := e.Request.(type) {
	case *pb.DefragmentRequest:
		if p.defragmenter == nil {
			p.defragmenter = newDefragmenter(r)
		}
		p.defragmenter.At = to
		p.defragmenter.Planned = e
		p.defragmenter.defragment(func() {})
	case *pb.SnapshotRequest:
		if p.backupClient == nil {
			p.backupClient = newBackupClient(r)
			p.backupClient.followsPlan = true
		}
		p.backupClient.At = to
		p.backupClient.Planned = e
		p.backupClient.takeBackup()
	case *pb.DowngradeRequest:
		if p.downgrader == nil {
			p.downgrader = newDowngrader(r)
			r.World.At(r.Setup.FaultPhase, world.Client, p.endDowngrade)
		}
		if !p.downgradePending {
			p.downgradePending = true
			p.downgrader.At = to
			p.downgrader.Planned = e
			p.downgrader.send(q, func() { p.downgradePending = false })
		}
	}
}

// endDowngrade starts the downgrader after the fault phase, when it only cancels.
func (p *planMaintenance) endDowngrade() {
	if p.downgradePending || !p.actors.Settling() {
		p.actors.World.After(200*time.Millisecond, world.Client, p.endDowngrade)
		return
	}
	p.downgrader.scheduleNext()
}
