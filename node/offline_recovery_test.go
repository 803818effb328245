package node_test

import (
	"errors"
	"testing"
	"time"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/membership"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// Of two members one is lost as its removal is asked for. So the log has a removal that leaves one
// member, and is never committed.
func TestForceNewCluster_CommitsAnOpenChange(t *testing.T) {
	// Without a gap, as in a shadow, that change is the only reason to act.
	for _, known := range []format.Version{format.Newest, format.Gaps - 1} {
		c := node.NewCluster(t, 2, func(c *core.Config) { c.KnownFormat = known })
		one := c.Elect(1)
		c.Run(5 * time.Second)
		c.TestMember(2).Kill()
		c.Until("the removal is given up", one.Change(logentry.Remove, 2))
		one.Kill()
		if _, changed, err := offline.ForceNewCluster(one.Config(), one.Ports()); !changed ||
			err != nil {
			t.Fatalf("format %d: changed: %v, error %v", known, changed, err)
		}
		one.Open()
		c.Leader()
	}
}

// The members that were thrown out may be a majority that goes on. No start listens to them.
func TestForceNewCluster_TheOthersAreNeverHeard(t *testing.T) {
	c := node.NewCluster(t, 3, nil)
	one := c.Elect(1).Raised()
	one.Kill()
	if _, _, err := offline.ForceNewCluster(one.Config(), one.Ports()); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		one.Open()
		if len(one.Peers()) != 2 || !one.Peers()[0].Removed || !one.Peers()[1].Removed {
			t.Errorf("after the first turn of a start, the network is told %+v", one.Peers())
		}
		c.Run(3 * time.Second)
		one.Kill()
	}
}

// The one that is left has the last put in its log, but has not heard that it is committed.
func TestForceNewCluster_KeepsWhatWasAcknowledged(t *testing.T) {
	c := node.NewCluster(t, 3, nil)
	lost, two := c.Elect(1).Raised(), c.TestMember(2)
	c.Run(time.Second) // the leader's own entries come first
	last := lost.Apply(node.Put("a", 0)).Index
	for _, s := range c.Seats() {
		s.Kill()
	}
	left, changed, err := offline.ForceNewCluster(two.Config(), two.Ports())
	if !changed || err != nil || left.Index != last || left.Committed != last-1 || left.Revision != 2 {
		t.Fatalf("left: %+v, changed: %v, error %v; the put is entry %d", left, changed, err, last)
	}
	two.Open()
	if c.Leader(); !two.Holds("a") {
		t.Error("the put is lost")
	}
	two.Kill()
	// A sole member's data may be an old copy.
	if left, _, err := offline.ForceNewCluster(two.Config(), two.Ports()); !left.GapDue ||
		err != nil {
		t.Fatalf("a second time: %+v, error %v", left, err)
	}
	two.Open()
	lost.Open()
	c.Until("who comes back is sent away", func() bool { return errors.Is(lost.Failure(), membership.ErrRemoved) })

	// The cluster grows again. Who has its own removal in its log can't stand alone.
	four := two.AddLearner()
	two.Changed(logentry.Promote, four.Config().ID)
	four.Changed(logentry.Remove, two.Config().ID)
	c.Until("the removed one ends", func() bool { return two.Failure() != nil })
	two.Kill()
	if _, _, err := offline.ForceNewCluster(two.Config(), two.Ports()); !errors.Is(err, offline.ErrNotSoleVoter) {
		t.Errorf("after its removal: %v", err)
	}
}

func init() {
	node.BeginWith, node.WriteBeginning = offline.SetInitialState, offline.WriteInitialData
}
