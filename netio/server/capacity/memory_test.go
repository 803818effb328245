package capacity

import (
	"runtime"
	"testing"
	"time"

	"github.com/detcd/detcd/node/space"
)

// What was granted a moment ago is not in use yet, and counts all the same: many clients may ask at once.
func TestMemory_CountsWhatItHasJustGranted(t *testing.T) {
	used, now := int64(500), time.Unix(1, 0)
	m := &Memory{used: func() int64 { return used }, now: func() time.Time { return now }}
	m.bounds.Store(&bounds{Limit: space.Limit{Bytes: 1000}})
	if !m.Take(100) || m.Take(150) {
		t.Error("of 900 bytes 500 are in use; an answer takes twice its size")
	}
	now = now.Add(2 * time.Second)
	if !m.Take(150) {
		t.Error("the first answer was sent long ago")
	}
	if m.Return(100); m.Take(100) {
		t.Error("what has settled was returned in the place of what has not")
	}
	if m.Return(150); !m.Take(200) {
		t.Error("what was returned still counts")
	}
	used, now = 901, now.Add(2*time.Second)
	if m.Take(0) {
		t.Error("more than the limit is in use")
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
