package actor

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
)

// tidierID is its number as a client.
const tidierID = client.ObserverIDs + 600

// tidier is an operator who defragments one member after the other, as people do with etcd. Here that takes a new snapshot, and the log before it goes, while everybody goes on.
type tidier struct {
	*client.Connection
	actors *Actors
}

// addTidier adds one to some of the runs.
func addTidier(r *Actors) {
	if prng.New(r.Setup.Seed, "tidier").Permille(200) {
		newTidier(r).act()
	}
}

func newTidier(r *Actors) *tidier { return &tidier{newOperator(r, "tidier", tidierID), r} }

func (t *tidier) act() {
	t.Run.World.After(t.Chance.Duration(500*time.Millisecond, 8*time.Second), world.Client, func() {
		if t.Run.Ended() {
			return
		}
		t.Move()
		if t.actors.needless() {
			t.tidy(func() { t.tidy(t.act) })
		} else {
			t.tidy(t.act)
		}
	})
}

// tidy defragments the member that it is at.
func (t *tidier) tidy(then func()) {
	t.Connection.Invoke(3*time.Second, &pb.DefragmentRequest{}, func(p client.Reply) {
		if p.Got {
			t.Run.Counts.Tidied++
		}
		then()
	})
}
