package mark

import "testing"

// poisoning is set in every test binary, and by the simulator.
var poisoning = testing.Testing()

// PoisonBuffers makes Recycle overwrite buffers, as it does in tests. Call it during
// initialization.
func PoisonBuffers() { poisoning = true }

// Recycle marks the end of the use of b's bytes, and returns b[:0] for the next use. Tests and
// seeds overwrite the bytes, so that a reference that outlives them fails every time, and not only
// when another user of the buffer happens to come first.
func Recycle(b []byte) []byte {
	if poisoning {
		poison(b)
	}
	return b[:0]
}

// poison writes a byte that is invalid in most of detcd's encodings, unlike zero.
func poison(b []byte) {
	for n := copy(b, "\xdb"); n < len(b); {
		n += copy(b[n:], b[:n])
	}
}
