package main

import (
	"fmt"
	"os"
	"runtime/pprof"
	"time"

	"github.com/detcd/detcd/sim"
)

// watchForLoops exits the process if a run takes longer than limit, or one event a quarter of that.
// It counts CPU time, so that a busy machine raises no false alarm.
func watchForLoops(limit time.Duration) {
	var run *sim.Running
	var event uint64
	var runSince, eventSince time.Duration
	for range time.Tick(min(max(limit/10, time.Millisecond), time.Second)) {
		now := cpuTime()
		if current := sim.Current(); current != run {
			run = current
			runSince = now
			eventSince = now
		}
		if run == nil {
			continue
		}
		if current := run.Event(); current != event {
			event = current
			eventSince = now
		}
		if now-runSince > limit || now-eventSince > limit/4 {
			fmt.Fprintf(os.Stderr, "FAILED: endless loop at event %d? The event has taken %v of CPU "+
				"time, and the run %v\nstop there in a debugger: %s\n\n", event,
				(now - eventSince).Round(time.Millisecond), (now - runSince).Round(time.Millisecond),
				run.Debug(event))
			_ = pprof.Lookup("goroutine").WriteTo(os.Stderr, 2) // best effort
			os.Exit(1)
		}
	}
}
