package world

import (
	"github.com/detcd/detcd/sim/world/prng"
)

// By default each component draws from a stream, so removing one message shifts all later draws of
// the network. For a run that is edited step by step, draws can instead be derived from location
// and time. The remaining events then happen as before.

// KeyByLocation derives random draws from location, time and salt. A salt of 0 selects streams.
func (w *World) KeyByLocation(salt uint64) { w.salt = salt }

// The time windows, as log2 of nanoseconds, in which a location gets the same draws. A small shift
// in time thus rarely changes an outcome.
const (
	worldWindowBits  = 24 // 17 ms
	memberWindowBits = 27 // 134 ms
)

// SourceAt returns the random source for a location at the current time. Without KeyByLocation,
// that is s.
func (w *World) SourceAt(s *prng.Source, place uint64) *prng.Source {
	if w.salt == 0 {
		return s
	}
	return prng.At((w.salt<<32^w.seed<<16^place)*0xd6e8feb86659fd93 ^ uint64(w.now)>>worldWindowBits)
}

// Draws is an io.Reader for the members' own random draws. With KeyByLocation, each member has its
// own sequence.
type Draws struct {
	w         *World
	stream    *prng.Source
	streamKey [2]uint64 // the member and time window of stream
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
		if d.streamKey != key { // otherwise continue it, as the caller may reject the first numbers
			d.streamKey, d.stream = key, prng.At((w.salt<<32^w.seed<<16^key[0])*0xd6e8feb86659fd93^key[1])
		}
	}
	return d.stream.Read(p)
}
