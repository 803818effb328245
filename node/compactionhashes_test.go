package node

import (
	"fmt"
	"testing"

	"github.com/detcd/detcd/node/internal/integrity"
)

// Each member remembers what the last ten revisions hashed to before the history was compacted to them, and holds no view for that any longer than it takes.
func TestPointHashes_TheLastTenAreRemembered(t *testing.T) {
	c := newCluster(t, 3, nil)
	l := c.leader()
	var want []PointHash
	for i := range integrity.MaxCompactionHashes + 2 {
		l.apply(put(fmt.Sprint("k", i%5), 0))
		l.apply(put("other", 0))
		at := l.member.machine.Revision() - 1
		v := l.member.AcquireView()
		hash, compacted, err := v.HashKV(at)
		v.Release()
		if err != nil {
			t.Fatal(err)
		}
		want = append(want, PointHash{Revision: at, Compacted: compacted, Hash: hash})
		l.apply(compact(at, false))
		c.until("all have hashed it", func() bool {
			for _, s := range c.seats {
				status := s.member.Status()
				if got, known := status.PointHash(at); !known || got != want[i] {
					return false
				}
			}
			return true
		})
	}
	for _, s := range c.seats {
		status := s.member.Status()
		for i, p := range want {
			if got, known := status.PointHash(p.Revision); known != (i >= 2) || known && got != p {
				t.Errorf("member %d has %v, %t for %v", s.id, got, known, p)
			}
		}
		if status.PinnedViews != 0 {
			t.Errorf("member %d holds %d views", s.id, status.PinnedViews)
		}
	}
}
