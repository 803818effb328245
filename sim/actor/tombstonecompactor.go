package actor

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/sim/client"
)

// tombstoneCompactor ("reapers" in plans) deletes a key, compacts to the deletion's revision, and
// starts watches there. They must still receive the deletion.
type tombstoneCompactor struct{ *client.Client }

// addTombstoneCompactor adds one to some runs with watchers.
func addTombstoneCompactor(a *Actors) {
	if s := a.World.Stream("reaper"); a.Setup.Watchers == 0 || !s.Permille(120) {
		return
	}
	(&tombstoneCompactor{a.Add()}).scheduleNext()
}

func (c *tombstoneCompactor) scheduleNext() {
	c.Run.Pause(c.Rand.Duration(time.Second, 20*time.Second), func() {
		if r := c.Run; r.Healed || r.Quiet || r.HistoryFull() {
			return
		}
		c.SwitchEndpoint()
		put := c.Workload.Put()
		deletion := &pb.DeleteRangeRequest{Key: put.GetKey()}
		c.try(put, func(proto.Message) {
			c.try(deletion, func(resp proto.Message) {
				revision := client.HeaderOf(resp).GetRevision()
				c.try(&pb.CompactionRequest{Revision: revision}, func(proto.Message) {
					c.watchFrom(revision)
					c.scheduleNext()
				})
			})
		})
	})
}

// try sends a request, and starts over on failure.
func (c *tombstoneCompactor) try(m proto.Message, done func(resp proto.Message)) {
	var op int
	c.Done = func(ok bool) {
		if !ok {
			c.scheduleNext()
			return
		}
		done(c.Run.History[op].Response)
	}
	op = c.Send(m)
}

// watchFrom makes all connected watchers watch all keys from a revision.
func (c *tombstoneCompactor) watchFrom(from int64) {
	for _, w := range c.Run.Watchers {
		if w.Stream != nil && w.Stream.Live() < client.MaxWatches {
			w.Create(&pb.WatchCreateRequest{Key: []byte{0}, RangeEnd: []byte{0}, StartRevision: from}, nil)
		}
	}
}
