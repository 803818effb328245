package node

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// The last entries of a leader that was left alone may never be committed. They count only for who asks for all.
func TestRead_WhatIsCertain(t *testing.T) {
	c := newCluster(t, 3, nil)
	l := c.elect(1)
	for i := range 3 {
		l.apply(put(fmt.Sprint("k", i), 0))
	}
	c.run(2 * time.Second) // now it is on the disk that they are committed
	c.seat(2).kill()
	c.seat(3).kill()
	l.propose(put("alone", 0))
	c.run(100 * time.Millisecond)
	l.kill()
	for certain, want := range map[bool]int64{true: 4, false: 5} {
		h, err := Read(l.config(), l.ports(), certain)
		if err != nil {
			t.Fatal(err)
		}
		if err := h.Check(); err != nil {
			t.Error(err)
		}
		if h.State.Revision() != want || h.Revision != want || len(h.Members) != 3 {
			t.Errorf("certain %v: revision %d, want %d; %+v", certain, h.Revision, want, h.Remains)
		}
	}
}

// Who needs nobody else has all that is in its log, also before it has noted so.
func TestRead_AMemberAloneIsCertain(t *testing.T) {
	c := newCluster(t, 1, nil)
	l := c.elect(1)
	l.apply(put("k", 0))
	l.kill()
	for _, certain := range []bool{true, false} {
		if h, err := Read(l.config(), l.ports(), certain); err != nil || h.State.Revision() != 2 {
			t.Errorf("certain %v: %+v, error %v", certain, h, err)
		}
	}
}

// A member that runs writes its snapshot anew under the same name, and removes the files that the
// old one has named. Nothing is lost by that.
func TestRead_TakesNoRemovedFileForALoss(t *testing.T) {
	const keys = 100
	c := newCluster(t, 1, smallFiles)
	s := c.leader().raised()
	s.putLarge(0, keys)
	s.thinOut(keys)
	s.turn(s.member.snapshots.renew)
	c.until("it has saved", func() bool { return !s.member.snapshots.saving() })
	before := s.names("snap-")
	h, err := Read(s.config(), s.ports(), false)
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	if c.run(10 * time.Second); !slices.Equal(s.names("snap-"), before[len(before)-1:]) {
		t.Fatalf("%q has become %q", before, s.names("snap-"))
	}
	if err := h.Whole(true); err == nil || !strings.Contains(err.Error(), "try again") || h.Dropped.Any() {
		t.Errorf("%d values are dropped, error %v", len(h.Dropped.Values), err)
	}
}
