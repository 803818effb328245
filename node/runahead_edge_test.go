package node

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/request"
	"github.com/detcd/detcd/node/wire"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// withAndWithoutRunAhead runs a test without run-ahead too, as a control.
func withAndWithoutRunAhead(t *testing.T, test func(t *testing.T, runAheadBytes int)) {
	t.Run("control", func(t *testing.T) { test(t, 1) })
	t.Run("run-ahead", func(t *testing.T) { test(t, 0) })
}

// slowWAL has only the WAL's lane take so much longer.
func (s *testMember) slowWAL(d time.Duration) { s.lanes[0].SetWait(work + d) }

// TestSnapshotSteps_ReplayNeedsNoAgedValue, with values that are replaced while the snapshot has
// its view, and waits for the WAL.
func TestRunAhead_NoValueAgesWhileASnapshotWaits(t *testing.T) {
	withAndWithoutRunAhead(t, func(t *testing.T, runAheadBytes int) {
		c := newCluster(t, 3, func(c *core.Config) {
			c.Limits.RunAheadBytes = runAheadBytes
			c.Limits.HistoryBytes = 1
			c.ScrubInterval = time.Hour
		})
		l, s := c.elect(1).raised(), c.testMember(2)
		const keys = 20
		key := func(i int) string { return fmt.Sprint("k", i) }
		old := strings.Repeat("v", 200)
		for i := range keys {
			l.apply(putValue(key(i), old))
		}
		c.run(time.Second)
		s.slowWAL(3 * tick)
		l.apply(put("unsynced", 0))
		c.run(4 * hop)
		s.turn(s.member.storage.RenewSnapshot)
		for i := range keys {
			swap := putIf(pb.Compare_EQUAL)
			swap.Txn.Compare[0].Key = []byte(key(i))
			swap.Txn.Compare[0].TargetUnion = &pb.Compare_Value{Value: []byte(old)}
			swap.Txn.Success[0].GetRequestPut().Key = []byte(key(i))
			l.apply(swap)
		}
		c.run(5 * time.Second)
		s.slowWAL(0)
		want := l.member.machine.Revision()
		if s.saves() != 1 || s.spoil(1) == 0 {
			t.Fatal("no snapshot was taken, or no value has aged")
		}
		s.kill()
		s.open()
		c.run(2 * time.Minute)
		if got := s.member.machine.Revision(); s.failed != nil || got != want {
			t.Errorf("revision %d, want %d; the member has ended with %v", got, want, s.failed)
		}
	})
}

func TestRunAhead_NoDeltaIsWrittenWhileASnapshotWaits(t *testing.T) {
	withAndWithoutRunAhead(t, func(t *testing.T, runAheadBytes int) {
		c := newCluster(t, 3, func(c *core.Config) {
			c.Limits.RunAheadBytes = runAheadBytes
			c.Limits.ValueMemory = 4 << 20
		})
		l, s := c.elect(1).raised(), c.testMember(2)
		const keys, size = 20, 20_000
		for i := range keys {
			l.apply(putValue(fmt.Sprint("k", i), incompressible(i, size)))
		}
		c.run(10 * time.Second) // the values move to files
		s.slowWAL(3 * tick)
		l.apply(put("unsynced", 0))
		c.run(4 * hop)
		s.turn(s.member.storage.RenewSnapshot)
		for i := range keys {
			l.apply(putValue(fmt.Sprint("k", i), incompressible(i, size)+"x"))
		}
		c.run(5 * time.Second)
		if bytes := s.member.log.Snapshot().Bytes; bytes == 0 || bytes > keys*size/2 {
			t.Errorf("the snapshot has %d bytes, although its values were in files", bytes)
		}
	})
}

func TestRunAhead_AFailureReleasesTheViewOfAWaitingSnapshot(t *testing.T) {
	withAndWithoutRunAhead(t, func(t *testing.T, runAheadBytes int) {
		c, s := slowMember(t, 2, func(c *core.Config) { c.Limits.RunAheadBytes = runAheadBytes })
		c.testMember(1).apply(put("a", 0))
		c.run(4 * hop)
		s.turn(s.member.storage.RenewSnapshot)
		c.testMember(1).apply(put("b", 0))
		c.run(4 * hop)
		s.turn(func() { s.member.env.Fail(errors.New("input/output error")) })
		c.run(time.Minute)
		if !s.member.machine.Retire() {
			t.Error("a view stays pinned after the member has failed and its lanes are idle")
		}
	})
}

// Server.canAuthenticate (netio/server/starting.go) lets anonymous clients in if the state that a
// member restarts with has no user root.
func TestRunAhead_ARestartRemembersThatAuthenticationMayBeOn(t *testing.T) {
	withAndWithoutRunAhead(t, func(t *testing.T, runAheadBytes int) {
		c := newCluster(t, 3, func(c *core.Config) { c.Limits.RunAheadBytes = runAheadBytes })
		c.elect(1).raised()
		s := c.testMember(2)
		s.join()
		c.run(2 * time.Second)
		s.slowWAL(slowWrite)
		const root = statemachine.RootName
		s.apply(&pb.InternalRaftRequest{AuthUserAdd: &pb.AuthUserAddRequest{Name: root}})
		s.apply(&pb.InternalRaftRequest{
			AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: root, Role: root}})
		s.apply(&pb.InternalRaftRequest{AuthEnable: &pb.AuthEnableRequest{},
			Authenticate: &pb.InternalAuthenticateRequest{SimpleToken: "key"}})
		if on, _ := s.member.machine.Published().Auth(); !on {
			t.Fatal("authentication is off")
		}
		for _, s := range c.members {
			s.kill()
		}
		s.open()
		c.run(5 * time.Second)
		v := s.member.machine.Published()
		self, _ := v.Member(uint64(s.id))
		on, _ := v.Auth()
		_, hasRoot := v.UserRoles(root)
		if len(self.ClientURLs) > 0 && v.ClusterVersion() != "" && !on && !hasRoot {
			t.Error("the member has answered AuthEnable, and restarts without a trace of root")
		}
	})
}

// The leader's window of unacknowledged messages must cover two slow writes.
func TestRunAhead_ASlowFollowerKeepsUpUnderLoad(t *testing.T) {
	for _, every := range []time.Duration{4 * hop, 2 * hop, hop, hop / 2} {
		t.Run(fmt.Sprint(int(time.Second/every), " puts a second"), func(t *testing.T) {
			c := newCluster(t, 3, nil)
			l, s := c.elect(1).raised(), c.testMember(2)
			c.run(time.Second)
			s.slowWAL(3 * tick)
			began := map[*outcome[core.Applied]]time.Duration{}
			for i := range int(2 * time.Second / every) {
				l.propose(put("load", 0))
				if i%50 == 0 {
					began[s.propose(put("k", 0))] = c.now()
				}
				c.run(every)
			}
			c.run(5 * time.Second)
			var worst time.Duration
			for o, at := range began {
				worst = max(worst, o.at-at)
			}
			if worst > tick/2 {
				t.Errorf("a put at the slow follower takes %v", worst)
			}
		})
	}
}

// If a follower confirmed a state that it has only applied, and crashed, the leader would drop its
// rejections as obsolete.
func TestRunAhead_ANeedlessSnapshotIsConfirmedOnlyIfDurable(t *testing.T) {
	withAndWithoutRunAhead(t, func(t *testing.T, runAheadBytes int) {
		c := newCluster(t, 3, func(c *core.Config) {
			keepLittle(c)
			c.Limits.RunAheadBytes = runAheadBytes
		})
		l, s := c.elect(1).raised(), c.testMember(3)
		c.run(time.Second)
		var appends, chunks [][]byte
		c.lose = func(_, to port.MemberID, payload []byte) bool {
			switch {
			case to != s.id:
				return false
			case raftIn(payload).GetType() == raftpb.MsgApp:
				appends = append(appends, payload)
			case wire.Kind(payload) == wire.KindChunk:
				chunks = append(chunks, payload)
			default:
				return false
			}
			return true
		}
		l.fill(100)
		c.run(3 * tick)
		c.deliver(l.id, s.id, appends[len(appends)-1]) // overtakes the others, and is rejected
		c.until("a snapshot is offered", func() bool { return len(chunks) > 0 })
		c.lose = nil
		s.slowWAL(slowWrite)
		for _, payload := range appends {
			c.deliver(l.id, s.id, payload)
			c.run(hop / 10)
		}
		c.run(2 * hop)
		c.deliver(l.id, s.id, chunks[0])
		c.run(4 * hop)
		s.kill()
		s.open()
		began := c.now()
		for !level(l, s)() && c.now()-began < 5*time.Minute {
			c.run(tick)
		}
		if took := c.now() - began; took > 2*time.Second {
			t.Errorf("the follower catches up after %v", took)
		}
	})
}

// Only the response to AuthEnable may wait for the local fsync, not that of its whole batch.

// proposeBeside proposes two requests in one batch, and returns the outcome of the first.
func (s *testMember) proposeBeside(r, other *pb.InternalRaftRequest) *outcome[core.Applied] {
	o := &outcome[core.Applied]{}
	s.turn(func() {
		s.member.Propose(core.Priority{}, r, o.is(s.c))
		s.member.Propose(core.Priority{}, other, func(core.Applied, error) {})
	})
	return o
}

// withAndWithoutAuthEnable runs a test with a plain put in place of AuthEnable too, as a control.
func withAndWithoutAuthEnable(t *testing.T, test func(*testing.T, *pb.InternalRaftRequest)) {
	t.Run("control", func(t *testing.T) { test(t, put("other", 0)) })
	t.Run("AuthEnable", func(t *testing.T) {
		// It is refused, as there is no root.
		test(t, &pb.InternalRaftRequest{AuthEnable: &pb.AuthEnableRequest{},
			Authenticate: &pb.InternalAuthenticateRequest{SimpleToken: "key"}})
	})
}

func TestAuthEnable_TimesOutIfTheDiskHangs(t *testing.T) {
	c := newCluster(t, 3, nil)
	c.elect(1).raised()
	s := c.testMember(2)
	const root = statemachine.RootName
	s.apply(&pb.InternalRaftRequest{AuthUserAdd: &pb.AuthUserAddRequest{Name: root}})
	s.apply(&pb.InternalRaftRequest{
		AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: root, Role: root}})
	c.run(time.Second)
	s.slowWAL(time.Hour)
	enable := s.propose(&pb.InternalRaftRequest{AuthEnable: &pb.AuthEnableRequest{},
		Authenticate: &pb.InternalAuthenticateRequest{SimpleToken: "key"}})
	c.run(10 * time.Second)
	if on, _ := s.member.machine.Published().Auth(); !on {
		t.Fatal("authentication is off")
	}
	if !enable.come() || !errors.Is(enable.err, rpctypes.ErrGRPCTimeout) {
		t.Errorf("answered: %v, with %v", enable.come(), enable.err)
	}
}

// Proposals.Retire assumes that all applied batches have had their responses.
func TestAuthEnable_ARemovedMemberDoesNotDenyAnAppliedWrite(t *testing.T) {
	withAndWithoutAuthEnable(t, func(t *testing.T, other *pb.InternalRaftRequest) {
		for lead := range 8 {
			t.Run(fmt.Sprint(lead), func(t *testing.T) {
				c := newCluster(t, 3, nil)
				l, s := c.elect(1).raised(), c.testMember(2)
				c.run(2 * time.Second)
				// The batch and the removal queue behind this write, and share the next one.
				s.slowWAL(20 * hop)
				l.propose(put("first", 0))
				c.run(time.Duration(16+lead) * hop)
				o := s.proposeBeside(put("k", 0), other)
				c.run(hop + hop/2)
				l.change(logentry.Remove, s.id)
				c.until("the put is answered", o.come)
				c.run(tick)
				if l.holds("k") && o.value.Index == 0 && request.CertainlyNotApplied(o.err) {
					t.Errorf("the put was applied, and its client is told to retry it: %v", o.err)
				}
			})
		}
	})
}

// valueReads.loadResponse must be called before the entry's effect is published.
func TestAuthEnable_KeepsItsValuesThroughACompaction(t *testing.T) {
	withAndWithoutAuthEnable(t, func(t *testing.T, other *pb.InternalRaftRequest) {
		for _, later := range []struct{ puts, bytes int }{{0, 0}, {1, 1}, {20, 1}, {20, 600}} {
			t.Run(fmt.Sprint(later.puts, " puts of ", later.bytes), func(t *testing.T) {
				c, l := withColdValue(t, 3, format.Newest)
				s := c.testMember(2)
				s.slowWAL(4 * tick)
				o := s.proposeBeside(takeCold(), other)
				c.run(20 * hop)
				l.apply(put("later", 0))
				l.apply(compact(l.member.machine.Revision(), false))
				for i := range later.puts {
					c.run(20 * hop)
					l.apply(putValue(fmt.Sprint("k", i), incompressible(i+2, later.bytes)))
				}
				c.until("the delete is answered", o.come)
				r, _ := o.value.Response.(*pb.DeleteRangeResponse)
				if kvs := r.GetPrevKvs(); o.err != nil || len(kvs) != 1 ||
					string(kvs[0].Key) != "cold" || string(kvs[0].Value) != longValue {
					t.Errorf("error %v, response %.200s; the member logs %q and %q", o.err,
						fmt.Sprint(r), s.lines[port.Warn], s.damaged)
				}
			})
		}
	})
}

// The transport keeps 4,096 urgent messages for a peer, and then drops the oldest.
func TestAppendsInFlight_AcknowledgementsFitTheUrgentQueue(t *testing.T) {
	c := newCluster(t, 3, nil)
	l, s := c.elect(1).raised(), c.testMember(2)
	c.run(time.Second)
	s.slowWAL(8 * tick)
	bursts, most := map[time.Duration]int{}, 0
	c.lose = func(from, _ port.MemberID, payload []byte) bool {
		if from == s.id && raftIn(payload).GetType() == raftpb.MsgAppResp {
			bursts[c.now()]++
			most = max(most, bursts[c.now()])
		}
		return false
	}
	for range 5000 {
		l.propose(put("k", 0))
		c.run(hop / 8)
	}
	c.run(2 * time.Second)
	if most > 4096 {
		t.Errorf("one turn sends %d acknowledgements", most)
	}
}
