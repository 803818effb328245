package actor

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/world/prng"
)

const defragmenterID = client.ObserverIDs + 600

// defragmenter ("tidier" in plans) defragments one member after another, as etcd's operators do. In
// detcd that takes a snapshot and drops the earlier WAL, without blocking clients.
type defragmenter struct {
	*client.Connection
	actors *Actors
}

// addDefragmenter adds one to some runs.
func addDefragmenter(a *Actors) {
	if prng.New(a.Setup.Seed, "tidier").Permille(200) {
		newDefragmenter(a).scheduleNext()
	}
}

func newDefragmenter(a *Actors) *defragmenter {
	return &defragmenter{newRootConnection(a, "tidier", defragmenterID), a}
}

func (d *defragmenter) scheduleNext() {
	d.Run.Pause(d.Rand.Duration(500*time.Millisecond, 8*time.Second), func() {
		if d.Run.Ended() {
			return
		}
		d.SwitchEndpoint()
		if d.actors.shouldRepeat() {
			d.defragment(func() { d.defragment(d.scheduleNext) })
		} else {
			d.defragment(d.scheduleNext)
		}
	})
}

func (d *defragmenter) defragment(done func()) {
	d.Connection.Invoke(3*time.Second, &pb.DefragmentRequest{}, func(reply client.Reply) {
		if reply.Got {
			d.Run.Counts.Defragmented++
		}
		done()
	})
}
