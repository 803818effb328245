package sim

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/sim/world"
)

// A plan tells an operator's downgrades, defragmentations and backups, too:
//
//	4s client who=operator at=m1 DefragmentRequest

// operatorName is what a plan calls who asks for these.
const operatorName = "operator"

func isUpkeep(m proto.Message) bool {
	switch m.(type) {
	case *pb.DowngradeRequest, *pb.DefragmentRequest, *pb.SnapshotRequest:
		return true
	}
	return false
}

// newOperator makes the connection of somebody who may do everything.
func (r *Run) newOperator(name string, id int) *connection {
	c := &connection{run: r, id: id, chance: r.world.Stream(name), at: r.seats[0], part: r.adding}
	r.actAs(c, name, rootUser)
	return c
}

// planUpkeep are those who make such requests. Each is nil until the plan has one for it.
type planUpkeep struct {
	run        *Run
	tidier     *tidier
	downgrader *downgrader
	archivist  *archivist
	// asking: a request about downgrades is under way. Of two at a time the downgrader could not
	// tell which comes first, so the second one is left out.
	asking bool
}

// make makes a request, as long as there is trouble.
func (p *planUpkeep) make(e *PlanEvent) {
	r := p.run
	to, err := r.toldSeat(e)
	if err != nil || r.settling() {
		return
	}
	switch q := e.Request.(type) {
	case *pb.DefragmentRequest:
		if p.tidier == nil {
			p.tidier = r.newTidier()
		}
		p.tidier.at, p.tidier.told = to, e
		p.tidier.tidy(func() {})
	case *pb.SnapshotRequest:
		if p.archivist == nil {
			p.archivist = r.newArchivist()
			p.archivist.follows = true
		}
		p.archivist.at, p.archivist.told = to, e
		p.archivist.take()
	case *pb.DowngradeRequest:
		if p.downgrader == nil {
			p.downgrader = r.newDowngrader()
			r.at(r.setup.Trouble, world.Client, p.endDowngrade)
		}
		if !p.asking {
			p.asking, p.downgrader.at, p.downgrader.told = true, to, e
			p.downgrader.ask(q, func() { p.asking = false })
		}
	}
}

// endDowngrade has the downgrader go on by itself once trouble is over. Then it only cancels.
func (p *planUpkeep) endDowngrade() {
	if p.asking || !p.run.settling() {
		p.run.world.After(pauseLeast, world.Client, p.endDowngrade)
		return
	}
	p.downgrader.act()
}
