//go:build !detcd_interleave

// Package sync mirrors the standard package. With the build tag detcd_interleave, each lock
// acquisition is a scheduling point: see package interleave.
package sync

import "sync"

// The types that turns and other goroutines share.
type (
	Cond      = sync.Cond
	Mutex     = sync.Mutex
	Once      = sync.Once
	Pool      = sync.Pool
	RWMutex   = sync.RWMutex
	WaitGroup = sync.WaitGroup
)
