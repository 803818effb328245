//go:build !race && !detcd_interleave

package transport

const poisonArena = false
