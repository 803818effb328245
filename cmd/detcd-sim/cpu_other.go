//go:build !unix

package main

import "time"

var started = time.Now()

// cpuTime approximates CPU time by wall-clock time, as a simulation never blocks.
func cpuTime() time.Duration { return time.Since(started) }
