package actor

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/plan"
	"github.com/detcd/detcd/sim/world"
)

// newOperator makes the connection of somebody who may do everything.
func newOperator(r *Actors, name string, id int) *client.Connection {
	c := &client.Connection{Run: r.Clients, ID: id, Chance: r.World.Stream(name), At: r.Seats[0], Part: r.Part}
	r.ActAs(c, name, client.RootUser)
	return c
}

// planUpkeep are those who make such requests. Each is nil until the plan has one for it.
type planUpkeep struct {
	run        *Actors
	tidier     *tidier
	downgrader *downgrader
	archivist  *archivist
	// asking: a request about downgrades is under way. Of two at a time the downgrader could not
	// tell which comes first, so the second one is left out.
	asking bool
}

// make makes a request, as long as there is trouble.
func (p *planUpkeep) make(e *plan.Event) {
	r := p.run
	to, err := r.ToldSeat(e)
	if err != nil || r.Settling() {
		return
	}
	switch q := e.Request.(type) {
	case *pb.DefragmentRequest:
		if p.tidier == nil {
			p.tidier = newTidier(r)
		}
		p.tidier.At, p.tidier.Told = to, e
		p.tidier.tidy(func() {})
	case *pb.SnapshotRequest:
		if p.archivist == nil {
			p.archivist = newArchivist(r)
			p.archivist.follows = true
		}
		p.archivist.At, p.archivist.Told = to, e
		p.archivist.take()
	case *pb.DowngradeRequest:
		if p.downgrader == nil {
			p.downgrader = newDowngrader(r)
			r.World.At(r.Setup.Trouble, world.Client, p.endDowngrade)
		}
		if !p.asking {
			p.asking, p.downgrader.At, p.downgrader.Told = true, to, e
			p.downgrader.ask(q, func() { p.asking = false })
		}
	}
}

// endDowngrade has the downgrader go on by itself once trouble is over. Then it only cancels.
func (p *planUpkeep) endDowngrade() {
	if p.asking || !p.run.Settling() {
		p.run.World.After(200*time.Millisecond, world.Client, p.endDowngrade)
		return
	}
	p.downgrader.act()
}
