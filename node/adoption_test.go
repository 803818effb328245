package node

import (
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/mark/suite"
	"github.com/detcd/detcd/node/internal/membership"
	"github.com/detcd/detcd/node/internal/wire"
	"github.com/detcd/detcd/statemachine/format"
)

// strand lets member 3 bootstrap by the old rules, and the other two begin a history without it. It
// returns member 3, stopped and upgraded.
func strand(c *cluster, build format.Version) *seat {
	s := c.seat(3)
	s.known = build
	s.open()
	s.isAnswered(2, membership.ProbeResp{}) // by an older build, which is then upgraded
	if s.newlyBorn() {
		c.t.Fatal("the member has not bootstrapped")
	}
	c.run(5 * time.Second) // without pre-vote, its term rises
	s.kill()
	s.known = 0
	c.seat(1).open()
	c.seat(2).open()
	c.elect(1).apply(put("before", 0))
	return s
}

func TestAdoption_JoinsDespiteARestart(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	for _, build := range []format.Version{format.Shadows, 0} {
		for _, noPreVote := range []bool{false, true} {
			for crashAt := time.Duration(0); crashAt < 400*time.Millisecond; crashAt += 5 * work {
				c := newSeats(t, 3, func(c *Config) { c.DisablePreVote = noPreVote })
				s := strand(c, build)
				s.open()
				c.run(crashAt)
				s.kill()
				s.open()
				c.until("it has the data", func() bool { return s.holds("before") })
				c.run(5 * time.Second) // it becomes a voter
				c.seat(1).kill()
				s.kill()
				s.open()
				c.elect(3).apply(put("after", 0))
			}
		}
	}
}

func TestAdoption_AMemberWithDataKeepsItsHistory(t *testing.T) {
	c := newCluster(t, 3, format12)
	s := c.elect(3)
	s.apply(put("first", 0))
	s.kill()
	c.seat(1).wipe()
	c.seat(2).wipe()
	c.run(time.Second)
	c.config.KnownFormat = 0
	c.seat(1).open()
	c.seat(2).open()
	c.elect(1).apply(put("second", 0))
	s.open()
	c.run(10 * time.Second)
	status := s.member.Status()
	if s.failed != nil || status.HistoryID != 0 || len(status.Foreign) == 0 || s.holds("second") {
		t.Errorf("history %x, foreign peers %v, error %v", status.HistoryID, status.Foreign, s.failed)
	}
}

// The member's own vote is still being written when it is admitted, and would complete a quorum.
func TestAdoption_AVoteCountsOnlyInItsHistory(t *testing.T) {
	for delay := range 5 {
		c := newSeats(t, 3, func(c *Config) { c.DisablePreVote = true })
		s := strand(c, format.Shadows)
		s.open()
		c.until("it is admitted", func() bool {
			m, _ := c.seat(1).member.machine.Member(3)
			return m.Disk != 0
		})
		c.run(time.Duration(delay) * hop / 2)
		s.stall(5 * hop)
		s.turn(func() { s.member.raft.StartElection(s) })
		s.receive(2, wire.EncodeRaft(&raftpb.Message{ // late, from a disk that is lost since
			Type: raftpb.MsgVoteResp.Enum(),
			From: new(uint64(2)),
			To:   new(uint64(3)),
			Term: new(s.member.raft.BasicStatus().GetTerm()),
		}))
		c.run(10 * time.Second)
		for _, peer := range c.seats[:2] {
			if peer.failed != nil || !peer.holds("before") {
				t.Errorf("delay %d: member %d has lost a write, or failed: %v", delay, peer.id, peer.failed)
			}
		}
	}
}
