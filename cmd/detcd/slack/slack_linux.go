package slack

import (
	"syscall"
	"time"
)

// timerSlack is how late timers may be; usual is the system's default.
const timerSlack, defaultSlack = uintptr(500 * time.Microsecond), uintptr(50 * time.Microsecond)

// Allow sets the timer slack of all threads (prctl(2)): without privileges, the monitor's alone
// can't be set. A slack that was set for the process stays, such as systemd's TimerSlackNSec.
//
// It does nothing in a program that is linked with C (cgo), as Go can't reach all threads there.
func Allow() {
	current, _, err := syscall.RawSyscall(syscall.SYS_PRCTL, syscall.PR_GET_TIMERSLACK, 0, 0)
	if err == 0 && current == defaultSlack {
		// An error is of no concern: then things stay as they are.
		_, _, _ = syscall.AllThreadsSyscall(syscall.SYS_PRCTL, syscall.PR_SET_TIMERSLACK, timerSlack, 0)
	}
}
