package node

import (
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/statemachine/logentry"
)

// Raft asks for a snapshot within ApplyConfChange, as a follower's old entries can't be read just
// when the leader applies a put and a removal in one turn.
func TestMembership_ASnapshotWithinAChangeIsWhole(t *testing.T) {
	c := newCluster(t, 5, keepOnDisk)
	l, f := c.elect(1).raised(), c.testMember(5)
	c.run(time.Second)
	f.cut = true
	l.fill(300)
	for _, name := range l.names("wal-")[:3] {
		clear(l.disk.Content(name)[200:])
	}
	history := l.hang(&l.member.ports.HistoryLane)
	f.cut = false
	c.until("old entries are being read", func() bool { return len(history.jobs) > 0 })
	c.run(10 * hop)

	log := l.hang(&l.member.ports.WALLane)
	l.propose(put("a", 0))
	l.propose(put("b", 0))
	removal := l.change(logentry.Remove, 4)
	c.run(20 * hop)
	history.release()
	c.run(5 * hop)
	log.release()
	c.until("4 is removed", removal.come)
	c.until("5 is level", level(l, f))
	f.reopened()
	if got, want := f.voters(), []uint64{1, 2, 3, 5}; !slices.Equal(got, want) {
		t.Errorf("raft's voters at 5 are %v, want %v", got, want)
	}
}

// An earlier build may have stored a snapshot with the configuration before its last change.
func TestMembership_AStoredConfigurationIsNotBelieved(t *testing.T) {
	c := newCluster(t, 3, keepLittle)
	l, f := c.elect(1).raised(), c.testMember(3)
	f.cut = true
	l.member.machine.SetConfState(
		core.EncodeConfState(&raftpb.ConfState{Voters: []uint64{1, 2, 3, 4}}))
	l.outpace()
	f.cut = false
	c.until("3 is level", level(l, f))
	l.reopened()
	for _, s := range []*testMember{l, f} {
		if got, want := s.voters(), []uint64{1, 2, 3}; !slices.Equal(got, want) {
			t.Errorf("raft's voters at %d are %v, want %v", s.id, got, want)
		}
	}
}
