package node

import (
	"fmt"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// rangeIf is putIf for all keys of a range, and any value.
func rangeIf(from, to string, result pb.Compare_CompareResult, value string) *pb.InternalRaftRequest {
	r := putIf(result)
	r.Txn.Compare[0].Key, r.Txn.Compare[0].RangeEnd = []byte(from), []byte(to)
	r.Txn.Compare[0].TargetUnion = &pb.Compare_Value{Value: []byte(value)}
	return r
}

// putMany puts so many thousands of keys.
func (s *seat) putMany(thousands int, request func(i int) *pb.InternalRaftRequest) {
	for k := range thousands {
		var last outcome[Applied]
		s.turn(func() {
			for j := range 1000 {
				s.member.Propose(Rank{}, request(k*1000+j), last.is(s.c))
			}
		})
		s.c.until("they are written", func() bool { return last.times == 1000 })
	}
}

// A member that catches up has a range be contested for long, and the copies of that fill all room.
// A hot key elsewhere gets its copies all the same.
func TestContested_AnOldContestStarvesNobody(t *testing.T) {
	c := newCluster(t, 3, nil)
	l, f := c.elect(1).raised(), c.seat(2)
	for _, s := range c.seats {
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
	o := &outcome[Applied]{}
	var write func(i int)
	write = func(i int) {
		l.member.Propose(Rank{}, putValue("cold", incompressible(i, 600)), func(Applied, error) {
			if !o.come() {
				write(i + 1)
			}
		})
	}
	l.turn(func() { write(2); write(30_000) })
	c.run(10 * hop)
	f.turn(func() { f.member.Propose(Rank{}, keepValue("cold"), o.is(c)) })
	if c.until("it is answered", o.come); o.err != nil {
		t.Error(o.err)
	}
}

// A queue is drained while a compare of its range is under way. The keys that it has found to fail
// are gone each time.
func TestFindings_DeletesStarveNoCompare(t *testing.T) {
	c := newCluster(t, 3, nil)
	l, f := c.elect(1).raised(), c.seat(2)
	key := func(i int) string { return fmt.Sprintf("q/%06d", i) }
	l.putMany(2, func(i int) *pb.InternalRaftRequest { return putValue(key(i), longValue) })
	c.run(time.Second)
	o, next := &outcome[Applied]{}, 0
	var take func()
	take = func() {
		r := &pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: []byte(key(next))}}
		next++
		l.member.Propose(Rank{}, r, func(Applied, error) {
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
	f.turn(func() { f.member.Propose(Rank{}, rangeIf("q/", "q0", pb.Compare_LESS, "\x00"), o.is(c)) })
	if c.until("it is answered", o.come); o.err != nil || next > 500 {
		t.Errorf("error %v after %d deletes", o.err, next)
	}
}
