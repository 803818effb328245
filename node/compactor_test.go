package node

import (
	"github.com/detcd/detcd/node/core"
	"testing"
	"time"
)

// compacted is the revision to which a member's history is compacted, 0 if it is not.
func (s *testMember) compacted() int64 { return max(0, s.member.machine.CompactRevision()) }

// write puts a key each second, for so many seconds, and returns the revision at the end of each.
func (s *testMember) write(seconds int) (revisions []int64) {
	for range seconds {
		s.apply(put("a", 0))
		s.c.run(time.Second - s.c.now()%time.Second)
		revisions = append(revisions, s.member.machine.Revision())
	}
	return revisions
}

func TestCompactor_KeepsHistoryByTime(t *testing.T) {
	c := newCluster(t, 3, func(c *core.Config) { c.History.Time = 10 * time.Second })
	l := c.leader()
	begin := l.member.machine.Revision()
	l.write(9)
	if l.compacted() != 0 {
		t.Fatalf("compacted to %d before the member has run for ten seconds", l.compacted())
	}
	l.write(3)
	first := l.compacted()
	if first == 0 || first > begin+3 {
		t.Errorf("compacted to %d after twelve seconds, and there were the revisions from %d on, one a second", first, begin)
	}
	l.write(7)
	if l.compacted() != first {
		t.Errorf("compacted to %d and to %d within ten seconds", first, l.compacted())
	}
	l.write(5)
	if to := l.compacted(); to < first+8 || to > first+12 {
		t.Errorf("compacted to %d, and ten seconds later to %d", first, to)
	}
}

// The new leader has noted revisions while it followed, so it need not wait.
func TestCompactor_ANewLeaderGoesOn(t *testing.T) {
	c := newCluster(t, 3, func(c *core.Config) { c.History.Time = 10 * time.Second })
	l := c.leader()
	l.write(9)
	next := c.testMember(l.id%3 + 1)
	l.kill()
	c.elect(next.id)
	next.write(4)
	if next.compacted() == 0 {
		t.Error("a member that has run for more than ten seconds leads, and has not compacted")
	}
}

// Of five hours one is compacted at a time, once the first five have passed.
func TestCompactor_CompactsAtLeastOnceAnInterval(t *testing.T) {
	c := newCluster(t, 1, func(c *core.Config) { c.History.Time, c.Limits.CompactionInterval = 20*time.Second, 5*time.Second })
	l := c.leader()
	l.write(18)
	if l.compacted() != 0 {
		t.Fatalf("compacted to %d before the member has run for twenty seconds", l.compacted())
	}
	l.write(4)
	first := l.compacted()
	l.write(5)
	if to := l.compacted(); first == 0 || to < first+3 || to > first+7 {
		t.Errorf("compacted to %d, and five seconds later to %d", first, to)
	}
}

func TestCompactor_KeepsANumberOfRevisions(t *testing.T) {
	c := newCluster(t, 1, func(c *core.Config) { c.History.Revisions, c.Limits.CompactionCheck = 10, 30*time.Second })
	l := c.leader()
	at := l.write(28)
	if l.compacted() != 0 {
		t.Fatalf("compacted to %d before the first check", l.compacted())
	}
	l.write(4)
	if to := l.compacted(); to < at[27]-10 || to > at[27]-6 {
		t.Errorf("compacted to %d, where revision %d was the newest", to, at[27]+2)
	}
}

func TestHistory_IsKeptByOneOfTheTwo(t *testing.T) {
	for _, h := range []core.History{{Time: -1}, {Revisions: -1}, {Time: time.Hour, Revisions: 1}} {
		if _, err := (core.Config{ID: 1, ClusterID: 1, History: h}).WithDefaults(); err == nil {
			t.Errorf("%+v is taken", h)
		}
	}
}
