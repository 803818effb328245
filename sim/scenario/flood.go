package scenario

import (
	"bytes"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/setup"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// Flooder is a client that asks for as much as a member lets it, all the time. It is not in the history of
// requests. Meanwhile requests take time: a member that has applied some is busy for a while.
type Flooder struct {
	run            *Run
	To             *cluster.Seat
	value          []byte
	workPerRequest time.Duration // see floodWork
	// stopped: it asks for no more. ended: requests take no time any more.
	stopped, workDisabled bool
	// pending are the requests without an answer, and refused those for which there was no room.
	pending, refused int
	// requestsPerEntry is how many requests an entry has, by its index; looked up, never ranged.
	requestsPerEntry map[uint64]int
}

// Flood holds the members to two promises, in a calm time and while a client floods one of them. Who asks
// about alarms has the answer as soon as what was under way is done. Another client's put waits for a turn
// of the flood beside that, and not for the flood. Neither is refused.
func Flood(r *Run) {
	timeout := 40*fastHopDelay + 8*r.Setup.DiskMost + 4*floodWindow
	if !r.begin(r.Setup.Floods && !r.Setup.Users && !r.Setup.Mix.Alarms && timeout <= floodDuration/5) {
		return
	}
	defer useFastNetwork(r)()
	if !awaitStableLeader(r) {
		return
	}
	rng := r.World.Stream("flood")
	to, size := r.Clients.PickMember(rng), []int{10, setup.FloodLarge}[rng.Intn(2)]
	r.Story.Highlight("a client floods %s with puts of %d bytes", to.Name, size)
	r.Counts.Floods++
	f := Pour(r, to, floodWork, size)
	r.sleep(floodDuration / 4) // until there is as much as may be
	leaders := r.Counts.Leaders
	for n := 0; r.Failure == nil && n < 20; n++ {
		// Where there is no such alarm, to end it changes nothing. But it goes through the log.
		for _, action := range []pb.AlarmRequest_AlarmAction{pb.AlarmRequest_GET, pb.AlarmRequest_DEACTIVATE} {
			request := &pb.AlarmRequest{Action: action, Alarm: pb.AlarmType_NOSPACE}
			f.checkServed("an operator's request about alarms", timeout, "operator", request)
		}
		put := &pb.PutRequest{Key: append(bytes.Clone(client.FloodKey), "beside"...)}
		f.checkServed("another client's put", timeout+2*floodWindow, "another", put)
		r.sleep(rng.Duration(0, floodDuration/10))
	}
	if r.Counts.Leaders != leaders {
		r.Failf("a flood deposes no leader", "%s was flooded in a calm time, and then another member came to lead", f.To.Name)
	}
	f.stopped = true
	r.Advance(r.World.Now()+client.ServeWithin, func() bool { return f.pending == 0 })
	f.End()
	if f.refused == 0 {
		r.Fail(&cluster.Failure{Promise: "a flood is refused", Story: "a client asked for more than the members let wait, and nothing was refused"})
	}
	Recover(r, "after a flood")
}

// refill has the client ask for as much as it is let, now and again.
func (f *Flooder) refill() {
	if f.stopped || f.To.Process == nil || f.run.Failure != nil {
		return
	}
	f.To.Host.Do(0, world.Request, func() {
		var puts [10]pb.PutRequest
		for i := range puts {
			puts[i].Key, puts[i].Value = append(bytes.Clone(client.FloodKey), '0'+byte(i)), f.value
		}
		done := func(err error) {
			if f.pending--; err != nil {
				f.refused++
			}
		}
		caller := call.Caller{Address: "flood"}
		for n := range f.capacity() - f.pending + floodExcess {
			f.pending++
			f.run.Clients.ServeHere(f.To.Process, caller, &puts[n%len(puts)], done)
		}
	})
	f.run.World.After(20*time.Millisecond, world.Client, f.refill)
}

// capacity is how many of the flood's requests a member has room for, at most.
func (f *Flooder) capacity() int {
	n := &f.run.Setup.Node
	if n.MaxPendingBytes == 0 {
		return n.MaxPendingRequests
	}
	return min(n.MaxPendingRequests, n.MaxPendingBytes/len(f.value))
}

// checkServed makes a request at the member that is flooded, which has to be answered within a time.
func (f *Flooder) checkServed(description string, timeout time.Duration, address string, request proto.Message) {
	r := f.run
	sentAt, answered := r.World.Now(), false
	f.To.Host.Do(0, world.Request, func() {
		f.run.Clients.ServeHere(f.To.Process, call.Caller{Address: address}, request, func(err error) {
			if answered = true; err != nil {
				f.fail(description, fmt.Sprintf("was refused: %v", err))
			}
		})
	})
	if !r.Advance(sentAt+timeout, func() bool { return answered }) {
		f.fail(description, fmt.Sprintf("had no answer %v later", timeout))
	}
}

func (f *Flooder) fail(description, outcome string) {
	f.run.Failf("a flood waits for itself", "while a client flooded %s in a calm time, %s %s", f.To.Name, description, outcome)
}

// chargeWork has a member be busy for as long as an entry takes that it applies.
func (f *Flooder) chargeWork(p *cluster.Process, e node.LogEntry) {
	if f.workDisabled {
		return
	}
	requests, known := f.requestsPerEntry[e.Index]
	if !known {
		b, err := statemachine.Decode(e.Data, format.Newest)
		if err != nil {
			return
		}
		if requests = len(b.Requests); f.requestsPerEntry == nil {
			f.requestsPerEntry = make(map[uint64]int)
		}
		f.requestsPerEntry[e.Index] = requests
	}
	p.Seat.Host.Spend(f.workPerRequest * time.Duration(requests+len(e.Data)/(2<<10)))
}

const (
	// floodWork is what a small request takes a member, and a large one for each 2 KiB: long enough for
	// the flood to take seconds.
	floodWork = 4 * time.Millisecond
	// floodWindow is how much of the work is under way at a time, by the flood's bounds.
	floodWindow   = 8 * floodWork
	floodDuration = 2 * time.Second
	// floodExcess is how many requests more are made than a member has room for at all.
	floodExcess = 20
)

// Pour begins a flood of values of a size. Each of them takes members as long as work.
func Pour(r *Run, to *cluster.Seat, work time.Duration, size int) *Flooder {
	f := &Flooder{run: r, To: to, workPerRequest: work, value: make([]byte, size)}
	r.On.Committed.Add(f.chargeWork)
	f.refill()
	return f
}

// End ends the flood.
func (f *Flooder) End() { f.stopped, f.workDisabled = true, true }
