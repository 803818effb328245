package serve

import (
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/statemachine"
)

// Member is the member's interface outside its event loop. Any goroutine may call it. Returned
// views are pinned.
type Member interface {
	call.Local
	watch.Port
	// Ask submits waits to the member, all in one turn. It does not keep the slice.
	Ask([]call.Wait)
	// TryLinearize returns a view with all acknowledged writes, if that needs no wait.
	TryLinearize() (*statemachine.View, bool)
	// Turn runs fn in a later turn, after earlier submissions. It returns false if the member has
	// stopped.
	Turn(fn func(call.Replica)) bool
}

// Host is the process in which calls run. Any goroutine may call it.
type Host interface {
	// Now returns the current time.
	Now() port.Instant
	// After calls fn after d, unless stop is called first.
	After(d time.Duration, fn func()) (stop func())
	// Offload offloads a call: it schedules Call.Run on a goroutine that nothing waits for.
	Offload(*Call)
	// Yield briefly yields the CPU.
	Yield()
	// Lock and Unlock guard the state that calls share: the semaphores and the budget.
	Lock()
	Unlock()
	// Panicked reports a call's panic, before the stack is unwound.
	Panicked(value any)
}

// Transport is the transport between one call and its client. It never blocks. After reporting that
// the call must wait, it calls Call.Wake later. It also does so when the client cancels or times
// out.
type Transport interface {
	// Cancellation reports call.ErrClientGone or call.ErrClientDeadline. Any goroutine may call it,
	// even after the call has finished.
	core.Cancellation
	// TimeLeft and Authenticated are those of call.Context.
	TimeLeft() time.Duration
	Authenticated(user string)
	// Receive reads the client's next message into m, and reports whether there was one. After the
	// last message it returns io.EOF.
	Receive(m proto.Message) (received bool, err error)
	// Request returns the size of the last received message, and hands over the transport's
	// reservation for it.
	Request() (size int64, reserved Reservation)
	// Send accepts the next response, once the previous one is sent: a proto.Message, a
	// call.RangeResponse or a *call.Chunk. The call leaves it unchanged until it is sent.
	Send(response any) error
	// SendWatchResponses is Send for watch responses. It accepts the first, and any number of small
	// ones after it.
	SendWatchResponses([]watch.Response) (taken int, err error)
	// Push moves a bounded piece of the response towards the client.
	Push() (port.Progress, error)
	// Progress returns how many bytes the client has taken. blocked is false if a stalled Push
	// waits for something other than the client.
	Progress() (sent int64, blocked bool)
	// Flush writes out the data that an offloaded call has pushed. After Schedule, the transport
	// flushes by itself.
	Flush()
	// Finish ends the call with an error, or with success. It is called once, and only Flush
	// follows.
	Finish(err error)
	// Schedule schedules Call.Run inline, on a goroutine that also serves other calls.
	Schedule(*Call)

	// Awaits and Resumed report when a call with one request starts and completes a need. entry is
	// the request's Raft log index if it was applied, or 0.
	Awaits(call.Need)
	Resumed(entry uint64)
	// Decided reports such a call's result. The outcome is valid until Decided returns.
	Decided(*call.Outcome, error)
}
