package node

import (
	"errors"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/lease"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/request"
	"github.com/detcd/detcd/node/wire"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

const tick = core.DefaultTickInterval

// since returns the time that has passed.
func (c *cluster) since(i time.Duration) time.Duration { return c.now() - i }

// What was asked of a leader in vain is asked of the next one.
func TestLease_QuestionsGoOnToTheNextLeader(t *testing.T) {
	c := newCluster(t, 3, nil)
	old := c.elect(1)
	old.apply(grant(7, 60))
	old.cut = true
	fromOld, fromOther := old.renew(7), c.testMember(2).renew(7)
	c.leader()
	c.until("the other member's question is answered", fromOther.come)
	old.cut = false
	c.until("the deposed leader's question is answered", fromOld.come)
	for _, o := range []*outcome[int64]{fromOld, fromOther} {
		if o.value != 60 || o.err != nil || o.times != 1 {
			t.Errorf("TTL %d, error %v, %d answers", o.value, o.err, o.times)
		}
	}
}

// A leader that is elected again is asked again what it did not answer in its former term.
func TestLease_QuestionsOutliveALeadersTerm(t *testing.T) {
	c := newCluster(t, 3, nil)
	l := c.elect(1)
	l.apply(grant(7, 60))
	c.lose = func(from, _ port.MemberID, payload []byte) bool {
		msg := &raftpb.Message{}
		return from != 1 && wire.Kind(payload) == wire.KindRaft && proto.Unmarshal(payload[1:], msg) == nil &&
			(msg.GetType() == raftpb.MsgPreVote || msg.GetType() == raftpb.MsgVote)
	}
	l.cut = true
	o := l.renew(7)
	c.until("it leads no more", func() bool { return !l.leads() })
	l.cut = false
	c.until("it leads again", l.leads)
	c.run(tick)
	if o.value != 60 || o.err != nil || o.times != 1 {
		t.Errorf("TTL %d, error %v, %d answers", o.value, o.err, o.times)
	}
}

// A bound request that was left over for whatever reason does not get into the log of another term.
func TestLease_ABoundRequestOfAnotherTermIsDropped(t *testing.T) {
	c := newCluster(t, 3, nil)
	l := c.elect(1)
	l.apply(grant(7, 60))
	o := &outcome[core.Applied]{}
	l.turn(func() {
		standing := l.member.Status().RaftState
		former := standing
		former.Term--
		l.member.env.SetRaftState(former)
		l.member.proposals.ProposeInTerm(revoke(7), o.is(c))
		l.member.env.SetRaftState(standing)
	})
	c.run(time.Second)
	if !errors.Is(o.err, request.ErrTermChanged) || !l.has(7) {
		t.Errorf("answered %d times, error %v; the lease lives: %v", o.times, o.err, l.has(7))
	}
}

// A paused leader that wakes up finds leases expired that live on elsewhere. It must not end them, nor may its proposal find a way round
// through the new leader.
func TestLease_ExpiryIsBoundToItsTerm(t *testing.T) {
	c := newCluster(t, 3, nil)
	forwards := 0
	c.lose = func(_, _ port.MemberID, payload []byte) bool {
		if wire.MessageKind(payload) == "forward" {
			if b, err := logentry.Decode(payload[1:], format.Newest); err == nil && len(request.RevokedLeases(b.Requests)) > 0 {
				forwards++
			}
		}
		return false
	}
	old := c.elect(1)
	old.apply(grant(7, 5))
	old.host.Pause()
	l := c.leader()
	for range 8 {
		o := l.renew(7)
		c.until("the renewal is answered", o.come)
		if o.value != 5 {
			t.Fatalf("TTL %d, error %v", o.value, o.err)
		}
		c.run(time.Second)
	}
	old.host.Resume()
	c.run(500 * time.Millisecond)
	if old.leads() {
		t.Fatal("the paused leader still leads: nothing was tried")
	}
	for range 3 {
		o := l.renew(7)
		c.until("the renewal is answered", o.come)
		c.run(3 * time.Second)
	}
	if !l.has(7) || len(l.revokes(7)) > 0 || forwards > 0 {
		t.Errorf("lease lives: %v; ends in the log: %d, forwarded: %d", l.has(7), len(l.revokes(7)), forwards)
	}
}

// The end of a lease that was proposed and not committed is proposed anew by the next leader only, when its own deadline has passed.
func TestLease_AnEndThatIsLostIsMadeAnewByTheNextLeader(t *testing.T) {
	c := newCluster(t, 3, nil)
	old := c.elect(1)
	old.apply(grant(7, 2))
	c.lose = func(from, _ port.MemberID, payload []byte) bool { return from == 1 && isAppend(payload) }
	c.until("the end is proposed", func() bool { return old.member.appender.Revoking(7) })
	if o := old.renew(7); true {
		c.until("a lease that is ending is not renewed", o.come)
		if o.value != 0 || o.err != nil {
			t.Errorf("a lease that is ending: TTL %d, error %v", o.value, o.err)
		}
	}
	if at := old.timeToLive(7); !at.Found || at.Remaining != 0 {
		t.Errorf("a lease that is ending: %+v", at)
	}
	old.cut = true
	c.leader()
	c.lose, old.cut = nil, false
	promoted := c.now()
	c.until("the lease ends", func() bool { return !c.testMember(2).has(7) })
	// Its TTL, as nothing of it was checkpointed, and the time that an election takes.
	if d := c.since(promoted); d < 3*time.Second {
		t.Errorf("the next leader gave it only %v", d)
	}
	if n := old.member.Status().PendingProposals; n != 0 {
		t.Errorf("the deposed leader holds on to %d proposals of its term", n)
	}
	c.run(10 * time.Second)
	for _, s := range c.members {
		if ends := s.revokes(7); len(ends) != 1 || ends[0].batch.Proposer == 1 {
			t.Errorf("member %d saw these ends: %v", s.id, ends)
		}
	}
}

// The id of a lease that a client ends may be granted again while the old lease's deadline passes.
func TestLease_ANewLeaseIsNotEndedForTheOldOne(t *testing.T) {
	c := newCluster(t, 3, nil)
	l := c.elect(1)
	l.apply(grant(7, 2))
	c.run(1900 * time.Millisecond)
	c.lose = func(from, _ port.MemberID, payload []byte) bool { return from == 1 && isAppend(payload) }
	first, second := c.testMember(1).propose(revoke(7)), c.testMember(1).propose(grant(7, 30))
	c.run(500 * time.Millisecond)
	c.lose = nil
	c.until("both are applied", func() bool { return first.come() && second.come() })
	if first.err != nil || second.err != nil {
		t.Fatal(first.err, second.err)
	}
	c.run(10 * time.Second)
	if !l.has(7) {
		t.Error("the new lease is gone")
	}
}

// The same, where the old lease's end was about to be proposed already, and waited for room in the log.
func TestLease_ANewLeaseIsNotEndedByAnEndThatWaited(t *testing.T) {
	mark.Named("another request revokes a lease while its expiry is queued").Expect(t)
	c := newCluster(t, 3, func(cfg *core.Config) { cfg.Limits.BatchesInFlight = 2 })
	l := c.elect(1)
	l.apply(grant(7, 2))
	c.run(1900 * time.Millisecond)
	c.lose = func(from, _ port.MemberID, payload []byte) bool { return from == 1 && isAppend(payload) }
	for range 2 {
		l.propose(put("a", 0))
		c.run(10 * time.Millisecond)
	}
	c.until("the end waits for room", l.member.proposals.QueuedInTerm)
	first, second := c.testMember(2).propose(revoke(7)), c.testMember(2).propose(grant(7, 30))
	c.until("the leader has the client's requests in its log", func() bool { return l.member.appender.Revoking(7) })
	c.lose = nil
	c.until("both are applied", func() bool { return first.come() && second.come() })
	if first.err != nil || second.err != nil {
		t.Fatal(first.err, second.err)
	}
	c.run(10 * time.Second)
	if !l.has(7) {
		t.Error("the new lease is gone")
	}
}

// The checkpoint of a lease falls due while the log has its end, and a grant of the same id. It must
// not befall the new lease, which the next leader would end early, or keep for too long.
func TestLease_ANewLeaseGetsNoCheckpointOfTheOldOne(t *testing.T) {
	for _, one := range []struct {
		name           string
		oldTTL, newTTL int64
		waits          bool // the checkpoint waits for room until the new lease is applied
	}{
		{"the new one is longer", 12, 40, false},
		{"the new one is shorter", 3600, 5, false},
		{"the checkpoint waits", 12, 40, true},
	} {
		t.Run(one.name, func(t *testing.T) {
			c := newCluster(t, 3, func(c *core.Config) {
				c.LeaseCheckpointInterval, c.Limits.BatchesInFlight = 10*time.Second, 2
			})
			l := c.elect(1)
			l.apply(grant(7, one.oldTTL))
			l.apply(grant(8, 100)) // its checkpoint is in the same request
			c.run(10*time.Second - 2*tick)
			c.lose = func(from, _ port.MemberID, payload []byte) bool { return from == 1 && isAppend(payload) }
			first, second := c.testMember(2).propose(revoke(7)),
				c.testMember(2).propose(grant(7, one.newTTL))
			if c.run(10 * time.Millisecond); one.waits {
				l.propose(put("a", 0))
				l.propose(put("b", 0))
			}
			if c.run(4 * tick); l.member.proposals.QueuedInTerm() != one.waits {
				t.Fatalf("the checkpoint waits: %v", !one.waits)
			}
			c.lose = nil
			c.until("both are applied", func() bool { return first.come() && second.come() })
			if first.err != nil || second.err != nil {
				t.Fatal(first.err, second.err)
			}
			c.until("the other lease has its checkpoint", func() bool { held, _ := l.lease(8); return held.Remaining > 0 })
			asked, renewal := c.now(), l.renew(7)
			if c.until("it is renewed", renewal.come); renewal.value != one.newTTL {
				t.Fatalf("TTL %d, error %v", renewal.value, renewal.err)
			}
			l.kill()
			next := c.leader()
			c.until("the lease ends", func() bool { return !next.has(7) })
			if lived := int64(c.since(asked) / time.Second); lived < one.newTTL || lived > one.newTTL+5 {
				t.Errorf("it has ended %d s after a renewal for %d s", lived, one.newTTL)
			}
		})
	}
}

// An alarm that refuses the end of leases keeps them; when it is gone, they end.
func TestLease_ARefusedEndIsTriedAgain(t *testing.T) {
	c := newCluster(t, 1, nil)
	l := c.elect(1)
	l.apply(grant(7, 2))
	alarm := func(action pb.AlarmRequest_AlarmAction) *pb.InternalRaftRequest {
		return &pb.InternalRaftRequest{Alarm: &pb.AlarmRequest{Action: action, Alarm: pb.AlarmType_CORRUPT}}
	}
	l.apply(alarm(pb.AlarmRequest_ACTIVATE))
	c.run(5 * time.Second)
	if !l.has(7) {
		t.Fatal("nothing was refused")
	}
	l.apply(alarm(pb.AlarmRequest_DEACTIVATE))
	c.run(2 * time.Second)
	if l.has(7) {
		t.Error("the lease does not end")
	}
}

func TestLease_RemainingTTLOutlivesLeaders(t *testing.T) {
	c := newCluster(t, 3, func(c *core.Config) { c.LeaseCheckpointInterval = 2 * time.Second })
	old := c.elect(1)
	old.apply(grant(7, 30))
	granted := c.now()
	// Each leader checkpoints: what is left grows by no more than the time an election gives, and what is not yet written down.
	for leader := range port.MemberID(3) {
		l := c.elect(leader + 1)
		c.run(5 * time.Second)
		spent := int64(c.since(granted) / time.Second)
		if at := l.timeToLive(7); at.Granted != 30 || at.Remaining < 30-spent-1 || at.Remaining > 30-spent+2*int64(leader)+1 {
			t.Errorf("after %d s and %d changes: %+v", spent, leader, at)
		}
	}
	c.until("the lease ends", func() bool { return !c.testMember(1).has(7) })
	if d := c.since(granted); d < 30*time.Second || d > 36*time.Second {
		t.Errorf("it ended after %v", d)
	}
}

// A renewal that is acknowledged holds under the next leader, too: a checkpoint from before it is taken back first.
func TestLease_RenewalTakesBackTheCheckpoint(t *testing.T) {
	for _, through := range []port.MemberID{1, 2} {
		c := newCluster(t, 3, func(c *core.Config) { c.LeaseCheckpointInterval = 2 * time.Second })
		l := c.elect(1)
		l.apply(grant(7, 10))
		c.until("a checkpoint is applied", func() bool { held, _ := c.testMember(3).lease(7); return held.Remaining > 0 && held.Remaining < 7 })
		asked := c.now()
		o := c.testMember(through).renew(7)
		again := c.testMember(3).renew(7)
		c.until("the renewals are answered", func() bool { return o.come() && again.come() })
		if o.value != 10 || again.value != 10 || o.err != nil || again.err != nil {
			t.Fatalf("TTL %d and %d, errors %v and %v", o.value, again.value, o.err, again.err)
		}
		if held, _ := l.lease(7); held.Remaining != 0 {
			t.Fatalf("acknowledged while the log has the lease at %d s", held.Remaining)
		}
		l.kill()
		next := c.leader()
		if at := next.timeToLive(7); at.Remaining < 10-int64(c.since(asked)/time.Second) {
			t.Errorf("the next leader gives it %+v", at)
		}
		c.run(10*time.Second - c.since(asked))
		if !next.has(7) {
			t.Error("it ended before the TTL that was acknowledged")
		}
	}
}

// A new leader may have what was acknowledged in its log, and not know yet that it is committed.
func TestLease_ANewLeaderCatchesUpBeforeItKeepsDeadlines(t *testing.T) {
	c := newCluster(t, 3, func(c *core.Config) { c.LeaseCheckpointInterval = 2 * time.Second })
	l := c.elect(1)
	l.apply(grant(7, 10))
	c.until("a checkpoint is applied", func() bool { held, _ := c.testMember(3).lease(7); return held.Remaining > 0 && held.Remaining < 5 })
	appends := 0
	c.lose = func(from, _ port.MemberID, payload []byte) bool {
		if from != 1 || appends == 2 {
			return from == 1
		}
		if isAppend(payload) {
			appends++
		}
		return false
	}
	o := l.renew(7)
	c.until("the renewal is answered", o.come)
	for _, id := range []port.MemberID{2, 3} {
		if held, _ := c.testMember(id).lease(7); held.Remaining == 0 {
			t.Fatalf("member %d has applied it: nothing is tried", id)
		}
	}
	asked := c.now()
	l.kill()
	next := c.leader()
	c.run(10*time.Second - c.since(asked))
	if o.value != 10 || !next.has(7) {
		t.Errorf("acknowledged %d s; the lease lives: %v", o.value, next.has(7))
	}
}

// A checkpoint that is on its way when a renewal comes would be the last word of the log, if it were not taken back.
func TestLease_RenewalTakesBackACheckpointOnItsWay(t *testing.T) {
	c := newCluster(t, 3, func(c *core.Config) { c.LeaseCheckpointInterval = 2 * time.Second })
	l := c.elect(1)
	c.until("the format version is raised", func() bool { return l.member.machine.Format() == format.Newest })
	l.apply(grant(7, 10))
	c.lose = func(from, _ port.MemberID, payload []byte) bool { return from == 1 && isAppend(payload) }
	c.until("a checkpoint is proposed", func() bool { return l.member.proposals.Pending() > 0 })
	o := l.renew(7)
	c.run(500 * time.Millisecond)
	if o.come() {
		t.Fatalf("acknowledged with a checkpoint on its way: TTL %d, error %v", o.value, o.err)
	}
	c.lose = nil
	c.until("the renewal is answered", o.come)
	if held, _ := l.lease(7); o.value != 10 || held.Remaining != 0 {
		t.Errorf("TTL %d, error %v, and in the log %d s", o.value, o.err, held.Remaining)
	}
}

// The network repeats and delays. A repeated question renews nothing, a late answer answers nothing.
func TestLease_RepeatedAndLateMessages(t *testing.T) {
	c := newCluster(t, 3, nil)
	l := c.elect(1)
	l.apply(grant(7, 30))
	var questions, answers [][]byte
	c.lose = func(from, to port.MemberID, payload []byte) bool {
		if wire.Kind(payload) == wire.KindLease {
			questions = append(questions, payload)
		}
		if wire.Kind(payload) == wire.KindLeaseResp {
			answers = append(answers, payload)
		}
		return false
	}
	f := c.testMember(2)
	first := f.renew(7)
	c.until("the renewal is answered", first.come)
	c.run(4 * time.Second)
	if len(questions) != 1 || len(answers) != 1 {
		t.Fatalf("%d questions, %d answers", len(questions), len(answers))
	}
	// Repeated late: the answer is given again, and nothing is renewed.
	c.deliver(2, 1, questions[0])
	c.run(100 * time.Millisecond)
	if at := l.timeToLive(7); at.Remaining > 26 {
		t.Errorf("a repeated question renewed the lease: %+v", at)
	}
	if len(answers) != 2 || string(answers[0]) != string(answers[1]) {
		t.Errorf("%d answers, want the first again", len(answers))
	}
	// The next question moves the leader's memory on; then the first is of the past.
	second := f.renew(7)
	c.until("the second renewal is answered", second.come)
	third := f.renew(7)
	c.until("the third renewal is answered", third.come)
	c.run(4 * time.Second)
	n := len(answers)
	c.deliver(2, 1, questions[0])
	c.deliver(1, 2, answers[0])
	// Nor does a question for another term count.
	late, _ := lease.DecodeRequest(questions[len(questions)-1])
	late.Term, late.Sequence = late.Term-1, late.Sequence+1
	c.deliver(2, 1, late.Encode())
	c.run(100 * time.Millisecond)
	if at := l.timeToLive(7); at.Remaining > 26 || len(answers) != n {
		t.Errorf("messages of the past: %+v, %d answers more", at, len(answers)-n)
	}
	for _, o := range []*outcome[int64]{first, second, third} {
		if o.times != 1 || o.value != 30 {
			t.Errorf("answered %d times, TTL %d", o.times, o.value)
		}
	}
}

// Lost questions and answers are made up for.
func TestLease_LostMessagesAreSentAgain(t *testing.T) {
	c := newCluster(t, 3, nil)
	l := c.elect(1)
	l.apply(grant(7, 60))
	lost := map[byte]int{}
	c.lose = func(_, _ port.MemberID, payload []byte) bool {
		if k := wire.Kind(payload); (k == wire.KindLease || k == wire.KindLeaseResp) && lost[k] == 0 {
			lost[k]++
			return true
		}
		return false
	}
	o := c.testMember(2).renew(7)
	c.until("the renewal is answered", o.come)
	if o.value != 60 || lost[wire.KindLease] != 1 || lost[wire.KindLeaseResp] != 1 {
		t.Errorf("TTL %d, error %v, lost %v", o.value, o.err, lost)
	}
	if n := l.member.leaseLeader.Counts().Renewed; n != 1 {
		t.Errorf("renewed %d times", n)
	}
}

func TestLease_QuestionsEndWithTheMember(t *testing.T) {
	c := newCluster(t, 3, nil)
	c.elect(1).apply(grant(7, 60))
	f := c.testMember(2)
	f.cut = true
	o := f.renew(7)
	f.turn(func() { f.member.Stop(func() {}) })
	if !o.come() || !errors.Is(o.err, core.ErrStopped) {
		t.Errorf("came: %v, error %v", o.come(), o.err)
	}
	if o = f.renew(7); !errors.Is(o.err, core.ErrStopped) {
		t.Errorf("after the stop: error %v", o.err)
	}
}

func TestLease_TooManyQuestionsAreRefused(t *testing.T) {
	c := newCluster(t, 3, func(c *core.Config) { c.MaxPendingLeaseOps = 3 })
	c.elect(1)
	f := c.testMember(2)
	f.cut = true
	for i := range 5 {
		if o := f.renew(7); (i >= 3) != errors.Is(o.err, rpctypes.ErrGRPCRequestTooManyRequests) {
			t.Errorf("question %d: error %v", i, o.err)
		}
	}
}

func TestLease_ManyMembersChooseIDsThatDiffer(t *testing.T) {
	c := newCluster(t, 3, nil)
	c.elect(1)
	seen := map[int64]bool{}
	for round := range 2 {
		for _, s := range c.members {
			for range 50 {
				id := s.apply(grant(0, 60)).Response.(*pb.LeaseGrantResponse).GetID()
				if id <= 0 || seen[id] {
					t.Fatalf("id %d", id)
				}
				seen[id] = true
			}
		}
		if round == 0 {
			s := c.testMember(3)
			s.kill()
			s.open()
			c.run(time.Second)
		}
	}
}

func TestLease_ManyEndInOrderAndWithoutHaste(t *testing.T) {
	const most, n = 500, 1500
	c := newCluster(t, 3, func(c *core.Config) { c.Limits.ExpiriesPerTick = most })
	l := c.elect(1)
	l.turn(func() {
		for i := range int64(n) {
			l.member.Propose(core.Priority{}, grant(i+1, 2), func(core.Applied, error) {})
		}
	})
	c.until("they are granted", func() bool { return l.member.leaseLeader.Counts().Granted == n })
	c.until("they ended", func() bool { return l.member.views.Published().LeaseCount() == 0 })
	next, largest := int64(1), 0
	for _, e := range l.entries {
		if e.batch == nil {
			continue
		}
		ends := request.RevokedLeases(e.batch.Requests)
		largest = max(largest, len(ends))
		for _, id := range ends {
			if id != next {
				t.Fatalf("lease %d ended where %d was to", id, next)
			}
			next++
		}
	}
	if next != n+1 || largest > most {
		t.Errorf("%d ended, up to %d in one batch", next-1, largest)
	}
}

func TestLease_IsCounted(t *testing.T) {
	c := newCluster(t, 3, nil)
	l := c.elect(1)
	for id, ttl := range []int64{2, 60, 60, 60} {
		l.apply(grant(int64(id+1), ttl))
	}
	l.apply(revoke(2))
	for _, s := range c.members {
		c.until("a lease is renewed", s.renew(1).come)
	}
	c.run(3 * time.Second)
	s := l.member.Status()
	if n := s.Leases; n.Granted != 4 || n.Renewed != 3 || n.Revoked != 2 || n.Expired != 1 {
		t.Errorf("counted: %+v", n)
	}
	l.cut = true
	c.until("it leads no more", func() bool { return !l.leads() })
	if now := l.member.Status().LeasesHeld; s.LeasesHeld != 2 || now != 0 {
		t.Errorf("it keeps %d deadlines as leader, and %d after that", s.LeasesHeld, now)
	}
}
