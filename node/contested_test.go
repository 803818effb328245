package node

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	noderequest "github.com/detcd/detcd/node/request"
	"github.com/detcd/detcd/statemachine"
)

// rangeIf is putIf for all keys of a range, and any value.
func rangeIf(from, to string, result pb.Compare_CompareResult, value string) *pb.InternalRaftRequest {
	r := putIf(result)
	r.Txn.Compare[0].Key, r.Txn.Compare[0].RangeEnd = []byte(from), []byte(to)
	r.Txn.Compare[0].TargetUnion = &pb.Compare_Value{Value: []byte(value)}
	return r
}

// putMany puts so many thousands of keys.
func (s *testMember) putMany(thousands int, request func(i int) *pb.InternalRaftRequest) {
	for k := range thousands {
		var last outcome[core.Applied]
		s.turn(func() {
			for j := range 1000 {
				s.member.Propose(core.Priority{}, request(k*1000+j), last.is(s.c))
			}
		})
		s.c.until("they are written", func() bool { return last.times == 1000 })
	}
}

// A member that catches up has a range be contested for long, and the copies of that fill all room.
// A hot key elsewhere gets its copies all the same.
func TestContested_AnOldContestStarvesNobody(t *testing.T) {
	c := newCluster(t, 3, nil)
	l, f := c.elect(1).raised(), c.testMember(2)
	for _, s := range c.members {
		s.deaf = true
	}
	l.apply(putValue("cold", longValue))
	c.run(time.Second)
	f.cut = true
	l.putMany(20, func(int) *pb.InternalRaftRequest { return put("other", 0) })
	l.apply(putValue("r/0", longValue))
	f.cut = false
	f.apply(rangeIf("r/", "r0", pb.Compare_GREATER, ""))
	for i := range 13 {
		l.apply(putValue(fmt.Sprint("r/", i), incompressible(i, 1<<20)))
	}
	o := &outcome[core.Applied]{}
	var write func(i int)
	write = func(i int) {
		l.member.Propose(core.Priority{}, putValue("cold", incompressible(i, 600)), func(core.Applied, error) {
			if !o.come() {
				write(i + 1)
			}
		})
	}
	l.turn(func() { write(2); write(30_000) })
	c.run(10 * hop)
	f.turn(func() { f.member.Propose(core.Priority{}, keepValue("cold"), o.is(c)) })
	if c.until("it is answered", o.come); o.err != nil {
		t.Error(o.err)
	}
}

// A queue is drained while a compare of its range is under way. The keys that it has found to fail
// are gone each time.
func TestReadSet_DeletesStarveNoCompare(t *testing.T) {
	c := newCluster(t, 3, nil)
	l, f := c.elect(1).raised(), c.testMember(2)
	key := func(i int) string { return fmt.Sprintf("q/%06d", i) }
	l.putMany(2, func(i int) *pb.InternalRaftRequest { return putValue(key(i), longValue) })
	c.run(time.Second)
	o, next := &outcome[core.Applied]{}, 0
	var take func()
	take = func() {
		r := &pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: []byte(key(next))}}
		next++
		l.member.Propose(core.Priority{}, r, func(core.Applied, error) {
			if !o.come() {
				take()
			}
		})
	}
	l.turn(func() {
		for range 10 {
			take()
		}
	})
	c.run(10 * hop)
	f.turn(func() { f.member.Propose(core.Priority{}, rangeIf("q/", "q0", pb.Compare_LESS, "\x00"), o.is(c)) })
	if c.until("it is answered", o.come); o.err != nil || next > 500 {
		t.Errorf("error %v after %d deletes", o.err, next)
	}
}

// More values change during each attempt than the state keeps copies of.
func TestContested_WritersThatOutrunTheCopies(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	mark.Named("a starved request has its values read while it is applied").Expect(t)
	const keys = 13
	value := strings.Repeat("v", 1<<20)
	for name, test := range map[string]struct {
		compares, bursts int
		want             error
	}{
		"13 MiB":                    {1, 6, nil},
		"130 MiB":                   {10, 6, statemachine.ErrContended},
		"130 MiB, the writers stop": {10, 3, nil},
	} {
		c := newCluster(t, 1, nil)
		s := c.leader().raised()
		write := func() {
			for i := range keys {
				s.apply(putValue(fmt.Sprint("r/", i), value))
			}
		}
		write()
		request := rangeIf("r/", "r0", pb.Compare_GREATER, "")
		request.Txn.Compare = slices.Repeat(request.Txn.Compare, test.compares)
		lane := &heldLane{Lane: s.member.ports.ValueLane}
		s.member.ports.ValueLane = lane
		s.member.env.Config().Limits.ColdReadBytes = math.MaxInt32 // one step per attempt
		o := &outcome[core.Applied]{}
		s.turn(func() { s.member.Propose(core.Priority{}, request, o.is(c)) })
		attempts := 0
		for ; !o.come(); attempts++ {
			if attempts < test.bursts {
				write()
			}
			s.turn(lane.release)
			c.until("the attempt ends", func() bool { return o.come() || lane.held != nil })
		}
		if o.err != test.want || attempts > 5 {
			t.Errorf("%s: error %v after %d attempts", name, o.err, attempts)
		}
		if o.err != nil && !noderequest.CertainlyNotApplied(o.err) {
			t.Errorf("%s: the outcome is unknown", name)
		}
	}
}

// heldLane delays one job until release.
type heldLane struct {
	port.Lane
	held func()
}

func (l *heldLane) Run(work, done func()) { l.held = func() { l.Lane.Run(work, done) } }

func (l *heldLane) release() {
	if run := l.held; run != nil {
		l.held = nil
		run()
	}
}
