package entry

import "github.com/detcd/detcd/statemachine/format"

// Scratch decodes envelopes that are needed for a moment only. Their requests take the same memory
// each time: else they are a seventh of the garbage of a put. The zero value is ready.
type Scratch struct {
	// room is in use up to its length, and zero beyond it.
	room []putRequest
}

// scratchMost is for how many requests of an envelope memory is kept.
const scratchMost = 512

// Decode is the function Decode. The envelope's requests are void after Forget or the next Decode.
func (s *Scratch) Decode(data []byte, known format.Version) (*Envelope, error) {
	s.Forget()
	return decode(data, known, s)
}

// Forget lets go of the data that was decoded last.
func (s *Scratch) Forget() {
	clear(s.room)
	s.room = s.room[:0]
}

// take returns room for n requests, or for fewer. A nil Scratch has none.
func (s *Scratch) take(n int) []putRequest {
	if s == nil {
		return nil
	}
	if n = min(n, scratchMost); n > cap(s.room) {
		s.room = make([]putRequest, 0, min(2*n, scratchMost))
	}
	s.room = s.room[:n]
	return s.room
}
