package frontend

import (
	"bytes"
	"testing"
)

func TestReading_TakesRoomOnlyForWhatHasCome(t *testing.T) {
	for _, size := range []int{1, 5, 50_000, 1<<20 + 20} {
		want := make([]byte, size)
		for i := range want {
			want[i] = byte(i % 251)
		}
		m, taken := messageReader{size: size}, 0
		for rest := want; len(rest) > 0; {
			before, n := cap(m.message), min(len(rest), 1+len(m.message)/2)
			m.appendChunk(rest[:n], true)
			if rest = rest[n:]; cap(m.message) != before {
				taken += cap(m.message)
			}
			if cap(m.message) >= growthFactor*(len(m.message)+1) {
				t.Fatalf("room for %d bytes, as %d have come", cap(m.message), len(m.message))
			}
		}
		if !bytes.Equal(m.message, want) || taken > size+size/3 {
			t.Errorf("a message of %d bytes took %d, or is another one", size, taken)
		}
	}
}
