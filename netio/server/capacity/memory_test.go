package capacity

import (
	"runtime"
	"testing"

	"github.com/detcd/detcd/node/space"
)

// What was granted a moment ago is not in use yet, and counts all the same: many clients may ask at once.
func TestMemory_FitsBelowNineTenthsOfTheLimit(t *testing.T) {
	m := &Memory{used: func() int64 { return 500 }}
	m.limits.Store(&memoryLimits{Limit: space.Limit{Bytes: 1000}})
	if !m.Fits(400) || m.Fits(401) {
		t.Error("of 900 bytes, 500 are in use")
	}
}

func TestInUse_GrowsWithWhatIsInUse(t *testing.T) {
	runtime.GC()
	before := InUse()
	held := make([]byte, 64<<20)
	for i := 0; i < len(held); i += 4096 {
		held[i] = 1
	}
	runtime.GC()
	if after := InUse(); after < before+32<<20 {
		t.Errorf("%d bytes are in use, and %d before 64 MiB more", after, before)
	}
	runtime.KeepAlive(held)
	held = nil
	for range 64 {
		held = append(held[:0], make([]byte, 1<<20)...) // garbage
	}
	runtime.GC()
	if after := InUse(); after > before+32<<20 {
		t.Errorf("%d bytes are in use, and %d before there was garbage", after, before)
	}
}
