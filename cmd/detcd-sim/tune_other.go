//go:build !linux || !(amd64 || arm64)

package main

import "runtime/debug"

// tuneMemory makes the GC run less often, and allocates a ballast. A run's live heap is only a few
// megabytes, and would be scanned very often.
func tuneMemory() (ballast any) {
	debug.SetGCPercent(200)
	return make([]byte, 40<<20)
}
