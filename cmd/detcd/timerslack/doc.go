// Package timerslack raises the timer slack of a member's threads, to save CPU time.
//
// Go's monitor thread (sysmon) looks for goroutines that are blocked in a system call. Each system
// call of an idle process resets sysmon's polling interval to 20 µs. So a member with a thousand
// fsyncs a second wakes sysmon ten thousand times, which takes a seventh of the member's CPU time.
// The runtime has no setting for that, but Linux has the timer slack.
//
// As a result, a timer may be 2 ms late, and a goroutine that blocks in a system call may keep its
// P for twice as long. No request waits for a timer.
//
// Concurrency: Allow briefly stops the world. Call it at the start of main.
package timerslack
