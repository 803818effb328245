//go:build !detcd_interleave

// Package atomic mirrors sync/atomic. With the build tag detcd_interleave, each operation is a
// scheduling point: see package interleave.
package atomic

import "sync/atomic"

// The types that are shared between turns and other goroutines.
type (
	Bool           = atomic.Bool
	Int64          = atomic.Int64
	Uint32         = atomic.Uint32
	Pointer[T any] = atomic.Pointer[T]
)
