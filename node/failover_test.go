package node

import (
	"slices"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire"
)

// Two members that stand for election at once divide the votes. So one that has just said that it would vote for the other one waits, though its own time has come.
func TestFailover_WhoHasGivenItsWordWaits(t *testing.T) {
	c := newCluster(t, 3, nil)
	c.elect(1)
	c.run(time.Second)
	first, second := c.testMember(2), c.testMember(3)
	term := second.member.raft.BasicStatus().GetTerm()
	c.testMember(1).kill()
	// The second one hears of it half a tick earlier, so that it is to stand right after it was asked for its vote.
	second.turn(func() { second.member.Gone(1) })
	c.run(tick/2 - 3*hop)
	first.turn(func() { first.member.Gone(1) })
	succeeds(t, c, term)
}

// Who is asked whom it would vote for says so at once, also while its disk is busy. Else it would
// stand itself in the meantime.
func TestFailover_ABusyDiskHoldsUpNoWord(t *testing.T) {
	c := newCluster(t, 3, nil)
	c.elect(1)
	c.run(time.Second)
	first, second := c.testMember(2), c.testMember(3)
	term := second.member.raft.BasicStatus().GetTerm()
	second.stall(2 * tick)
	c.testMember(1).propose(put("a", 0))
	c.until("the entry is on its way to the second one's disk", func() bool {
		return second.member.log.Busy()
	})
	second.stall(0)
	c.testMember(1).kill()
	for _, s := range []*testMember{first, second} {
		s.turn(func() { s.member.Gone(1) })
	}
	succeeds(t, c, term)
}

// The transfer would pin a view, and compete with the new leader's.
func TestFailover_ADeposedLeaderSendsNoSnapshot(t *testing.T) {
	mark.Named("a leader is deposed in the turn in which Raft requests a snapshot").Expect(t)
	c := newCluster(t, 3, func(c *core.Config) {
		c.SegmentBytes, c.SnapshotBytes, c.RetainBytes, c.CatchUpEntries = 8<<10, 4<<10, 8<<10, 1
	})
	l := c.elect(1).raised()
	c.testMember(3).cut = true
	l.overwrites(200)
	c.run(10 * time.Second)
	term := l.member.env.Term()
	receive := func(from uint64, msg *raftpb.Message) {
		msg.From, msg.To = &from, new(uint64(1))
		payload := wire.Seal(wire.EncodeRaft(msg), l.member.Status().HistoryID)
		l.member.Receive(port.MemberID(from), payload)
	}
	l.turn(func() {
		receive(3, &raftpb.Message{Type: raftpb.MsgAppResp.Enum(), Term: &term, Reject: new(true),
			Index: new(l.member.log.LastIndex()), RejectHint: new(c.testMember(3).member.log.LastIndex())})
		receive(2, &raftpb.Message{Type: raftpb.MsgHeartbeat.Enum(), Term: new(term + 1)})
	})
	if l.snapshotsSent > 0 {
		t.Error("a follower has begun to send a snapshot")
	}
}

// A leader that was paused gets old messages and a request in one turn.
func TestMoveLeader_IsRefusedByALeaderDeposedInThisTurn(t *testing.T) {
	c := newCluster(t, 3, nil)
	l := c.elect(1).raised()
	heartbeat := wire.EncodeRaft(&raftpb.Message{
		Type: raftpb.MsgHeartbeat.Enum(), From: new(uint64(2)), To: new(uint64(1)),
		Term: new(l.member.env.Term() + 1),
	})
	var got error
	l.turn(func() {
		l.member.Receive(2, wire.Seal(heartbeat, l.member.Status().HistoryID))
		l.member.leaderTransfers.Request(2, func(err error) { got = err })
	})
	if got != rpctypes.ErrGRPCNotLeader {
		t.Errorf("got %v, want %v", got, rpctypes.ErrGRPCNotLeader)
	}
}

// Raft alone would wait for one to two election timeouts, at random.
func TestFailover_ASilentLeaderCostsOneElectionTimeout(t *testing.T) {
	c := newCluster(t, 3, nil)
	timeout := c.leader().member.env.ElectionTimeout()
	for round := range 20 {
		c.run(time.Second + time.Duration(round)*7*hop)
		old := c.leader()
		replaced := func() bool {
			return slices.ContainsFunc(c.members, func(s *testMember) bool { return s != old && s.leads() })
		}
		old.cut = true
		if c.run(timeout - 2*tick); replaced() {
			t.Fatalf("round %d: the leader is replaced before its timeout", round)
		}
		if c.run(4 * tick); !replaced() {
			t.Fatalf("round %d: no leader two ticks after the timeout", round)
		}
		old.cut = false
	}
}

// succeeds says that member 2 is elected in the next term, while member 3 does not stand.
func succeeds(t *testing.T, c *cluster, term uint64) {
	t.Helper()
	first, second := c.testMember(2), c.testMember(3)
	for range 4 * tick / hop {
		c.run(hop)
		if s := second.member.raft.BasicStatus(); s.RaftState != raft.StateFollower {
			t.Fatalf("the second one is a %v in term %d", s.RaftState, s.GetTerm())
		}
	}
	if s := first.member.raft.BasicStatus(); s.RaftState != raft.StateLeader || s.GetTerm() != term+1 {
		t.Errorf("the first one is a %v in term %d, want the leader in term %d", s.RaftState, s.GetTerm(), term+1)
	}
}

// phased returns a cluster that member 1 leads. Members 2 and 3 tick so much later than it.
func phased(t *testing.T, second, third time.Duration) *cluster {
	c := newSeats(t, 3, nil)
	c.testMember(1).open()
	for at := time.Duration(0); at < tick; at += hop {
		if at == second {
			c.testMember(2).open()
		}
		if at == third {
			c.testMember(3).open()
		}
		c.run(hop)
	}
	c.elect(1).raised()
	return c
}

// outage cuts off member 1, and returns the time until another one leads. Unless inTurn is set,
// only Raft's random timeouts start elections.
func (c *cluster) outage(inTurn bool) time.Duration {
	old, began := c.testMember(1), c.now()
	old.cut = true
	for !slices.ContainsFunc(c.members[1:], (*testMember).leads) {
		c.run(10 * hop)
		for _, s := range c.members {
			if !inTurn {
				s.member.failover.BeginTerm()
			}
		}
	}
	old.cut = false
	return c.now() - began
}

// The members' ticks are up to a whole tick out of phase, and the turns only half a tick apart.
func TestFailover_TurnsHoldForAnyPhaseOfTheTicks(t *testing.T) {
	for _, test := range []struct {
		name          string
		second, third time.Duration
		thirdLags     bool
	}{
		{"control", 20 * hop, 20 * hop, false},
		{"control, third lags", 20 * hop, 20 * hop, true},
		{"both campaign at once", 70 * hop, 20 * hop, false},
		{"both campaign 1ms apart", 71 * hop, 20 * hop, false},
		{"both campaign 3ms apart", 73 * hop, 20 * hop, false},
		{"first asks too early, third lags", 20 * hop, 80 * hop, true},
	} {
		t.Run(test.name, func(t *testing.T) {
			const rounds = 20
			mean := func(inTurn bool) (sum time.Duration) {
				c := phased(t, test.second, test.third)
				for range rounds {
					c.run(time.Second)
					l := c.elect(1)
					c.run(time.Second)
					c.run(tick - c.now()%tick + 5*hop)
					if test.thirdLags {
						c.lose = func(_, to port.MemberID, p []byte) bool {
							return to == 3 && isAppend(p)
						}
						l.apply(put("k", 0))
						c.lose = nil
					}
					sum += c.outage(inTurn)
				}
				return sum / rounds
			}
			got, raftAlone := mean(true), mean(false)
			t.Logf("mean outage %v; with Raft's timeouts alone %v", got, raftAlone)
			if got > 13*tick {
				t.Error("the outage is far longer than an election timeout")
			}
		})
	}
}

// Raft's quorum check has the same period as the search for a successor, so each phase is tried.
func TestFailover_ALeaderHandsOverInEveryPhaseOfTheQuorumCheck(t *testing.T) {
	for phase := range 10 {
		c := newCluster(t, 3, nil)
		l := c.elect(1).raised()
		l.apply(grant(7, 60))
		c.run(5*time.Second + time.Duration(phase)*tick)
		l.stall(time.Hour)
		l.propose(put("a", 0))
		for range 15 * tick / hop {
			c.run(hop)
			if l.leads() && l.member.env.Successor(0) == 0 {
				t.Fatalf("phase %d: a stop at %v would find no successor", phase, c.now())
			}
		}
		if l.leads() {
			t.Fatalf("phase %d: the member with the hung disk still leads", phase)
		}
		renewal := c.testMember(3).renew(7)
		c.until("the renewal is answered", renewal.come)
		if renewal.err != nil {
			t.Errorf("phase %d: %v", phase, renewal.err)
		}
	}
}

func TestFailover_AClusterThatStartsDoesNotWaitForTheTimeout(t *testing.T) {
	c := newCluster(t, 3, func(c *core.Config) { c.ElectionTicks, c.CampaignAtStart = 250, true })
	c.leader().raised()
	for _, s := range c.members {
		s.kill()
	}
	c.run(time.Second) // for the last heartbeats
	c.testMember(2).open()
	c.run(5 * time.Second)
	c.testMember(3).open()
	c.testMember(1).open()
	c.run(2 * time.Second)
	if !c.hasLeader() {
		t.Fatal("there is no leader two seconds after all members have started")
	}

	// A member that cannot hear the leader yet does not depose it.
	l := c.elect(2)
	term := l.member.Status().Term
	c.testMember(1).kill()
	c.lose = func(from, to port.MemberID, _ []byte) bool { return from == l.id && to == 1 }
	c.testMember(1).open()
	c.run(l.member.env.ElectionTimeout() + 2*time.Second) // its census waits for the leader
	if !l.leads() || l.member.Status().Term != term {
		t.Error("the last member's start has caused an election")
	}
}
