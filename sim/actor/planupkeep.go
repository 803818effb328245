package actor

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/plan"
	"github.com/detcd/detcd/sim/world"
)

// newRootConnection makes the connection of somebody who may do everything.
func newRootConnection(r *Actors, name string, id int) *client.Connection {
	c := &client.Connection{Run: r.Clients, ID: id, Chance: r.World.Stream(name), At: r.Seats[0], Part: r.Part}
	r.ActAs(c, name, client.RootUser)
	return c
}

// planMaintenance are those who make such requests. Each is nil until the plan has one for it.
type planMaintenance struct {
	actors       *Actors
	defragmenter *defragmenter
	downgrader   *downgrader
	backupClient *backupClient
	// downgradePending: a request about downgrades is under way. Of two at a time the downgrader could not
	// tell which comes first, so the second one is left out.
	downgradePending bool
}

// send makes a request, as long as there is trouble.
func (p *planMaintenance) send(e *plan.Event) {
	r := p.actors
	to, err := r.ToldSeat(e)
	if err != nil || r.Settling() {
		return
	}
	switch q := e.Request.(type) {
	case *pb.DefragmentRequest:
		if p.defragmenter == nil {
			p.defragmenter = newDefragmenter(r)
		}
		p.defragmenter.At, p.defragmenter.Told = to, e
		p.defragmenter.defragment(func() {})
	case *pb.SnapshotRequest:
		if p.backupClient == nil {
			p.backupClient = newBackupClient(r)
			p.backupClient.followsPlan = true
		}
		p.backupClient.At, p.backupClient.Told = to, e
		p.backupClient.takeBackup()
	case *pb.DowngradeRequest:
		if p.downgrader == nil {
			p.downgrader = newDowngrader(r)
			r.World.At(r.Setup.Trouble, world.Client, p.endDowngrade)
		}
		if !p.downgradePending {
			p.downgradePending, p.downgrader.At, p.downgrader.Told = true, to, e
			p.downgrader.send(q, func() { p.downgradePending = false })
		}
	}
}

// endDowngrade has the downgrader go on by itself once trouble is over. Then it only cancels.
func (p *planMaintenance) endDowngrade() {
	if p.downgradePending || !p.actors.Settling() {
		p.actors.World.After(200*time.Millisecond, world.Client, p.endDowngrade)
		return
	}
	p.downgrader.scheduleNext()
}
