package actor

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
)

const defragmenterID = client.ObserverIDs + 600

// defragmenter ("tidier" in plans) defragments one member after another, as etcd's operators do. In
// detcd that takes a snapshot and drops the earlier WAL, without blocking clients.
type defragmenter struct {
	*client.Connection
	actors *Actors
}

// addDefragmenter adds one to some runs.
func addDefragmenter(r *Actors) {
	if prng.New(r.Setup.Seed, "tidier").Permille(200) {
		newDefragmenter(r).scheduleNext()
	}
}

func newDefragmenter(r *Actors) *defragmenter {
	return &defragmenter{newRootConnection(r, "tidier", defragmenterID), r}
}

func (t *defragmenter) scheduleNext() {
	t.Run.World.After(t.Chance.Duration(500*time.Millisecond, 8*time.Second), world.Client, func() {
		if t.Run.Ended() {
			return
		}
		t.Move()
		if t.actors.shouldRepeat() {
			t.defragment(func() { t.defragment(t.scheduleNext) })
		} else {
			t.defragment(t.scheduleNext)
		}
	})
}

func (t *defragmenter) defragment(done func()) {
	t.Connection.Invoke(3*time.Second, &pb.DefragmentRequest{}, func(p client.Reply) {
		if p.Got {
			t.Run.Counts.Tidied++
		}
		done()
	})
}
