package node

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire"
)

// One member's data is put back from an old copy while all are down, so that no leader remembers what it had. What its former run has proposed must
// not answer what this run proposes: the member finds out, and ends.
func TestMember_EndsWhereItsDataIsAnOldCopy(t *testing.T) {
	for name, x := range map[string]struct {
		change func(*core.Config)
		lost   int    // requests of the run that the copy lacks, which never came to the leader
		former int    // its requests after these
		ask    string // the key that is asked for after, with a number at its end
	}{
		"the others send the log":     {nil, 0, 10, "after"},
		"the others send a snapshot":  {keepLittle, 0, 60, "after"},
		"its next requests were lost": {keepLittle, 8, 60, "after"},
		"it has proposed more":        {nil, 0, 1, "after"},
		"it asks for the same again":  {nil, 0, 10, "former"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 3, x.change)
			l, s := c.elect(1), c.testMember(2)
			l.apply(put("before", 0))
			c.run(time.Second)
			s.kill()
			old := s.disk.Clone()
			s.open()
			for range x.lost {
				c.until("it knows the leader", func() bool { return s.member.env.Leader() != 0 })
				s.cut = true
				o := s.propose(put("lost", 0))
				c.until("the request is given up", o.come)
				s.cut = false
			}
			for i := range x.former {
				s.apply(put(fmt.Sprint("former", i), 0))
			}
			c.run(time.Second)
			for _, testMember := range c.members {
				testMember.kill()
			}
			s.disk = old
			c.lose = func(_, _ port.MemberID, p []byte) bool { return wire.Kind(p) == wire.KindLastRun }
			s.open()
			// Asked before it hears of any leader, so that what was in the log before can be taken for the answer.
			asked := []*outcome[core.Applied]{s.propose(put(x.ask+"0", 0)),
				s.propose(put(x.ask+"1", 0))}
			for _, testMember := range c.members {
				if testMember != s {
					testMember.open()
				}
			}
			c.elect(1)
			c.run(5 * time.Second)
			if !errors.Is(s.failed, core.ErrStaleData) || !strings.Contains(s.failed.Error(), "old copy") || !strings.Contains(s.failed.Error(), "put the right data directory back") {
				t.Errorf("failed with %v", s.failed)
			}
			for i, o := range asked {
				if o.come() && o.err == nil {
					t.Errorf("request %d was answered by entry %d, which is not its own", i, o.value.Index)
				}
			}
			c.testMember(1).apply(put("others go on", 0))
		})
	}
}

// Members 1 and 2 commit a write while 3 is down. An old copy of 2 must not elect 3.
func TestOldCopy_ExitsBeforeItVotes(t *testing.T) {
	for name, settle := range map[string]time.Duration{
		"3 has applied the evidence": time.Second,
		"3 has only logged it":       0,
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 3, nil)
			one, two, three := c.elect(1).raised(), c.testMember(2), c.testMember(3)
			c.run(time.Second)
			two.kill()
			old := two.disk.Clone()
			two.open()
			two.apply(put("evidence", 0))
			c.run(settle)
			three.kill()
			one.apply(put("acknowledged", 0))
			one.kill()
			two.kill()

			two.disk = old
			two.open()
			three.open()
			c.run(10 * time.Second)
			if !errors.Is(two.failed, core.ErrStaleData) {
				t.Fatalf("the old copy has failed with %v", two.failed)
			}
			one.open()
			c.until("3 has the acknowledged write", func() bool { return three.holds("acknowledged") })
		})
	}
}

// A volume snapshot hears an append before the heartbeat that exposes it, and has a request.
// The operator then puts the right directory back, as advised. That has the same incarnation.
func TestOldCopy_DoesNotCondemnTheRightDirectory(t *testing.T) {
	c := newCluster(t, 3, nil)
	one, two := c.elect(1).raised(), c.testMember(2)
	c.run(time.Second)
	old := two.disk.Clone()
	one.apply(put("later", 0))
	c.run(time.Second)
	two.kill()
	right := two.disk

	two.disk = old
	c.lose = func(_, to port.MemberID, p []byte) bool {
		return to == 2 && isRaft(p, raftpb.MsgHeartbeat)
	}
	two.open()
	two.propose(put("publish", 0))
	one.apply(put("load", 0))
	c.run(20 * hop)
	c.lose = nil
	c.until("the copy is exposed", func() bool { return errors.Is(two.failed, core.ErrStaleData) })
	two.kill()

	two.disk = right
	two.failed = nil
	two.open()
	c.run(5 * time.Second)
	if errors.Is(two.failed, core.ErrStaleData) {
		t.Errorf("the right directory is condemned: %v", two.failed)
	}
}

// A follower that only lags looks like an old copy at first. Its requests must not wait for a tick,
// which some deployments set to ten seconds.
func TestOldCopy_ALaggingFollowerProposesOnceItHasCaughtUp(t *testing.T) {
	c := newCluster(t, 3, func(c *core.Config) { c.TickInterval = 2 * time.Second })
	l, f := c.elect(1), c.testMember(2)
	f.kill()
	l.apply(put("missed", 0))
	f.open()
	f.turn(func() { f.member.PeerConnected(3, c.testMember(3).formats) }) // as after its dial
	l.propose(put("next", 0))
	for end := c.now() + time.Second; !f.member.inbox.LogSuspect(); {
		if c.now() > end {
			t.Fatal("the follower has not doubted its log")
		}
		c.run(10 * time.Microsecond)
	}
	own := f.propose(put("own", 0))
	if c.run(time.Second / 4); !own.come() || own.err != nil {
		t.Errorf("before a tick, the request has %d results, error %v", own.times, own.err)
	}
}
