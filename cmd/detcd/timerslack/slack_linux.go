package timerslack

import (
	"syscall"
	"time"
)

// timerSlack is how late timers may be; defaultSlack is Linux's default.
const timerSlack, defaultSlack = uintptr(2 * time.Millisecond), uintptr(50 * time.Microsecond)

// Allow sets the timer slack of all threads (prctl(2)), because setting it for sysmon alone needs
// privileges. It keeps a non-default slack, such as systemd's TimerSlackNSec.
//
// It does nothing in a cgo binary, where Go cannot reach all threads.
func Allow() {
	current, _, err := syscall.RawSyscall(syscall.SYS_PRCTL, syscall.PR_GET_TIMERSLACK, 0, 0)
	if err == 0 && current == defaultSlack {
		// On error the default stays.
		_, _, _ = syscall.AllThreadsSyscall(syscall.SYS_PRCTL, syscall.PR_SET_TIMERSLACK, timerSlack, 0)
	}
}
