package main

import (
	"os"
	"runtime"
	"runtime/debug"
)

// Garbage may lie, up to so many percent of what is in use. The state of a run is a few megabytes
// only, which would be looked through again and again. So ballastBytes more count as in use: memory
// that is never touched, and takes none of the machine's. More garbage than that costs more than it
// saves: the processor's caches hold less of the memory that is used again.
const (
	garbagePercent = 200
	ballastBytes   = 40 << 20
)

// tuneRuntime prepares a process that makes many runs, one after the other. The caller keeps the
// ballast alive until they are over.
func tuneRuntime() (ballast []byte) {
	// There are as many such processes as processors, so each has one. With more, the garbage
	// collector would take time on the others.
	if os.Getenv("GOMAXPROCS") == "" {
		runtime.GOMAXPROCS(1)
	}
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(garbagePercent)
		ballast = make([]byte, ballastBytes)
		useHugePages()
	}
	return ballast
}
