package transport

import (
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/detcd/detcd/internal/e2e/processtest"
)

// noisy has a station be reached through a line on which bits flip for as long as on is set: about one in some thousand bytes, in both directions. It returns the URL of
// that line.
func noisy(t *testing.T, s *station, on *atomic.Bool) string {
	t.Helper()
	line, url := newProxy(t, s)
	line.Set(processtest.Fault{Tap: func(data []byte, _ bool) {
		for b := range slices.Chunk(data, 4<<10) {
			if on.Load() && rand.N(3) == 0 {
				b[rand.N(len(b))] ^= 1 << rand.N(8)
			}
		}
	}})
	return url
}
