package main

import (
	"os"
	"runtime"
)

// tuneRuntime prepares a process that makes many runs, one after the other. The caller keeps the
// ballast alive until they are over.
func tuneRuntime() (ballast any) {
	// There are as many such processes as processors, so each has one. With more, the garbage
	// collector would take time on the others.
	if os.Getenv("GOMAXPROCS") == "" {
		runtime.GOMAXPROCS(1)
	}
	runtime.MemProfileRate = 0 // nobody asks for that profile
	if os.Getenv("GOGC") != "" {
		return nil
	}
	return tuneMemory()
}
