//go:build !linux || !(amd64 || arm64)

package main

import "runtime/debug"

// tuneMemory lets garbage lie. The state of a run is a few megabytes only, which would be looked
// through again and again. So a ballast counts as in use, too.
func tuneMemory() (ballast any) {
	debug.SetGCPercent(200)
	return make([]byte, 40<<20)
}
