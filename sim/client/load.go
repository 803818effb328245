package client

import (
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/sim/world/prng"
)

// loadGroups is how many groups the load's keys form.
const loadGroups = 64

// load sends bursts of requests whether or not earlier ones are answered.
// They are part of the history, and checked like all others.
type load struct {
	run *Clients
	rng *prng.Source
	// conn holds the endpoint and the user that all its clients share.
	conn Connection
	idle []*Client
	// created counts the keys that each group has so far.
	created [loadGroups]int
	// failures counts the failed requests since the last successful one.
	failures int
	// part is the part that began the load. The load outlasts the random faults only within it.
	part string
}

// AddLoad starts Setup.Load, if the run has one.
func (cl *Clients) AddLoad() {
	s := cl.Setup.Load
	if s.PeakRate <= 0 || s.Burst <= 0 || s.Keys <= 0 {
		return
	}
	l := &load{run: cl, rng: cl.World.Stream("load"), part: cl.Part}
	l.conn = Connection{Run: cl, Rand: l.rng}
	l.conn.SwitchEndpoint()
	cl.ActAs(&l.conn, "load", RootUser)
	for range 2*s.Burst + 64 {
		c := cl.addAnonymous()
		c.Who = l.conn.Who
		c.isLoad = true
		l.idle = append(l.idle, c)
	}
	l.burst()
}

func (l *load) burst() {
	r, s := l.run, l.run.Setup.Load
	if r.Healed && r.Part != l.part {
		return
	}
	size, pause := s.Burst, time.Duration(s.Burst)*time.Second/time.Duration(s.PeakRate)
	if l.failures > 0 { // back off, so that an outage does not fill the history
		size, pause = 1, 100*time.Millisecond
	}
	due := r.World.Now() + r.Setup.FaultPhase/3 // stay ahead of Rate: the run may end in an outage
	if int64(r.Counts.FaultWrites) > int64(s.Rate)*due.Milliseconds()/1000 {
		size, pause = 0, max(pause, 20*time.Millisecond)
	}
	if l.failures > 0 || len(l.idle) < size || l.rng.Permille(200) {
		l.conn.SwitchEndpoint()
	}
	for ; size > 0 && len(l.idle) > 0 && r.Now() >= r.QuietUntil; size-- {
		l.send(l.idle[0])
		l.idle = l.idle[1:]
	}
	r.World.After(l.rng.Duration(0, 2*pause), world.Client, l.burst)
}

func (l *load) send(c *Client) {
	group := l.rng.Intn(min(loadGroups, l.run.Setup.Load.Keys))
	request, creates := l.nextRequest(group)
	c.At = l.conn.At
	c.Done = func(ok bool) {
		l.idle = append(l.idle, c)
		l.failures++
		if ok {
			l.failures = 0
			l.created[group] = max(l.created[group], creates)
		}
	}
	c.Send(request)
}

// nextRequest draws a request. Transactions first fill a group's keys; creates is the resulting
// count.
func (l *load) nextRequest(group int) (request proto.Message, creates int) {
	s := &l.run.Setup
	keys := (s.Load.Keys + loadGroups - 1) / loadGroups
	put := func(n int) *pb.PutRequest {
		value := fmt.Appendf(nil, "%d.%d ", len(l.run.History), n)
		padding := l.rng.Intn(s.Load.ValueBytes+1) >> l.rng.Intn(8)
		// The keys sort before those of Setup.Mix, whose open-ended deletes must not reach them.
		return &pb.PutRequest{Key: fmt.Appendf(nil, "L%d/%d", group, n),
			Value: append(value, make([]byte, padding)...)}
	}
	if creates = l.created[group]; creates < keys {
		txn := &pb.TxnRequest{}
		for ; creates < keys && len(txn.Success) < min(s.Limits.MaxTxnOps, 20); creates++ {
			op := &pb.RequestOp_RequestPut{RequestPut: put(creates)}
			txn.Success = append(txn.Success, &pb.RequestOp{Request: op})
		}
		return txn, creates
	}
	update := put(l.rng.Intn(keys))
	if l.rng.Permille(100) {
		return &pb.RangeRequest{Key: update.Key}, 0
	}
	return update, 0
}

func isKeyWrite(m proto.Message) bool {
	return Is[*pb.PutRequest](m) || Is[*pb.DeleteRangeRequest](m) ||
		Is[*pb.TxnRequest](m) && !isReadOnly(m)
}
