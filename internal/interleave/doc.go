// Package interleave lets a test control the order in which goroutines run.
//
// The simulator explores a member's turns, which are deterministic. Their races with other
// goroutines are not: a watch stream reads a view while a turn publishes it, a caller cancels while
// its response is in flight, or a client goroutine runs a turn as a timer fires. This package
// explores those by seed.
//
// Code that shares data between goroutines imports internal/interleave/atomic and
// internal/interleave/sync instead of the standard packages. Without the build tag
// detcd_interleave, their types are aliases, and cost nothing. With it, each atomic operation and
// lock acquisition is a scheduling point, where another goroutine may run first. Channels have no
// replacement, so the code calls Point after it wakes from one.
//
// Package explore runs a scenario under many schedules, one goroutine at a time.
//
// Statistics, and other values that affect no decision, use sync/atomic.
package interleave
