package sim

import (
	"fmt"
	"strconv"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/workload"
	"github.com/detcd/detcd/sim/world"
)

// RoughSetup is how calls are carried, and how rough their clients are. With the zero value a call
// runs as soon as the turn is over that has woken it, and its client takes all that it is sent.
type RoughSetup struct {
	// On: calls run late and in the middle of each other, and their answers leave in pieces.
	On bool
	// MorePlaces is how many places for long work there are beside the first.
	MorePlaces int
	// Stalls is how often, in a thousand, a client takes nothing for a moment.
	Stalls int
	// Quits is how many calls of a thousand lose their client at one of their steps.
	Quits int
	// Copying, unless 0, has one client in so many want its answers in one piece, as with JSON.
	Copying int
}

// pickRough makes half of all runs rough. In most of them ordinary lists are long work.
func (c *Setup) pickRough() {
	s := prng.New(c.Seed, "rough")
	if !s.Permille(500) {
		return
	}
	c.Rough = RoughSetup{On: true, MorePlaces: s.Weighted([]int{2, 1}), Stalls: []int{0, 20, 200}[s.Intn(3)],
		Quits: []int{0, 10, 60}[s.Intn(3)], Copying: []int{0, 2, 5}[s.Intn(3)]}
	if s.Permille(800) {
		c.Limits.LongWork = 1 << (3 * s.Intn(5))
	}
	c.Scaled = append(c.Scaled, fmt.Sprintf("rough clients, long work from %d bytes", c.Limits.LongWork))
}

// rowdyIDs are the numbers of rowdies as clients.
const rowdyIDs = observerIDs + 900

// rowdy is a client that comes with bursts of lists, and has gone before many of them are answered.
// They are not in the history: other clients' calls beside them are.
type rowdy struct{ connection }

// addRowdies adds two to rough runs.
func (r *Run) addRowdies() {
	if !r.setup.Rough.On {
		return
	}
	for i := range 2 {
		name := "rowdy " + strconv.Itoa(i)
		w := &rowdy{connection{run: r, id: rowdyIDs + i, chance: r.world.Stream(name), address: name, quits: 500}}
		r.actAs(&w.connection, name, rootUser, staffUser)
		w.rest()
	}
}

func (w *rowdy) rest() {
	w.run.world.After(w.chance.Duration(0, 20*time.Second), world.Client, func() {
		if !w.run.healed {
			w.burst()
			w.rest()
		}
	})
}

// burst sends lists that come to one member in the same moment.
func (w *rowdy) burst() {
	w.move()
	there, n := w.delay(), 2+w.chance.Intn(6)
	w.run.story.sayOf(ofClients, "client %d asks %s for %d lists at once", w.id, w.at.name, n)
	for range n {
		e := w.visitor(w.chance.Duration(0, 2*time.Second), w.list(), func(reply) {})
		e.there, e.hasty = there, true
		e.setOut()
	}
}

func (w *rowdy) list() proto.Message {
	all := &pb.RangeRequest{Key: []byte("a"), RangeEnd: []byte("c"), Serializable: w.chance.Permille(500)}
	switch w.chance.Weighted([]int{12, 4, 3, 1}) {
	case 1:
		return &pb.TxnRequest{Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{RequestRange: all}}}}
	case 2:
		return workload.Streamed{RangeRequest: all}
	case 3:
		return &pb.SnapshotRequest{}
	}
	return all
}
