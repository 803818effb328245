package sim

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
)

// tidierID is its number as a client.
const tidierID = observerIDs + 600

// tidier is an operator who defragments one member after the other, as people do with etcd. Here that takes a new snapshot, and the log before it goes, while everybody goes on.
type tidier struct{ *connection }

// addTidier adds one to some of the runs.
func (r *Run) addTidier() {
	if prng.New(r.setup.Seed, "tidier").Permille(200) {
		r.newTidier().act()
	}
}

func (r *Run) newTidier() *tidier { return &tidier{r.newOperator("tidier", tidierID)} }

func (t *tidier) act() {
	t.run.world.After(t.chance.Duration(500*time.Millisecond, 8*time.Second), world.Client, func() {
		if t.run.ended() {
			return
		}
		t.move()
		t.tidy(t.act)
	})
}

// tidy defragments the member that it is at.
func (t *tidier) tidy(then func()) {
	t.connection.visit(3*time.Second, &pb.DefragmentRequest{}, func(p reply) {
		if p.got {
			t.run.counts.Tidied++
		}
		then()
	})
}
