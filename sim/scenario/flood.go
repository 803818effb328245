package scenario

import (
	"bytes"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/setup"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// Flooder is a client that keeps the request queue of the member To full. It is not in the
// operation history. During a flood, applying a request keeps a member busy for simulated time.
type Flooder struct {
	run            *Run
	To             *cluster.Replica
	value          []byte
	workPerRequest time.Duration // see floodWork
	// stopped ends new requests. workDisabled ends the simulated cost of applying them.
	stopped, workDisabled bool
	// pending counts the requests in flight, and refused those that have failed.
	pending, refused int
	// requestsPerEntry is keyed by index, and never iterated.
	requestsPerEntry map[uint64]int
}

// Flood checks fairness while a client floods one member of a healthy cluster. An alarm request
// waits only for the work in flight. Another client's put also waits for one round of the flood,
// but not for its backlog. Neither is refused.
func Flood(r *Run) {
	timeout := 40*fastHopDelay + 8*r.Setup.MaxDiskLatency + 4*floodWindow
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
	f := StartFlood(r, to, floodWork, size)
	r.sleep(floodDuration / 4) // until the queue is full
	leaders := r.Counts.Leaders
	for n := 0; r.Failure == nil && n < 20; n++ {
		// Clearing an inactive alarm changes nothing, but goes through the log.
		for _, action := range []pb.AlarmRequest_AlarmAction{pb.AlarmRequest_GET, pb.AlarmRequest_DEACTIVATE} {
			request := &pb.AlarmRequest{Action: action, Alarm: pb.AlarmType_NOSPACE}
			f.checkServed("an operator's alarm request", timeout, "operator", request)
		}
		put := &pb.PutRequest{Key: append(bytes.Clone(client.FloodKey), "beside"...)}
		f.checkServed("another client's put", timeout+2*floodWindow, "another", put)
		r.sleep(rng.Duration(0, floodDuration/10))
	}
	if r.Counts.Leaders != leaders {
		r.Failf("a flood deposes no leader", "%s was flooded in a healthy cluster, and the leader changed", f.To.Name)
	}
	f.stopped = true
	r.Advance(r.World.Now()+client.ServeWithin, func() bool { return f.pending == 0 })
	f.End()
	if f.refused == 0 {
		r.Fail(&cluster.Failure{Invariant: "a flood is refused", Message: "a client exceeded the limit of pending requests, and none was refused"})
	}
	Recover(r, "after a flood")
}

// refill periodically sends more requests than the member can queue.
func (f *Flooder) refill() {
	if f.stopped || f.To.Process == nil || f.run.Failure != nil {
		return
	}
	f.To.Host.Do(0, world.Request, func() {
		var puts [10]pb.PutRequest
		for i := range puts {
			puts[i].Key = append(bytes.Clone(client.FloodKey), '0'+byte(i))
			puts[i].Value = f.value
		}
		done := func(err error) {
			f.pending--
			if err != nil {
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

// capacity returns how many of the flood's requests a member can queue at most.
func (f *Flooder) capacity() int {
	n := &f.run.Setup.Node
	if n.MaxPendingBytes == 0 {
		return n.MaxPendingRequests
	}
	return min(n.MaxPendingRequests, n.MaxPendingBytes/len(f.value))
}

// checkServed sends a request to the flooded member, which must serve it within the timeout.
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
		f.fail(description, fmt.Sprintf("had no response %v later", timeout))
	}
}

func (f *Flooder) fail(description, outcome string) {
	f.run.Failf("a flood waits for itself", "while a client flooded %s in a healthy cluster, %s %s", f.To.Name, description, outcome)
}

// chargeWork keeps a member busy for the simulated cost of applying an entry.
func (f *Flooder) chargeWork(p *cluster.Process, e core.LogEntry) {
	if f.workDisabled {
		return
	}
	requests, known := f.requestsPerEntry[e.Index]
	if !known {
		b, err := logentry.Decode(e.Data, format.Newest)
		if err != nil {
			return
		}
		if requests = len(b.Requests); f.requestsPerEntry == nil {
			f.requestsPerEntry = make(map[uint64]int)
		}
		f.requestsPerEntry[e.Index] = requests
	}
	p.Replica.Host.Spend(f.workPerRequest * time.Duration(requests+len(e.Data)/(2<<10)))
}

const (
	// floodWork is the cost of a small request, and of each 2 KiB of a large one. It makes the
	// flood take seconds.
	floodWork = 4 * time.Millisecond
	// floodWindow is the work in flight, under the flood's limits.
	floodWindow   = 8 * floodWork
	floodDuration = 2 * time.Second
	// floodExcess is the number of requests beyond a member's capacity.
	floodExcess = 20
)

// StartFlood starts a flood of puts with values of the given size. Each keeps a member busy for
// work.
func StartFlood(r *Run, to *cluster.Replica, work time.Duration, size int) *Flooder {
	f := &Flooder{run: r, To: to, workPerRequest: work, value: make([]byte, size)}
	r.On.Committed.Add(f.chargeWork)
	f.refill()
	return f
}

// End stops the flood.
func (f *Flooder) End() {
	f.stopped = true
	f.workDisabled = true
}
