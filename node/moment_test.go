package node

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/statemachine/format"
)

// timed is a cluster that keeps its past, and whose entries say when they were proposed. The key k
// is "old", and each member has noted that. Member 1 leads.
func timed(t *testing.T, members int, change func(*Config)) (*cluster, *seat) {
	t.Helper()
	c := newCluster(t, members, func(c *Config) {
		c.RetainLog = Retained{Bytes: 1 << 30}
		change(c)
	})
	l := c.elect(1)
	c.until("the format is the newest", func() bool { return l.member.machine.Format() == format.Newest })
	l.putK("old")
	c.run(2 * writeNotesEvery)
	return c, l
}

// aroundATime gives k a value before a time, and another one after it.
func (s *seat) aroundATime() Moment {
	s.putK("as of then")
	s.c.run(3 * time.Second)
	then := Moment{Time: s.Date()}
	s.c.run(3 * time.Second)
	s.putK("later")
	return then
}

// catchUp starts a member again, and waits until it has noted that it has all of the leader's.
func (s *seat) catchUp(leader *seat) {
	s.open()
	s.c.until("it has caught up", func() bool { return s.member.machine.Revision() == leader.member.machine.Revision() })
	s.c.run(2 * writeNotesEvery)
}

// A member's notes say when it applied an entry. That may be long after the entry was acknowledged.
func TestStateAt_ATimeAtWhichTheMemberWasStopped(t *testing.T) {
	c, l := timed(t, 3, func(*Config) {})
	away := c.seat(3)
	away.kill()
	then := l.aroundATime()
	away.catchUp(l)
	for _, s := range c.seats {
		if value, _ := s.wound(then); value != "as of then" {
			t.Errorf("from member %v, k is %q", s.id, value)
		}
	}
}

// The member made notes, and then went on without Config.RetainLog.
func TestStateAt_ATimeAfterTheLastNote(t *testing.T) {
	c, l := timed(t, 1, func(*Config) {})
	l.kill()
	c.config.RetainLog = Retained{}
	l.open()
	then := c.elect(1).aroundATime()
	if value, _ := l.wound(then); value != "as of then" {
		t.Errorf("k is %q", value)
	}
}

// Where neither a note nor an entry tells what was there at a time, no other state is given for it.
func TestStateAt_RefusesATimeThatNothingTellsOf(t *testing.T) {
	refused := func(t *testing.T, s *seat, at Moment) {
		t.Helper()
		if m, err := StateAt(s.config(), s.ports(), at); err == nil {
			t.Errorf("it gives revision %d", m.Revision())
		} else if !errors.Is(err, ErrNoMoment) {
			t.Errorf("error %v", err)
		}
	}
	t.Run("a snapshot has taken the place of the entries", func(t *testing.T) {
		c, l := timed(t, 3, pastConfig(Retained{Bytes: 1 << 30}))
		away := c.seat(3)
		away.kill()
		then := l.aroundATime()
		for i := range 200 {
			l.putK(fmt.Sprintf("%100d", i))
		}
		c.run(3 * time.Second)
		away.catchUp(l)
		refused(t, away, then)
		l.putK("after the snapshot")
		c.run(time.Second)
		refused(t, away, then)
	})
	t.Run("the log is an earlier copy", func(t *testing.T) {
		c, l := timed(t, 3, func(*Config) {})
		away := c.seat(3)
		away.kill()
		ports := away.ports()
		ports.WALDisk = away.disk.Clone()
		then := l.aroundATime()
		away.catchUp(l)
		if _, err := StateAt(away.config(), ports, then); !errors.Is(err, ErrNoMoment) {
			t.Errorf("error %v", err)
		}
	})
}

// Entries without a time may have been acknowledged while this member was away, whatever follows them.
func TestStateAt_RefusesATimeBeforeEntriesWithoutOne(t *testing.T) {
	c := newSeats(t, 3, func(c *Config) { c.RetainLog = Retained{Bytes: 1 << 30} })
	for _, s := range c.seats {
		s.known = format.Authors - 1
		s.open()
	}
	l, away := c.elect(1), c.seat(3)
	l.putK("old")
	c.run(2 * writeNotesEvery)
	away.kill()
	then := l.aroundATime()
	away.catchUp(l)
	_, err := StateAt(away.config(), away.ports(), then)
	if !errors.Is(err, ErrNoMoment) || !strings.Contains(err.Error(), "it had revision 2 then") {
		t.Errorf("error %v", err)
	}
}
