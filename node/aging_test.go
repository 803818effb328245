package node

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/storage"
	"github.com/detcd/detcd/statemachine/store"
)

// A short history stays in memory. Of a long one a part stays, and the rest outlives a restart.
func TestAging_OfShortAndLongHistory(t *testing.T) {
	const most = 64 << 10
	c := newCluster(t, 1, func(c *core.Config) { c.Limits.HistoryBytes, c.SnapshotEntries = most, 50 })
	s, puts := c.leader(), 0
	value := func(i int) string { return fmt.Sprintf("%500d", i) }
	putUpTo := func(n int) {
		for ; puts < n; puts++ {
			s.apply(putValue("k", value(puts)))
		}
		c.run(time.Second)
	}
	if putUpTo(100); len(s.names("values-")) > 0 {
		t.Errorf("%d bytes of history are too many for the memory", s.member.History())
	}
	if putUpTo(400); s.member.History() > most/storage.HistoryKeepDivisor || s.member.History() == 0 {
		t.Errorf("history takes %d bytes of memory", s.member.History())
	}
	s.reopened()
	c.until("all is applied", func() bool { return s.member.machine.Revision() > int64(puts) })
	for i := range puts {
		at := store.Revision{Main: int64(i) + 2}
		kv, err := s.member.machine.Published().ValueAt([]byte("k"), at)
		if err != nil || !strings.Contains(string(kv), value(i)) {
			t.Fatalf("at revision %d the value is %q, error %v", at.Main, kv, err)
		}
	}
}

// A start would take long over history that the snapshot only names, so a compaction replaces it.
func TestAging_ACompactionBringsASnapshot(t *testing.T) {
	const due = 256 << 10
	c := newCluster(t, 1, func(c *core.Config) { c.Limits.HistoryBytes, c.SnapshotBytes = 1, due })
	s := c.leader()
	for i := 0; i < 3*due/1000 || s.member.storage.Stats().AppliedBytes > 0; i++ {
		s.apply(putValue("k", strings.Repeat("v", 1000)))
	}
	c.run(time.Second)
	before := s.member.log.Snapshot()
	if before.Bytes >= due {
		t.Fatalf("the snapshot has %d bytes, and should name its values", before.Bytes)
	}
	s.apply(compact(s.member.machine.Revision(), false))
	if c.run(time.Second); s.member.log.Snapshot().Index == before.Index {
		t.Error("a compaction brings no snapshot")
	}
}
