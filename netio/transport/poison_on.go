//go:build race || detcd_interleave

package transport

// poisonArena overwrites released buffers in test builds, so that a late read damages a message.
const poisonArena = true
