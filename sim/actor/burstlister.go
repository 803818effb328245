package actor

import (
	"strconv"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/story"
	"github.com/detcd/detcd/sim/workload"
	"github.com/detcd/detcd/sim/world"
)

// burstListerIDs is the first client id of the burst listers.
const burstListerIDs = client.ObserverIDs + 900

// burstLister ("rowdies" in plans) sends bursts of list requests, and cancels many of them. They
// are not in the operation history, but other clients' concurrent calls are.
type burstLister struct{ client.Connection }

// addBurstListers adds two to runs with Setup.Rough. Runs with scarce memory get one that reads its
// responses late, so that other calls wait for its memory.
func addBurstListers(r *Actors) {
	if r.Setup.Limits.LargeAnswer > 0 {
		const name = "hoarder"
		w := &burstLister{client.Connection{Run: r.Clients, ID: burstListerIDs + 2, Address: name,
			Chance: r.World.Stream(name), StallsFor: 5 * time.Second}}
		r.ActAs(&w.Connection, name, client.RootUser, client.StaffUser)
		w.scheduleNext()
	}
	if !r.Setup.Rough.On {
		return
	}
	for i := range 2 {
		name := "rowdy " + strconv.Itoa(i)
		w := &burstLister{client.Connection{Run: r.Clients, ID: burstListerIDs + i, Chance: r.World.Stream(name), Address: name, Quits: 500}}
		r.ActAs(&w.Connection, name, client.RootUser, client.StaffUser)
		w.scheduleNext()
	}
}

func (w *burstLister) scheduleNext() {
	w.Run.World.After(w.Chance.Duration(0, 20*time.Second), world.Client, func() {
		if !w.Run.Healed {
			w.burst()
			w.scheduleNext()
		}
	})
}

// burst sends list requests that reach one member at the same time.
func (w *burstLister) burst() {
	w.Move()
	delay, n := w.Delay(), 2+w.Chance.Intn(6)
	if w.StallsFor > 0 {
		n *= 3
	}
	w.Run.Story.SayOf(story.OfClients, "client %d sends %s %d list requests at once", w.ID, w.At.Name, n)
	for range n {
		// A timeout below 1 ms is sent as 0, and the connection then responds instead of the
		// member.
		timeout := max(w.Chance.Duration(0, 2*time.Second+2*w.StallsFor), time.Millisecond)
		e := w.Prepare(timeout, w.drawList(), func(client.Reply) {})
		e.There = delay
		e.Hasty = true
		e.SetOut()
	}
}

func (w *burstLister) drawList() proto.Message {
	all := &pb.RangeRequest{Key: []byte("a"), RangeEnd: []byte("c"), Serializable: w.Chance.Permille(500)}
	switch w.Chance.Weighted([]int{12, 4, 3, 1}) {
	case 1:
		return &pb.TxnRequest{Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{RequestRange: all}}}}
	case 2:
		return workload.Streamed{RangeRequest: all}
	case 3:
		return &pb.SnapshotRequest{}
	}
	return all
}
