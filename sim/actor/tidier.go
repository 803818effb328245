package actor

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
)

// defragmenterID is its number as a client.
const defragmenterID = client.ObserverIDs + 600

// defragmenter is an operator who defragments one member after the other, as people do with etcd. Here that takes a new snapshot, and the log before it goes, while everybody goes on.
type defragmenter struct {
	*client.Connection
	actors *Actors
}

// addDefragmenter adds one to some of the runs.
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

// defragment defragments the member that it is at.
func (t *defragmenter) defragment(done func()) {
	t.Connection.Invoke(3*time.Second, &pb.DefragmentRequest{}, func(p client.Reply) {
		if p.Got {
			t.Run.Counts.Tidied++
		}
		done()
	})
}
