package node_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/storage/values"
)

// The last entries of a leader that was left alone may never be committed. They count only for who asks for all.
func TestRead_WhatIsCertain(t *testing.T) {
	c := node.NewCluster(t, 3, nil)
	l := c.Elect(1)
	for i := range 3 {
		l.Apply(node.Put(fmt.Sprint("k", i), 0))
	}
	c.Run(2 * time.Second) // now it is on the disk that they are committed
	c.TestMember(2).Kill()
	c.TestMember(3).Kill()
	l.Propose(node.Put("alone", 0))
	c.Run(100 * time.Millisecond)
	l.Kill()
	for certain, want := range map[bool]int64{true: 4, false: 5} {
		h, err := offline.Read(l.Config(), l.Ports(), certain)
		if err != nil {
			t.Fatal(err)
		}
		if err := h.Check(); err != nil {
			t.Error(err)
		}
		if h.State.Revision() != want || h.Revision != want || len(h.Members) != 3 {
			t.Errorf("certain %v: revision %d, want %d; %+v", certain, h.Revision, want,
				h.DataSummary)
		}
	}
}

// Who needs nobody else has all that is in its log, also before it has noted so.
func TestRead_AMemberAloneIsCertain(t *testing.T) {
	c := node.NewCluster(t, 1, nil)
	l := c.Elect(1)
	l.Apply(node.Put("k", 0))
	l.Kill()
	for _, certain := range []bool{true, false} {
		if h, err := offline.Read(l.Config(), l.Ports(), certain); err != nil || h.State.Revision() != 2 {
			t.Errorf("certain %v: %+v, error %v", certain, h, err)
		}
	}
}

// A member that runs writes its snapshot anew under the same name, and removes the files that the
// old one has named. Nothing is lost by that.
func TestRead_TakesNoRemovedFileForALoss(t *testing.T) {
	const keys = 100
	c := node.NewCluster(t, 1, node.SmallFiles)
	s := c.Leader().Raised()
	s.PutLarge(0, keys)
	s.ThinOut(keys)
	s.RenewSnapshot()
	before := s.Names("snap-")
	h, err := offline.Read(s.Config(), s.Ports(), false)
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	if c.Run(10 * time.Second); !slices.Equal(s.Names("snap-"), before[len(before)-1:]) {
		t.Fatalf("%q has become %q", before, s.Names("snap-"))
	}
	if err := h.CheckComplete(true); err == nil || !strings.Contains(err.Error(), "retry") || h.Dropped.Any() {
		t.Errorf("%d values are dropped, error %v", len(h.Dropped.Values), err)
	}
}

func TestOpen_AHarmedFileCostsOnlyItsValues(t *testing.T) {
	for name, harm := range node.Harms {
		t.Run(name, func(t *testing.T) {
			c := node.NewCluster(t, 1, node.Outsiding)
			c.Filled(40)
			s := c.TestMember(1)
			pieces := len(s.View().Extents(2))
			s.Kill()
			lost := harm(s, values.Name(2), pieces)
			held, err := offline.Read(s.Config(), s.Ports(), false)
			if err != nil {
				t.Fatalf("the tools refuse the disk: %v", err)
			}
			if err := held.Check(); err == nil {
				t.Error("the tools find nothing wrong")
			}
			s.Open()
			if got := s.Unreadable(40); len(got) != lost {
				t.Errorf("%d values were hit, and these can't be read: %v", lost, got)
			}
			c.Leader().Apply(node.PutValue("more", "v"))
		})
	}
}
