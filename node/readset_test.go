package node

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/request"
	"github.com/detcd/detcd/node/wire"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/store"
)

// longValue is what the key "cold" has in the clusters of withColdValue.
var longValue = incompressible(1, 600)

// withColdValue returns the leader of a cluster of a format version. On each member the value of
// "cold" lies in the first file of values, and a snapshot names it.
func withColdValue(t *testing.T, members int, known format.Version) (*cluster, *testMember) {
	t.Helper()
	c := newSeats(t, members, func(c *core.Config) {
		c.Limits.ValuesFrom, c.Limits.ValueMemory, c.ScrubInterval = 100, 1, time.Hour
	})
	for _, s := range c.members {
		s.known = known
		s.open()
	}
	l := c.elect(1)
	c.until("the format version is raised", func() bool { return l.member.machine.Format() == known })
	l.apply(putValue("cold", longValue))
	c.run(time.Second)
	for _, s := range c.members {
		s.turn(s.member.storage.RenewSnapshot)
	}
	c.run(time.Second)
	return c, l
}

// spoilCold damages the value of "cold" on the disks of some members.
func spoilCold(members ...*testMember) {
	for _, s := range members {
		if n := s.spoil(1); n != 1 {
			s.c.t.Fatalf("%d values are in the first file of member %v", n, s.id)
		}
	}
}

// putIf puts the key "won" if the value of "cold" is to longValue as result says.
func putIf(result pb.Compare_CompareResult) *pb.InternalRaftRequest {
	compare := &pb.Compare{Key: []byte("cold"), Target: pb.Compare_VALUE, Result: result,
		TargetUnion: &pb.Compare_Value{Value: []byte(longValue)}}
	won := &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put("won", 0).Put}}
	return &pb.InternalRaftRequest{Txn: &pb.TxnRequest{Compare: []*pb.Compare{compare}, Success: []*pb.RequestOp{won}}}
}

func takeCold() *pb.InternalRaftRequest {
	return &pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: []byte("cold"), PrevKv: true}}
}

// A start applies the log again. What an entry did then, it does now, whatever the disk has lost.
func TestReadSet_AnEntryDoesTheSameWithoutItsValue(t *testing.T) {
	c, s := withColdValue(t, 1, format.Newest)
	s.apply(putIf(pb.Compare_EQUAL))
	spoilCold(s)
	s.apply(put("later", 0))
	revision := s.member.machine.Revision()
	s.reopened()
	c.leader().apply(put("last", 0))
	if !s.holds("won") || s.member.machine.Revision() != revision+1 || s.failed != nil {
		t.Errorf("won: %v; revision %d, want %d; the member has ended with %v", s.holds("won"), s.member.machine.Revision(), revision+1, s.failed)
	}
}

// What depends on a value that nobody has is refused, and all else goes on. So it is before the
// format version has a place for read sets.
func TestReadSet_ALostValueStopsNobody(t *testing.T) {
	for _, known := range []format.Version{format.Authors, format.Newest} {
		for _, members := range []int{1, 3} {
			c, l := withColdValue(t, members, known)
			spoilCold(c.members...)
			for _, r := range []*pb.InternalRaftRequest{keepValue("cold"), putIf(pb.Compare_EQUAL)} {
				o := l.propose(r)
				c.until("it is answered", o.come)
				if unread := (*store.ValueError)(nil); !errors.As(o.err, &unread) || string(unread.Key) != "cold" {
					t.Errorf("format %d, %d members: error %v, want one that names the value", known, members, o.err)
				}
			}
			l.apply(putValue("cold", longValue))
			if l.apply(putIf(pb.Compare_EQUAL)); l.member.machine.Revision() != 4 {
				t.Errorf("format %d, %d members: revision %d", known, members, l.member.machine.Revision())
			}
		}
	}
}

func TestReadSet_OnlyTheProposerNeedsTheValue(t *testing.T) {
	c, l := withColdValue(t, 3, format.Newest)
	spoilCold(c.members[1:]...)
	c.lose = func(_, _ port.MemberID, p []byte) bool { return wire.Kind(p) == wire.KindValue }
	l.apply(putIf(pb.Compare_EQUAL))
	l.apply(keepValue("cold"))
	c.run(time.Second)
	for _, s := range c.members {
		if !s.holds("won") || s.member.machine.StateHash() != l.member.machine.StateHash() {
			t.Errorf("member %v is at revision %d, and has ended with %v", s.id, s.member.machine.Revision(), s.failed)
		}
	}
}

func TestReadSet_ADamagedValueComesFromAnotherMember(t *testing.T) {
	for _, request := range []*pb.InternalRaftRequest{putIf(pb.Compare_EQUAL), takeCold()} {
		_, l := withColdValue(t, 3, format.Newest)
		spoilCold(l)
		switch r := l.apply(request).Response.(type) {
		case *pb.TxnResponse:
			if !r.GetSucceeded() {
				t.Error("the compare fails")
			}
		case *pb.DeleteRangeResponse:
			if len(r.PrevKvs) != 1 || string(r.PrevKvs[0].Value) != longValue {
				t.Errorf("the answer is %v", r)
			}
		}
	}
}

// The leader puts a key without rest. A follower's read sets are always out of date.
func TestReadSet_AHotKeyStarvesNobody(t *testing.T) {
	c, l := withColdValue(t, 3, format.Newest)
	var o *outcome[core.Applied]
	var write func(i int)
	write = func(i int) {
		l.member.Propose(core.Priority{}, putValue("cold", incompressible(i, 600)), func(core.Applied, error) {
			if !o.come() {
				write(i + 1)
			}
		})
	}
	for _, request := range []*pb.InternalRaftRequest{keepValue("cold"), putIf(pb.Compare_NOT_EQUAL)} {
		l.fill(100) // the contest of before is over
		o = &outcome[core.Applied]{}
		l.turn(func() { write(2); write(30_000) })
		c.run(10 * hop)
		f, entries := c.testMember(2), 0
		before := len(l.entries)
		f.turn(func() { f.member.Propose(core.Priority{}, request, o.is(c)) })
		c.until("it is answered", o.come)
		c.run(time.Second)
		for _, e := range l.entries[before:] {
			if e.batch != nil && e.batch.Proposer == 2 {
				entries++
			}
		}
		if o.err != nil || entries != 2 {
			t.Errorf("error %v after %d entries, want one that is put off and one that counts", o.err, entries)
		}
	}
}

// A request waits for a leader without read sets, and the format version is raised meanwhile.
func TestReadSet_AreMadeAnewAfterARaise(t *testing.T) {
	mark.Named("the format version is upgraded while a request without a read set is queued").Expect(t)
	c, l := withColdValue(t, 3, format.ReadSets-1)
	for _, s := range c.members {
		s.known = format.Newest
		s.reopened()
	}
	f := c.testMember(3)
	reading := f.hang(&f.member.ports.ValueLane)
	c.elect(1)
	o := f.propose(keepValue("cold"))
	c.until("the format version is raised", func() bool { return f.member.machine.Format() == format.Newest })
	reading.release()
	c.until("it is answered", o.come)
	c.run(time.Second)
	for _, e := range l.entries {
		if e.index == o.value.Index && !l.member.machine.LacksReadSet(e.batch.Requests[0]) {
			return
		}
	}
	t.Errorf("it is answered with %v, by entry %d, which has no read set", o.err, o.value.Index)
}

// An answer waits for the disk. Later entries are applied meanwhile, also one that compacts its value.
func TestColdReads_OnlyTheAnswerWaits(t *testing.T) {
	c, s := withColdValue(t, 1, format.Newest)
	reading := s.hang(&s.member.ports.ValueLane)
	o := s.propose(takeCold())
	for i := range 3 {
		s.apply(put(fmt.Sprint(i), 0))
	}
	s.apply(compact(s.member.machine.Revision(), false))
	if c.run(3 * time.Second); o.come() {
		t.Fatalf("it is answered with %v before its value is read", o.err)
	}
	reading.release()
	c.until("it is answered", o.come)
	if r, _ := o.value.Response.(*pb.DeleteRangeResponse); len(r.GetPrevKvs()) != 1 || string(r.PrevKvs[0].Value) != longValue {
		t.Errorf("the answer is %v, error %v", r, o.err)
	}
}

// A disk hangs. What was not proposed certainly has no effect, of the other nobody knows, and no view
// stays pinned.
func TestColdReads_TimeOut(t *testing.T) {
	c, s := withColdValue(t, 1, format.Newest)
	reading := s.hang(&s.member.ports.ValueLane)
	kept, taken := s.propose(keepValue("cold")), s.propose(takeCold())
	c.run(time.Minute)
	reading.release()
	s.apply(put("a", 0))
	c.run(time.Second)
	if kept.times != 1 || !request.CertainlyNotApplied(kept.err) || taken.times != 1 || taken.err == nil || request.CertainlyNotApplied(taken.err) {
		t.Errorf("answered %d times with %v, and %d times with %v", kept.times, kept.err, taken.times, taken.err)
	}
	if n := s.member.Status().PinnedViews; n != 0 || s.member.machine.Revision() != 4 {
		t.Errorf("%d views are pinned, at revision %d", n, s.member.machine.Revision())
	}
}

// A follower installs a snapshot, and applies a write of its own in the same turn. The answer has to
// pin the new state, though readers still get the former one.
func TestColdReads_AnAnswerInTheTurnOfAnInstall(t *testing.T) {
	c := newCluster(t, 3, inFiles)
	l, f := c.elect(1).raised(), c.testMember(3)
	c.run(time.Second)
	f.cut = true
	l.apply(putValue("cold", longValue))
	for i := range 10 {
		l.apply(putValue(fmt.Sprint("large", i), incompressible(i, 1000)))
	}
	l.outpace()
	f.cut = false
	c.until("a snapshot comes", f.member.storage.Transfers().Installing)
	log := f.hang(&f.member.ports.WALLane)
	f.turn(func() { f.member.log.AfterSync(func() {}) }) // a slow write: what follows shares the next
	c.until("raft has taken it", f.member.log.Installing)
	for _, s := range c.members {
		s.member.env.Config().SnapshotEntries, s.member.env.Config().CatchUpEntries, s.member.env.Config().CatchUpBytes = 0, 1000, 1<<20
	}
	l = c.elect(2) // it does not wait for the install, and sends entries
	reading := f.hang(&f.member.ports.ValueLane)
	o := f.propose(takeCold())
	c.run(300 * time.Millisecond)
	l.apply(put("x", 0))
	l.apply(compact(l.member.machine.Revision(), false))
	c.run(300 * time.Millisecond)
	log.release()
	c.until("3 is level", level(l, f))
	c.run(200 * time.Millisecond)
	f.member.env.Config().Limits.ValueMemory = 1 << 20 // the next value would take the slot
	l.apply(putValue("secret", fmt.Sprintf("%0200s", "of another key")))
	c.until("3 is level", level(l, f))
	reading.release()
	c.until("it is answered", o.come)
	if r, _ := o.value.Response.(*pb.DeleteRangeResponse); len(r.GetPrevKvs()) != 1 || string(r.PrevKvs[0].Value) != longValue {
		t.Errorf("the answer is %v, error %v", r, o.err)
	}
}

// The write has taken effect. Its caller must not take it for refused, and make it again.
func TestColdReads_ALostAnswerSaysThatTheWriteWasApplied(t *testing.T) {
	c, l := withColdValue(t, 3, format.Newest)
	spoilCold(l)
	c.lose = func(_, _ port.MemberID, p []byte) bool { return wire.Kind(p) == wire.KindValue }
	o := l.propose(takeCold())
	c.until("it is answered", o.come)
	told := status.Convert(o.err)
	if l.holds("cold") || told.Code() != codes.DataLoss || request.CertainlyNotApplied(o.err) ||
		!strings.HasPrefix(told.Message(), "detcd: the write was applied at revision 3,") ||
		!strings.Contains(told.Message(), `"cold"`) || strings.Contains(told.Message(), "another member") {
		t.Errorf("the key is there: %v; the caller is told %v", l.holds("cold"), told)
	}
}

// A lost value refuses only a transaction that comes to need it. Before format 10 that is not left
// to chance: all members would end if it came to need it in the log.
func TestReadSet_ALostValueThatIsNotNeeded(t *testing.T) {
	absent := &pb.Compare{Key: []byte("cold"), Target: pb.Compare_VERSION}
	keep := []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{RequestPut: keepValue("cold").Put}}}
	compare := putIf(pb.Compare_EQUAL).Txn
	nested := []*pb.RequestOp{{Request: &pb.RequestOp_RequestTxn{RequestTxn: compare}}}
	for _, known := range []format.Version{format.Authors, format.Newest} {
		c, s := withColdValue(t, 1, known)
		spoilCold(s)
		for i, test := range []struct {
			txn    *pb.TxnRequest
			needed bool
		}{
			{&pb.TxnRequest{Compare: []*pb.Compare{absent}, Success: keep}, false},
			{&pb.TxnRequest{Compare: []*pb.Compare{absent}, Success: nested}, false},
			{&pb.TxnRequest{Compare: []*pb.Compare{compare.Compare[0], absent}, Success: keep}, false},
			{&pb.TxnRequest{Compare: []*pb.Compare{absent}, Failure: keep}, true},
			{&pb.TxnRequest{Compare: []*pb.Compare{absent}, Failure: nested}, true},
		} {
			o := s.propose(&pb.InternalRaftRequest{Txn: test.txn})
			c.until("it is answered", o.come)
			refused := errors.As(o.err, new(*store.ValueError))
			if refused != (test.needed || known < format.ReadSets) || !refused && o.err != nil {
				t.Errorf("format %d, transaction %d: error %v", known, i, o.err)
			}
		}
	}
}

// Long read sets are made in steps. Other reads come in between, and none follows once the caller
// has gone.
func TestColdReads_LongReadSetHoldUpNobody(t *testing.T) {
	c, s := withColdValue(t, 1, format.Newest)
	const values = 20
	for i := range values {
		s.apply(putValue(fmt.Sprint("r/", i), incompressible(i, 1<<20)))
	}
	c.run(time.Second)
	who, slow := &caller{}, &outcome[core.Applied]{}
	s.turn(func() {
		for range 30 {
			s.member.Propose(core.Priority{Cancellation: who}, rangeIf("r/", "r0", pb.Compare_GREATER, ""), slow.is(c))
		}
	})
	s.apply(takeCold())
	if slow.come() {
		t.Fatalf("an answer has waited for %d read sets", slow.times)
	}
	who.gone = true
	c.run(2 * tick)
	if pinned := s.member.Status().PinnedViews; slow.times != 30 || slow.err != core.ErrNotProposed || pinned > 0 {
		t.Errorf("%d have ended, with %v; %d views are pinned", slow.times, slow.err, pinned)
	}
}

// A write that has taken effect is answered, however long its values take, while the disk works.
func TestColdReads_ASlowAnswerIsNotThrownAway(t *testing.T) {
	mark.Named("reading the values of a write's response outlasts the request timeout").Expect(t)
	c, s := withColdValue(t, 1, format.Newest)
	const values = 8
	all := new(pb.TxnRequest)
	for i := range values {
		s.apply(putValue(fmt.Sprint("r/", i), incompressible(i, 600)))
		one := &pb.DeleteRangeRequest{Key: fmt.Append(nil, "r/", i), PrevKv: true}
		all.Success = append(all.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: one}})
	}
	c.run(time.Second)
	s.member.env.Config().Limits.ColdReadBytes = 1
	reading, began := s.hang(&s.member.ports.ValueLane), s.member.env.Now()
	o := s.propose(&pb.InternalRaftRequest{Txn: all})
	for range 4 * values {
		if c.run(s.member.env.Config().RequestTimeout / 3); o.come() {
			break
		}
		reading.release()
		reading = s.hang(&s.member.ports.ValueLane)
	}
	r, _ := o.value.Response.(*pb.TxnResponse)
	if took := s.member.env.Now().Sub(began); len(r.GetResponses()) != values || took < 2*s.member.env.Config().RequestTimeout {
		t.Errorf("%d values after %v, error %v", len(r.GetResponses()), took, o.err)
	}
	reading.release()
}

// The compare changes between each try and its entry. The retry must carry both branches.
func TestReadSet_AFlippingCompareStarvesNobody(t *testing.T) {
	c := newCluster(t, 3, func(c *core.Config) { c.Limits.ValuesFrom = 100 })
	l := c.elect(1).raised()
	l.apply(putValue("yes", longValue))
	l.apply(putValue("no", longValue))
	c.run(2 * tick)
	keep := func(key string) []*pb.RequestOp {
		return []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{RequestPut: keepValue(key).Put}}}
	}
	// Version 1 selects the success branch, versions 0 and 2 the failure branch.
	compare := &pb.Compare{Key: []byte("flag"), TargetUnion: &pb.Compare_Version{Version: 1}}
	var sizes []int
	c.lose = func(_, _ port.MemberID, p []byte) bool {
		if wire.MessageKind(p) == "forward" {
			sizes = append(sizes, len(p))
		}
		return false
	}
	o := c.testMember(2).propose(&pb.InternalRaftRequest{Txn: &pb.TxnRequest{
		Compare: []*pb.Compare{compare}, Success: keep("yes"), Failure: keep("no")}})
	l.propose(putValue("flag", "1"))
	c.until("the retry is sent", func() bool { return len(sizes) == 2 })
	l.propose(putValue("flag", "2"))
	c.until("an answer", o.come)
	both := 2 * len(longValue)
	if o.err != nil || len(sizes) != 2 || sizes[0] >= both || sizes[1] < both {
		t.Errorf("error %v after tries of %v bytes; both values take %d", o.err, sizes, both)
	}
}
