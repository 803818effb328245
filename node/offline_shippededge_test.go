package node_test

import (
	"errors"
	"testing"
	"time"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/offline"
)

// An entry has the time of its proposer, which no name of an object shows.
func TestShipped_AFollowersClockThatWasAhead(t *testing.T) {
	c, l := node.NewShippingCluster(t, 3)
	f := c.Seat(l.Config().ID%3 + 1)
	f.Skew(48 * time.Hour)
	f.Overwrites(1)
	f.Skew(0)
	for range 5 {
		l.Overwrites(1)
		c.Run(time.Minute)
	}
	at, revision := offline.Moment{Time: l.Date().Add(-time.Second)}, l.View().Revision()
	l.Overwrites(1)
	c.Run(time.Minute)
	restoresAs(t, c, at, revision)
}

// No note follows the log while a base is owed, so that base ends with the same entry.
func TestShipped_ALateBaseIsNoWrongClock(t *testing.T) {
	c, l := node.NewShippingCluster(t, 1)
	c.Run(time.Minute)
	l.Overwrites(1)
	c.Until("the log is there, and not noted", func() bool {
		return lastHistory(t, c).Catalog.End().Revision == l.View().Revision()
	})
	l.Kill()
	l.Open()
	l.EndsNoBase()
	c.Run(2 * time.Minute)
	at, revision := offline.Moment{Time: l.Date()}, l.View().Revision()
	c.Run(time.Minute)
	l.EndsBases()
	c.Run(time.Minute)
	l.Overwrites(1)
	c.Run(time.Minute)
	restoresAs(t, c, at, revision)
}

// afterAWrongBase returns a cluster whose former leader has shipped a base of a corrupt state.
func afterAWrongBase(t *testing.T) *node.Cluster {
	for second := range 10 {
		c, wrong := node.NewShippingCluster(t, 3)
		for range 30 + second {
			wrong.Overwrites(1)
			c.Run(time.Second)
		}
		wrong.Strays()
		wrong.Overwrites(1)
		wrong.OwesBase()
		c.Until("it has ended", func() bool { return errors.Is(wrong.Failure(), node.ErrDiffers) })
		wrong.Kill()
		c.Run(10 * time.Minute)
		bases := lastHistory(t, c).Catalog.Bases
		if bases[len(bases)-1].Revision > c.Leader().View().Revision() {
			return c
		}
	}
	t.Fatal("no wrong base is shipped")
	return nil
}

func TestShipped_VerifyNamesAWrongBase(t *testing.T) {
	c := afterAWrongBase(t)
	l := c.Leader()
	for range 5 {
		l.Overwrites(1)
		c.Run(time.Minute)
	}
	restoresAs(t, c, offline.Moment{}, l.View().Revision())
	found, err := lastHistory(t, c).Verify(offline.Means{})
	if err != nil || found.Spans[len(found.Spans)-1].To.Revision != l.View().Revision() {
		t.Errorf("it blames %v, and offers %v (%v)", found.Bad, found.Spans, err)
	}
}
