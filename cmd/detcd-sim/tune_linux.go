//go:build linux && (amd64 || arm64)

package main

import (
	"runtime"
	"runtime/debug"
	"syscall"
)

// The state of a run is a few megabytes only, which the garbage collector would look through again
// and again. So a ballast counts as in use: addresses that are never touched, and take none of the
// machine's memory. It is so large because the runtime keeps a tenth of what is in use for later.
// With less it gives memory back after each large run, and the system has to clear it for the next.
const (
	ballastChunks, chunkBytes = 8, 256 << 20
	// gcPercent of the ballast may lie. More costs more than it saves: the processor's caches
	// hold less of the memory that is used again.
	gcPercent = 8
)

// tuneMemory also has the system give this process memory in pages of megabytes, where it does so
// for those who ask. With small pages the processor spends a fifth of its time on finding them.
// They are asked for in a piece that is garbage at once: whatever is made from then on lies there.
func tuneMemory() (ballast any) {
	debug.SetGCPercent(gcPercent)
	chunks := make([][]byte, ballastChunks)
	for i := range chunks {
		chunks[i] = make([]byte, chunkBytes)
	}
	_ = syscall.Madvise(make([]byte, chunkBytes), syscall.MADV_HUGEPAGE) // slower without, no more
	runtime.GC()
	return chunks
}
