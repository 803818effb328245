package node

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/integrity"
	"github.com/detcd/detcd/node/port"
)

// scrubbed is a cluster whose members read their disks all the time. It has some entries, in several segments, and a snapshot.
func scrubbed(t *testing.T, n int) *cluster {
	t.Helper()
	c := newCluster(t, n, func(c *core.Config) {
		c.ScrubInterval, c.Limits.ScrubPause, c.SegmentBytes, c.SnapshotEntries, c.RetainBytes = time.Second, time.Millisecond, 16<<10, 20, 1<<20
	})
	l := c.leader()
	for i := range 50 {
		l.apply(put(fmt.Sprint("k", i%10, strings.Repeat("x", 1000)), 0))
	}
	return c
}

// flip damages a byte in the middle of what a file holds.
func (s *testMember) flip(name string) {
	b := s.disk.Content(name)
	end := len(b)
	for end > 0 && b[end-1] == 0 {
		end--
	}
	b[end/2] ^= 16
}

// reopened starts the member anew from its disk, which must be in order.
func (s *testMember) reopened() {
	s.c.t.Helper()
	s.kill()
	s.open()
}

func TestScrub_RepairsWhatItFinds(t *testing.T) {
	for _, test := range []struct {
		name string
		pick func(s *testMember) string
	}{
		{"the snapshot", func(s *testMember) string { return s.names("snap-")[0] }},
		{"a segment that only followers may want", func(s *testMember) string { return s.names("wal-")[0] }},
		{"the newest segment", func(s *testMember) string { return slices.Max(s.names("wal-")) }},
	} {
		for _, busy := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, busy %v", test.name, busy), func(t *testing.T) {
				c := scrubbed(t, 3)
				s := c.testMember(2)
				c.run(5 * time.Second)
				if len(s.damaged) > 0 || s.member.scrubber.Passes() == 0 {
					t.Fatalf("before anything is wrong, %d passes have found %q", s.member.scrubber.Passes(), s.damaged)
				}
				damaged := test.pick(s)
				s.flip(damaged)
				repaired := func() bool { // a busy member may have taken another snapshot before it has seen the damage
					return !s.member.scrubber.Repairing() && (slices.Contains(s.repaired, damaged) || busy && !slices.Contains(s.names(damaged), damaged))
				}
				for i := 0; busy && i < 100 && !repaired(); i++ {
					c.leader().apply(put(fmt.Sprint("more", i), 0))
					c.run(100 * time.Millisecond)
				}
				c.until("the damage is repaired", repaired)
				if !slices.Equal(s.damaged, s.repaired) || len(s.lines[port.Error]) != len(s.damaged) {
					t.Errorf("found damaged: %q; the log says %q", s.damaged, s.lines[port.Error])
				}
				applied := s.member.Status().Applied
				s.reopened()
				c.until("the member has all that it had", func() bool { return s.member.Status().Applied >= applied })
			})
		}
	}
}

// The damage is in entries that are not committed, and can't be for as long as the others are away: they are in no snapshot yet.
func TestScrub_KeepsWhatIsNotCommitted(t *testing.T) {
	c := scrubbed(t, 3)
	l := c.leader()
	for _, s := range c.members {
		s.cut = s != l
	}
	o := l.propose(put("uncommitted", 0))
	c.run(500 * time.Millisecond)
	damaged := slices.Max(l.names("wal-"))
	l.flip(damaged)
	c.until("the damage is found", func() bool { return len(l.damaged) > 0 })
	c.run(5 * time.Second)
	if !slices.Contains(l.names("wal-"), damaged) {
		t.Fatalf("%s is gone, though it has an entry that nothing else on the disk has", damaged)
	}
	for _, s := range c.members {
		s.cut = false
	}
	c.until("the damage is repaired", func() bool { return !slices.Contains(l.names("wal-"), damaged) })
	c.until("the request has its answer", o.come)
}

// A single member repairs the loss of a closed segment without waiting for the next pass.
func TestScrub_RepairsALostClosedSegmentPromptly(t *testing.T) {
	for name, harm := range map[string]func(s *testMember, file string){
		"truncated": func(s *testMember, file string) { s.disk.Truncate(file, 0) },
		"deleted":   func(s *testMember, file string) { _ = s.disk.Remove(file) },
	} {
		for segment := range 2 {
			t.Run(fmt.Sprint(name, segment), func(t *testing.T) {
				c := newCluster(t, 1, func(c *core.Config) {
					c.ScrubInterval = time.Hour
					c.SegmentBytes = 16 << 10
				})
				s := c.leader()
				for i := range 50 {
					s.apply(put(fmt.Sprint("k", i, strings.Repeat("x", 1000)), 0))
				}
				want := s.member.machine.Revision()
				file := s.names("wal-")[segment]
				harm(s, file)
				c.run(2 * integrity.SizeCheckInterval)
				if !slices.Equal(s.repaired, []string{file}) {
					t.Fatalf("found %q, repaired %q", s.damaged, s.repaired)
				}
				s.reopened()
				c.until("all puts are back", func() bool { return s.member.machine.Revision() == want })
			})
		}
	}
}
