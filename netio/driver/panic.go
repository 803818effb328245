package driver

import (
	"fmt"
	"runtime/debug"
)

// PanicError is delivered by Failed when the member's code panics. The member runs no further turn,
// as its state cannot be trusted. Acknowledged writes are as safe as after a crash.
type PanicError struct {
	// Panic is the recovered value, and Stack its stack trace.
	Panic any
	Stack []byte
}

// Error describes the panic and the remedy.
func (b *PanicError) Error() string {
	return fmt.Sprintf("internal error (a bug in detcd, or invalid data): %v. Acknowledged "+
		"writes are on disk; restart the member. If the error recurs, keep the data directory "+
		"unchanged and report this message", b.Panic)
}

// recoverPanic is deferred around turns and lane work. A panic stops the member instead of the
// process, so that the user gets an explanation. cleanup runs only after a panic.
func (d *Driver) recoverPanic(cleanup func()) {
	p := recover()
	if p == nil {
		return
	}
	d.Fail(&PanicError{Panic: p, Stack: debug.Stack()})
	cleanup()
}

// abortAfterPanic stops the event loop, and rejects the unhandled calls. items[0] was being
// handled, and still holds the remaining calls of its group.
func (d *Driver) abortAfterPanic(items []item) {
	d.memberStopped = true
	for i := range items {
		if items[i].kind == itemCall {
			items[i].call.reject()
		}
	}
}
