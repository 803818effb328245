package logentry

import (
	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine/format"
)

// maxScratchLen is the maximum number of requests that a Scratch keeps memory for.
var maxScratchLen = mark.NewThreshold("entry.maxScratchLen", 1, 512)

// Scratch decodes short-lived proposals, and reuses the memory of their requests. Without reuse,
// decoded requests are a seventh of the garbage that a put causes. The zero value is ready for use.
type Scratch struct {
	// Invariant: the elements between the length and the capacity are zero.
	slab []putRequest
}

// Decode is like the function Decode. The proposal's requests are valid until the next call of
// Decode or Forget.
func (s *Scratch) Decode(data []byte, known format.Version) (*Proposal, error) {
	s.Forget()
	return decode(data, known, s)
}

// Forget drops all references to the last decoded entry.
func (s *Scratch) Forget() {
	clear(s.slab)
	s.slab = s.slab[:0]
}

// alloc returns memory for up to n requests. It returns nil if s is nil.
func (s *Scratch) alloc(n int) []putRequest {
	if s == nil {
		return nil
	}
	n = min(n, maxScratchLen.Get())
	if n > cap(s.slab) {
		s.slab = make([]putRequest, 0, min(2*n, maxScratchLen.Get()))
	}
	s.slab = s.slab[:n]
	return s.slab
}
