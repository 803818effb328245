//go:build detcd_interleave

package store

import (
	"testing"

	"github.com/detcd/detcd/internal/interleave/explore"
)

// A reader sees one of the locations that a value has had, never a mix of two.
func TestInterleave_RecordIsRewrittenBesideAReader(t *testing.T) {
	explore.Run(t, 3000, func(s *explore.Schedule) {
		var o externalValues
		slot := o.add(valueLocation{kv: []byte("v")})
		move := func(n uint32) {
			now := &valueLocation{extent: Extent{n, n, int64(n)}, size: n, chain: n, main: int64(n)}
			o.replace(slot, o.slot(slot).Load(), now)
		}
		move(1)
		s.Explore()
		s.Go("reader", func() {
			h := o.slot(slot).Load()
			if h == nil {
				s.Errorf("the slot seems free")
				return
			}
			n := h.size
			if h.extent != (Extent{n, n, int64(n)}) || h.main != int64(n) || h.seq != uint64(n)+1 {
				s.Errorf("the slot has %+v", *h)
			}
		})
		move(2)
		move(3)
		s.Wait()
	})
}
