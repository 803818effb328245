// Package slack lets the timers of a member's threads run a little late, to save processor time.
//
// Go's runtime has a monitor thread, which looks for goroutines that are blocked in a system call.
// Each system call of an idle process makes it look every 20 µs again. So a member that syncs a
// thousand times a second wakes it ten thousand times, which takes a seventh of the member's
// processor time. The runtime has no setting for that. Linux has one: a thread's timer slack.
//
// The price: a timer may be half a millisecond late, and a goroutine that blocks in a system call
// may keep its processor for a millisecond. No request waits for a timer.
//
// Concurrency: Allow stops all goroutines for a moment. It is for the beginning of main.
package slack
