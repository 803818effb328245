package sim

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// pickFlood has a client flood the members in some runs, when all trouble is over. Their bounds are far
// below production's, so that some hundred requests are a flood. All else is as in production: what
// is promised then is about time.
func (c *Setup) pickFlood() {
	s := prng.New(c.Seed, "floods")
	if c.Floods = s.Permille(100) && c.Lag.Rounds == 0; !c.Floods {
		return
	}
	c.usualPace()
	c.boundFlood()
}

// boundFlood gives the members the bounds that a flood's promises are made for.
func (c *Setup) boundFlood() {
	c.Node.MaxPendingRequests, c.Node.Limits.ProposedBytes = floodPending, floodProposed
	c.Node.MaxPendingBytes = floodPendingBytes
}

// planFlood is boundFlood for a plan. It refuses other bounds, with which a flood proves nothing.
func (c *Setup) planFlood() error {
	if !c.Floods {
		return nil
	}
	n := &c.Node
	if cmp.Or(n.MaxPendingRequests, floodPending) != floodPending ||
		cmp.Or(n.MaxPendingBytes, floodPendingBytes) != floodPendingBytes ||
		cmp.Or(n.Limits.ProposedBytes, floodProposed) != floodProposed {
		return errors.New("a flood brings its own bounds: remove the lines that set " +
			"Node.MaxPendingRequests, Node.MaxPendingBytes and Node.Limits.ProposedBytes")
	}
	c.boundFlood()
	return nil
}

// flood is a client that asks for as much as a member lets it, all the time. It is not in the history of
// requests. Meanwhile requests take time: a member that has applied some is busy for a while.
type flood struct {
	run   *Run
	to    *seat
	value []byte
	work  time.Duration // see floodWork
	over  bool
	// waiting are the requests without an answer, and refused those for which there was no room.
	waiting, refused int
	// requests is how many requests an entry has, by its index; looked up, never ranged.
	requests map[uint64]int
}

const (
	// floodWork is what a small request takes a member, and a large one for each 2 KiB: long enough for
	// the flood to take seconds.
	floodWork = 4 * time.Millisecond
	// floodProposed is Limits.ProposedBytes, and floodPending MaxPendingRequests, where there is a flood.
	floodProposed, floodPending = 16 << 10, 250
	// floodLarge is the size of large values. floodPendingBytes is MaxPendingBytes: as many of them
	// wait as make the same work as floodPending small ones.
	floodLarge, floodPendingBytes = 4 << 10, floodPending / 3 * floodLarge
	// floodWindow is how much of the work is under way at a time, by floodProposed.
	floodWindow = 8 * floodWork
	floodLasts  = 2 * time.Second
	// floodBeyond is how many requests more are made than a member has room for at all.
	floodBeyond = 20
)

// floodKey is where the keys begin that only a flood writes, and those who ask beside it.
var floodKey = []byte("flood/")

// isFlood says whether a request in the log is of a flood, or of those who ask beside it.
func isFlood(r *pb.InternalRaftRequest) bool {
	return bytes.HasPrefix(r.GetPut().GetKey(), floodKey) || r.Alarm != nil
}

// isOfFlood is isFlood for a request as the history has it.
func isOfFlood(m proto.Message) bool {
	put, ok := m.(*pb.PutRequest)
	return ok && bytes.HasPrefix(put.GetKey(), floodKey)
}

// floods holds the members to two promises, in a calm time and while a client floods one of them. Who asks
// about alarms has the answer as soon as what was under way is done. Another client's put waits for a turn
// of the flood beside that, and not for the flood. Neither is refused.
func (r *Run) floods() {
	within := 40*failoverHop + 8*r.setup.DiskMost + 4*floodWindow
	if r.failure != nil || !r.setup.Floods || r.setup.Users || r.setup.Mix.Alarms || within > floodLasts/5 {
		return
	}
	fair := r.setup.Fair
	defer func() {
		r.setup.Fair = fair
		r.world.Net().SetWeather(fair)
		r.world.SteadyDisks(false)
	}()
	r.world.SteadyDisks(true)
	r.setup.Fair = world.Weather{DelayLeast: failoverHop / 10, DelayMost: failoverHop, BulkBytesPerSecond: fair.BulkBytesPerSecond}
	r.world.Net().SetWeather(r.setup.Fair)
	if !r.settles() {
		return
	}
	chance := r.world.Stream("flood")
	f := &flood{run: r, to: r.asked(chance), work: floodWork, value: make([]byte, []int{10, floodLarge}[chance.Intn(2)])}
	if f.to.now == nil || f.to.learns {
		return
	}
	r.story.say("a client floods %s with puts of %d bytes", f.to.name, len(f.value))
	r.flood = f
	r.counts.Floods++
	f.pour()
	r.advance(r.world.Now()+floodLasts/4, nil) // until there is as much as may be
	leaders := r.counts.Leaders
	for n := 0; r.failure == nil && n < 20; n++ {
		// Where there is no such alarm, to end it changes nothing. But it goes through the log.
		for _, action := range []pb.AlarmRequest_AlarmAction{pb.AlarmRequest_GET, pb.AlarmRequest_DEACTIVATE} {
			ask := &pb.AlarmRequest{Action: action, Alarm: pb.AlarmType_NOSPACE}
			f.asksBeside("an operator's request about alarms", within, "operator", ask)
		}
		put := &pb.PutRequest{Key: append(bytes.Clone(floodKey), "beside"...)}
		f.asksBeside("another client's put", within+2*floodWindow, "another", put)
		r.advance(r.world.Now()+chance.Duration(0, floodLasts/10), nil)
	}
	if r.counts.Leaders != leaders {
		r.fail(&Failure{Promise: "a flood deposes no leader", Story: fmt.Sprintf("%s was flooded in a calm time, and then another member came to lead", f.to.name)})
	}
	f.over = true
	r.advance(r.world.Now()+serveWithin, func() bool { return f.waiting == 0 })
	r.flood = nil
	if f.refused == 0 {
		r.fail(&Failure{Promise: "a flood is refused", Story: "a client asked for more than the members let wait, and nothing was refused"})
	}
	r.recovers("after a flood")
}

// pour has the client ask for as much as it is let, now and again.
func (f *flood) pour() {
	if f.over || f.to.now == nil || f.run.failure != nil {
		return
	}
	f.to.host.Do(0, world.Request, func() {
		var puts [10]pb.PutRequest
		for i := range puts {
			puts[i].Key, puts[i].Value = append(bytes.Clone(floodKey), '0'+byte(i)), f.value
		}
		done := func(err error) {
			if f.waiting--; err != nil {
				f.refused++
			}
		}
		who := call.Caller{Address: "flood"}
		for n := range f.room() - f.waiting + floodBeyond {
			f.waiting++
			f.to.now.serveHere(who, &puts[n%len(puts)], done)
		}
	})
	f.run.world.After(20*time.Millisecond, world.Client, f.pour)
}

// room is how many of the flood's requests a member has room for, at most.
func (f *flood) room() int {
	n := &f.run.setup.Node
	if n.MaxPendingBytes == 0 {
		return n.MaxPendingRequests
	}
	return min(n.MaxPendingRequests, n.MaxPendingBytes/len(f.value))
}

// asksBeside makes a request at the member that is flooded, which has to be answered within a time.
func (f *flood) asksBeside(what string, within time.Duration, address string, request proto.Message) {
	r := f.run
	asked, answered := r.world.Now(), false
	f.to.host.Do(0, world.Request, func() {
		f.to.now.serveHere(call.Caller{Address: address}, request, func(err error) {
			if answered = true; err != nil {
				f.breaks(what, fmt.Sprintf("was refused: %v", err))
			}
		})
	})
	if !r.advance(asked+within, func() bool { return answered }) {
		f.breaks(what, fmt.Sprintf("had no answer %v later", within))
	}
}

func (f *flood) breaks(what, how string) {
	f.run.fail(&Failure{Promise: "a flood waits for itself", Story: fmt.Sprintf("while a client flooded %s in a calm time, %s %s", f.to.name, what, how)})
}

// works has a member be busy for as long as an entry takes that it applies.
func (f *flood) works(s *seat, e node.LogEntry) {
	if f == nil {
		return
	}
	requests, known := f.requests[e.Index]
	if !known {
		b, err := statemachine.Decode(e.Data, format.Newest)
		if err != nil {
			return
		}
		if requests = len(b.Requests); f.requests == nil {
			f.requests = make(map[uint64]int)
		}
		f.requests[e.Index] = requests
	}
	s.host.Spend(f.work * time.Duration(requests+len(e.Data)/(2<<10)))
}
