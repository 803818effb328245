package world

import "github.com/detcd/detcd/sim/prng"

// By default each part of the world draws from a stream, so one message less shifts all that the
// network draws later. For a run that is to be changed bit by bit, chance can follow from place and
// time in the place of that: then what is left happens as before.

// ByPlace has chance follow from place and time, and from a number. 0: from streams.
func (w *World) ByPlace(salt uint64) { w.salt = salt }

// The time in which a place has the same luck. Things that come a little sooner or later have the
// same, too.
const (
	worldWindowBits  = 24 // of nanoseconds: 17 ms
	memberWindowBits = 27 // 134 ms
)

// PlaceOf returns the source for what is drawn at a place now. That is the given one, where chance
// is drawn from streams.
func (w *World) PlaceOf(s *prng.Source, place uint64) *prng.Source {
	if w.salt == 0 {
		return s
	}
	return prng.At((w.salt<<32^w.seed<<16^place)*0xd6e8feb86659fd93 ^ uint64(w.now)>>worldWindowBits)
}

// Draws is an io.Reader for what members draw themselves: each has its own luck.
type Draws struct {
	w         *World
	stream    *prng.Source
	streamKey [2]uint64 // the member and the time that the stream is for
}

// Draws returns a reader that draws from a stream.
func (w *World) Draws(stream *prng.Source) *Draws { return &Draws{w: w, stream: stream} }

// Read implements io.Reader. It never fails.
func (d *Draws) Read(p []byte) (int, error) {
	if w := d.w; w.salt != 0 {
		key := [2]uint64{1, uint64(w.now) >> memberWindowBits}
		if w.acting != nil {
			key[0] += w.acting.id
		}
		if d.streamKey != key { // else it goes on, as who draws may not like the first numbers
			d.streamKey, d.stream = key, prng.At((w.salt<<32^w.seed<<16^key[0])*0xd6e8feb86659fd93^key[1])
		}
	}
	return d.stream.Read(p)
}
