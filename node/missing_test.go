package node

import (
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/integrity"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/values"
	"github.com/detcd/detcd/node/wire"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/store"
)

// filled puts n large values, and waits until only the files have them: a snapshot names them all.
func (c *cluster) filled(n int) {
	c.t.Helper()
	l := c.leader().raised()
	for i := range n {
		l.apply(putValue(fmt.Sprintf("k%04d", i), incompressible(i, 500)))
	}
	c.run(5 * time.Second)
	l.apply(putValue("small", ""))
	c.run(time.Second)
	for _, s := range c.members {
		s.turn(s.member.storage.RenewSnapshot)
	}
	c.run(time.Second)
}

// unreadable are the keys of filled whose values the member can't read.
func (s *testMember) unreadable(n int) (keys []int) {
	for i := range n {
		key, at := fmt.Appendf(nil, "k%04d", i), store.Revision{Main: int64(i + 2)}
		if kv, _ := s.member.machine.Published().ValueAt(key, at); kv == nil {
			keys = append(keys, i)
		}
	}
	return keys
}

// harms are what may happen to a file of values. Each is given the number of pieces in the file,
// and returns how many it has cost.
var harms = map[string]func(s *testMember, file string, pieces int) int{
	"cut": func(s *testMember, file string, _ int) int {
		s.disk.Put(file, s.disk.Content(file)[:len(s.disk.Content(file))-1])
		return 1
	},
	"removed": func(s *testMember, file string, pieces int) int {
		if err := s.disk.Remove(file); err != nil {
			s.c.t.Fatal(err)
		}
		return pieces
	},
}

// Nobody reads the values, and the next scrub is an hour away.
func TestOpen_HasAHarmedFileRepairedAtOnce(t *testing.T) {
	for name, harm := range harms {
		t.Run(name, func(t *testing.T) {
			c := outsiders(t)
			c.filled(40)
			s := c.testMember(2)
			pieces := len(s.member.machine.Published().Extents(2))
			s.kill()
			lost := harm(s, values.Name(2), pieces)
			s.open()
			c.until("all is repaired", func() bool { return len(s.repaired) == lost })
			if got := s.unreadable(40); len(got) > 0 {
				t.Errorf("these can't be read: %v", got)
			}
		})
	}
}

// The newest files are gone, so the disk does not tell which numbers were used.
func TestOpen_GivesOutNoNumberThatTheSnapshotNames(t *testing.T) {
	mark.Named("startup gave a new value file the number of a missing one").Expect(t)
	for _, early := range []bool{false, true} {
		t.Run(fmt.Sprint("values are written as the snapshot is read: ", early), func(t *testing.T) {
			c := newCluster(t, 1, outsiding)
			c.filled(40)
			s := c.testMember(1)
			if early { // these stay in memory, so the next snapshot has them whole
				c.config.Limits.ValueMemory = math.MaxInt32
				s.reopened()
				c.filled(10)
				c.config.Limits.ValueMemory = 1
			}
			gone := s.names("values-")[1:]
			s.kill()
			for _, file := range gone {
				harms["removed"](s, file, 0)
			}
			s.open()
			if written := len(s.names("values-")) > 1; written != early {
				t.Fatalf("the start has left %q", s.names("values-"))
			}
			c.filled(10)
			for _, file := range s.names("values-") {
				if slices.Contains(gone, file) {
					t.Errorf("there is another %s", file)
				}
			}
		})
	}
}

// The member reads a deleted file as before, as it has it open. Its next start could not.
func TestScrub_WritesADeletedFileAnew(t *testing.T) {
	c := newCluster(t, 1, func(c *core.Config) {
		outsiding(c)
		c.ScrubInterval, c.Limits.ScrubPause = 10*time.Second, time.Millisecond
	})
	c.filled(40)
	s := c.testMember(1)
	for _, when := range []string{"written", "found"} {
		harms["removed"](s, values.Name(2), 0)
		if got := s.unreadable(40); len(got) > 0 {
			t.Errorf("of a file that was %s in this run, these can't be read: %v", when, got)
		}
		c.run(30 * time.Second)
		s.reopened()
		c.run(time.Second)
	}
	if got := s.unreadable(40); len(got) > 0 {
		t.Errorf("after a restart these can't be read: %v", got)
	}
}

// The others don't answer at first, as after a start. Nobody reads the values.
func TestValueRepair_AsksAgainSoonAfterSilence(t *testing.T) {
	c, l := withColdValue(t, 3, format.Newest)
	spoilCold(l)
	c.lose = func(_, _ port.MemberID, p []byte) bool { return wire.Kind(p) == wire.KindValue }
	o := l.propose(keepValue("cold"))
	c.until("the value is given up", o.come)
	c.lose = nil
	if c.run(2 * integrity.RetryTicks * tick); o.err == nil || len(l.repaired) != 1 {
		t.Errorf("error %v; %d values are repaired", o.err, len(l.repaired))
	}
}
