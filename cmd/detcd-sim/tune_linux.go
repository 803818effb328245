//go:build linux && (amd64 || arm64)

package main

import (
	"runtime"
	"runtime/debug"
	"syscall"
)

// A run's live heap is only a few megabytes, so the GC would scan it very often. The ballast
// prevents that: it is never touched, and takes no physical memory. It is large because the runtime
// retains a tenth of the heap in use. With a smaller ballast, the runtime releases memory after
// each large run, and the kernel must zero it again.
const (
	ballastChunks, chunkBytes = 8, 256 << 20
	// gcPercent bounds garbage relative to the ballast. More is slower, as less of the reused
	// memory fits in the CPU caches.
	gcPercent = 8
)

// tuneMemory allocates the ballast, and requests transparent huge pages. With small pages, TLB
// misses take a fifth of the CPU time. The advised chunk is garbage at once, so later allocations
// reuse it.
func tuneMemory() (ballast any) {
	debug.SetGCPercent(gcPercent)
	chunks := make([][]byte, ballastChunks)
	for i := range chunks {
		chunks[i] = make([]byte, chunkBytes)
	}
	// A failure only costs speed.
	_ = syscall.Madvise(make([]byte, chunkBytes), syscall.MADV_HUGEPAGE)
	runtime.GC()
	return chunks
}
