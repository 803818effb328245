package driver

import (
	"fmt"
	"runtime/debug"
)

// Bug is what Failed delivers when the member's code has found itself in a state that can't be, and panicked. The member takes no further turn:
// nothing it might do could be trusted. What it acknowledged is as safe as after a crash.
type Bug struct {
	// Panic is what the code said, Stack where.
	Panic any
	Stack []byte
}

// Error says what happened and what to do.
func (b *Bug) Error() string {
	return fmt.Sprintf("internal error (a bug in detcd, or invalid data): %v. Acknowledged "+
		"writes are on disk; restart the member. If the error recurs, keep the data directory "+
		"unchanged and report this message", b.Panic)
}

// recoverPanic is deferred around a turn, and around work in a lane: a panic ends the member and not the process, so that the user is told what
// happened and what to do. then cleans up.
func (d *Driver) recoverPanic(cleanup func()) {
	p := recover()
	if p == nil {
		return
	}
	d.Fail(&Bug{Panic: p, Stack: debug.Stack()})
	cleanup()
}

// abortAfterPanic ends the turns after a panic. Of items, the first was being handled, and the others never are.
// Calls that came together with one that was being handled are still in the first.
func (d *Driver) abortAfterPanic(items []item) {
	d.memberStopped = true
	for i := range items {
		if items[i].kind == itemCall {
			items[i].call.reject()
		}
	}
}
