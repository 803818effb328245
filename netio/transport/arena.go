package transport

import (
	"github.com/detcd/detcd/internal/mark"
)

// The arena of a peer doubles from minArenaBytes while messages do not fit. The maximum holds two
// merged appends.
const (
	minArenaBytes = 16 << 10
	maxArenaBytes = 512 << 10
)

// arena holds the messages for one peer that SendEncoded has built, so that they leave no
// garbage.
//
// The peer owns it, and peer.mu guards it. A message is in use until the writer has copied its last
// frame. So the arena is reset only if nothing is queued, and the writer sleeps or requests more
// frames.
type arena struct {
	// buffer's length is the part that is in use.
	buffer []byte
}

// alloc returns an empty buffer with a capacity of size. It comes from the heap if the arena is
// full, as when the peer is slow.
func (a *arena) alloc(size int) []byte {
	if size > cap(a.buffer)-len(a.buffer) {
		if cap(a.buffer) == maxArenaBytes || size > maxArenaBytes {
			return make([]byte, 0, size)
		}
		a.buffer = make([]byte, 0, min(max(2*cap(a.buffer), 2*size, minArenaBytes), maxArenaBytes))
	}
	start := len(a.buffer)
	a.buffer = a.buffer[:start+size]
	return a.buffer[start : start : start+size]
}

// reset releases all buffers that alloc has returned.
func (a *arena) reset() {
	a.buffer = mark.Recycle(a.buffer)
}
