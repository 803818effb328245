package main

import (
	"os"
	"runtime"
)

// tuneRuntime tunes a worker process for many sequential runs. The caller must keep the ballast
// alive until they finish.
func tuneRuntime() (ballast any) {
	// There is one worker per CPU. With more threads, its GC would take time from the other
	// workers.
	if os.Getenv("GOMAXPROCS") == "" {
		runtime.GOMAXPROCS(1)
	}
	runtime.MemProfileRate = 0 // the heap profile is unused
	if os.Getenv("GOGC") != "" {
		return nil
	}
	return tuneMemory()
}
