package actor

import (
	"strconv"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/report/story"
	"github.com/detcd/detcd/sim/workload"
)

// burstListerIDs is the first client id of the burst listers.
const burstListerIDs = client.ObserverIDs + 900

// burstLister ("rowdies" in plans) sends bursts of list requests, and cancels many of them. They
// are not in the operation history, but other clients' concurrent calls are.
type burstLister struct{ client.Connection }

// addBurstListers adds two to runs with Setup.Rough. Runs with scarce memory get one that reads its
// responses late, so that other calls wait for its memory.
func addBurstListers(a *Actors) {
	if a.Setup.Limits.LargeResponseBytes > 0 {
		const name = "hoarder"
		lister := &burstLister{client.Connection{Run: a.Clients, ID: burstListerIDs + 2, Address: name,
			Rand: a.World.Stream(name), StallsFor: 5 * time.Second}}
		a.ActAs(&lister.Connection, name, client.RootUser, client.StaffUser)
		lister.scheduleNext()
	}
	if !a.Setup.Rough.On {
		return
	}
	for i := range 2 {
		name := "rowdy " + strconv.Itoa(i)
		lister := &burstLister{client.Connection{Run: a.Clients, ID: burstListerIDs + i, Rand: a.World.Stream(name), Address: name, Quits: 500}}
		a.ActAs(&lister.Connection, name, client.RootUser, client.StaffUser)
		lister.scheduleNext()
	}
}

func (l *burstLister) scheduleNext() {
	l.Run.Pause(l.Rand.Duration(0, 20*time.Second), func() {
		if !l.Run.Healed {
			l.burst()
			l.scheduleNext()
		}
	})
}

// burst sends list requests that reach one member at the same time.
func (l *burstLister) burst() {
	l.SwitchEndpoint()
	delay, n := l.Delay(), 2+l.Rand.Intn(6)
	if l.StallsFor > 0 {
		n *= 3
	}
	l.Run.Story.SayOf(story.OfClients, "client %d sends %s %d list requests at once", l.ID, l.At.Name, n)
	for range n {
		// A timeout below 1 ms is sent as 0, and the connection then responds instead of the
		// member.
		timeout := max(l.Rand.Duration(0, 2*time.Second+2*l.StallsFor), time.Millisecond)
		call := l.Prepare(timeout, l.drawList(), func(client.Reply) {})
		call.There = delay
		call.ShortTimeout = true
		call.Dispatch()
	}
}

func (l *burstLister) drawList() proto.Message {
	all := &pb.RangeRequest{Key: []byte("a"), RangeEnd: []byte("c"), Serializable: l.Rand.Permille(500)}
	switch l.Rand.Weighted([]int{12, 4, 3, 1}) {
	case 1:
		return &pb.TxnRequest{Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{RequestRange: all}}}}
	case 2:
		return workload.Streamed{RangeRequest: all}
	case 3:
		return &pb.SnapshotRequest{}
	}
	return all
}
