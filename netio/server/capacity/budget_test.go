package capacity

import (
	"math"
	"testing"

	"github.com/detcd/detcd/node/space"
)

func TestMemoryBudget(t *testing.T) {
	const gb = 1 << 30
	for _, c := range []struct{ asked, limit, installed, want int64 }{
		{0, gb, 16 * gb, gb / 2},
		{0, math.MaxInt64, 16 * gb, 4 * gb},
		{0, math.MaxInt64, 0, 0}, // unknown: any
		{100, gb, 16 * gb, 100},
		{-1, gb, 16 * gb, 0},
	} {
		if got := memoryBudget(c.asked, c.limit, c.installed); got != c.want {
			t.Errorf("asked for %d, limit %d, installed %d: %d, want %d", c.asked, c.limit, c.installed, got, c.want)
		}
	}
	for asked, want := range map[int64]int64{0: 0, gb: gb, -1: math.MaxInt64} {
		if got := historyBudget(asked); got != want {
			t.Errorf("asked for %d: %d for history, want %d", asked, got, want)
		}
	}
	if got := installedMemory(); got < 0 || got > 0 && got < 64<<20 {
		t.Errorf("the machine says that it has %d bytes of memory", got)
	}
}

func TestCacheBudget_YieldsUnderALimit(t *testing.T) {
	const mb = 1 << 20
	for _, c := range []struct{ configured, limit, used, want int64 }{
		{0, 64 << 30, 100 * mb, 1024 * mb},
		{0, 2048 * mb, 100 * mb, 256 * mb},
		{0, 2048 * mb, 760 * mb, 100 * mb},
		{0, 2048 * mb, 1024 * mb, 0},
		{0, 128 * mb, 20 * mb, 0},
		{16 << 30, unbounded, 100 * mb, 4096 * mb},
		{16 << 30, 2048 * mb, 100 * mb, 256 * mb},
		{40 * mb, unbounded, 100 * mb, 10 * mb},
	} {
		m := &Memory{configuredBudget: c.configured, used: func() int64 { return c.used }}
		m.limits.Store(&memoryLimits{Limit: space.Limit{Bytes: c.limit}})
		if got := m.CacheBudget(); got != c.want {
			t.Errorf("%+v: the cache gets %d MiB", c, got/mb)
		}
	}
}
