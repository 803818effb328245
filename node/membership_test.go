package node

import (
	"errors"
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/statemachine"
)

// Raft asks for a snapshot within ApplyConfChange, as a follower's old entries can't be read just
// when the leader applies a put and a removal in one turn.
func TestMembership_ASnapshotWithinAChangeIsWhole(t *testing.T) {
	c := newCluster(t, 5, keepOnDisk)
	l, f := c.elect(1).raised(), c.seat(5)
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
	removal := l.change(statemachine.Remove, 4)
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
	l, f := c.elect(1).raised(), c.seat(3)
	f.cut = true
	l.member.machine.SetConfState(encodeConfState(&raftpb.ConfState{Voters: []uint64{1, 2, 3, 4}}))
	l.outpace()
	f.cut = false
	c.until("3 is level", level(l, f))
	l.reopened()
	for _, s := range []*seat{l, f} {
		if got, want := s.voters(), []uint64{1, 2, 3}; !slices.Equal(got, want) {
			t.Errorf("raft's voters at %d are %v, want %v", s.id, got, want)
		}
	}
}

// Two of five founders have not started. Without one of the others, nobody could let them in.
func TestMembership_ARemovalLeavesAMajorityThatHasBegun(t *testing.T) {
	c := newSeats(t, 5, nil)
	for _, s := range c.seats[:3] {
		s.open()
	}
	l := c.elect(1)
	o := l.change(statemachine.Remove, 3)
	if c.until("it is answered", o.come); !errors.Is(o.err, statemachine.ErrNotEnoughStarted) {
		t.Fatalf("the removal is answered %v", o.err)
	}
	c.seat(4).open()
	c.until("4 is level", level(l, c.seat(4)))
	c.seat(5).open()
	l.changed(statemachine.Remove, 3)
	l.apply(put("a", 0))
}

// Of two members one is lost as its removal is asked for. So the log has a removal that leaves one
// member, and is never committed.
func TestStandAlone_CommitsAnOpenChange(t *testing.T) {
	c := newCluster(t, 2, nil)
	one := c.elect(1).raised()
	c.seat(2).kill()
	removal := one.change(statemachine.Remove, 2)
	c.until("the removal is given up", removal.come)
	one.kill()
	if _, changed, err := StandAlone(one.config(), one.ports()); !changed || err != nil {
		t.Fatalf("changed: %v, error %v", changed, err)
	}
	one.open()
	c.leader()
}

// The members that were thrown out may be a majority that goes on. No start listens to them.
func TestStandAlone_TheOthersAreNeverHeard(t *testing.T) {
	c := newCluster(t, 3, nil)
	one := c.elect(1).raised()
	one.kill()
	if _, _, err := StandAlone(one.config(), one.ports()); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		one.open()
		if len(one.peers) != 2 || !one.peers[0].Removed || !one.peers[1].Removed {
			t.Errorf("after the first turn of a start, the network is told %+v", one.peers)
		}
		c.run(3 * time.Second)
		one.kill()
	}
}

// The one that is left has the last put in its log, but has not heard that it is committed.
func TestStandAlone_KeepsWhatWasAcknowledged(t *testing.T) {
	c := newCluster(t, 3, nil)
	lost, two := c.elect(1).raised(), c.seat(2)
	last := lost.apply(put("a", 0)).Index
	for _, s := range c.seats {
		s.kill()
	}
	left, changed, err := StandAlone(two.config(), two.ports())
	if !changed || err != nil || left.Index != last || left.Committed != last-1 || left.Revision != 2 {
		t.Fatalf("left: %+v, changed: %v, error %v; the put is entry %d", left, changed, err, last)
	}
	two.open()
	if c.leader(); !two.holds("a") {
		t.Error("the put is lost")
	}
	two.kill()
	if _, changed, err := StandAlone(two.config(), two.ports()); changed || err != nil {
		t.Fatalf("a second time: changed: %v, error %v", changed, err)
	}
	two.open()
	lost.open()
	c.until("who comes back is sent away", func() bool { return errors.Is(lost.failed, ErrRemoved) })

	// The cluster grows again. Who has its own removal in its log can't stand alone.
	four := two.addLearner()
	two.changed(statemachine.Promote, four.id)
	four.changed(statemachine.Remove, two.id)
	c.until("the removed one ends", func() bool { return two.failed != nil })
	two.kill()
	if _, _, err := StandAlone(two.config(), two.ports()); !errors.Is(err, ErrNotAlone) {
		t.Errorf("after its removal: %v", err)
	}
}
