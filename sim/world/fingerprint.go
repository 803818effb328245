package world

import "math/bits"

// fingerprint is a rolling hash of all events, in order. It is not cryptographic: only accidental
// collisions must be unlikely.
type fingerprint struct {
	sum uint64
}

func (f *fingerprint) mix(x uint64) {
	h := (f.sum ^ x) * 0x9e3779b97f4a7c15
	f.sum = (bits.RotateLeft64(h, 29) ^ h>>32) * 0xbf58476d1ce4e5b9
}
