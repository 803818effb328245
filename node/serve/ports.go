package serve

import (
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/call"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/watch"
	"github.com/detcd/detcd/statemachine"
)

// Member is the member that calls are for, from outside its turns. Any goroutine may call it.
// Views come pinned.
type Member interface {
	call.Local
	watch.Port
	// Ask has the member asked for what calls need, all in one turn. It does not keep the list.
	Ask([]call.Wait)
	// TryLinearize returns a view that holds all that was acknowledged, if that needs no wait.
	TryLinearize() (*statemachine.View, bool)
	// Turn has fn run in a later turn, after what was asked before. False: the member has ended.
	Turn(fn func(call.Replica)) bool
}

// Host is the process in which calls run. Any goroutine may call it.
type Host interface {
	// Now is the time.
	Now() port.Instant
	// After has fn called after a while, unless stop is called first.
	After(d time.Duration, fn func()) (stop func())
	// Aside has Call.Run called, later, by somebody whom nobody waits for.
	Aside(*Call)
	// Yield lets others have the processor for a moment.
	Yield()
	// Lock and Unlock guard what calls share: the places for long work, and the budget.
	Lock()
	Unlock()
	// Panicked is told what a call has panicked with, while the stack is still there.
	Panicked(value any)
}

// Link is the way between one call and its client. It never blocks. Where it says that the call has
// to wait, it calls Call.Wake later; so it does when the client's patience ends.
type Link interface {
	// Patience ends with call.ErrClientGone or call.ErrClientLate. Any goroutine may ask, also when
	// the call is over.
	node.Patience
	// Receive reads the client's next message into m. False: none has come yet. After the last one
	// the error is io.EOF.
	Receive(m proto.Message) (received bool, err error)
	// Ready is no longer called: Config.Budget decides when a response may be made.
	Ready(bytes int64) bool
	// Send takes the next answer, once the last one is sent: a proto.Message, a call.RangeAnswer or
	// a *call.Chunk. The call keeps it as it is until it is sent.
	Send(answer any) error
	// Tell is Send for the first of some responses to watchers, and for as many small ones after it
	// as the link likes.
	Tell([]watch.Response) (taken int, err error)
	// Push moves a bounded piece of that answer towards the client.
	Push() (port.Progress, error)
	// Flush has what was pushed leave, where the call runs aside. After Soon the link sees to that.
	Flush()
	// Finish ends the call with an error, or with success. It is called once, and last but for Flush.
	Finish(err error)
	// Soon has Call.Run called, later, by whoever is at hand.
	Soon(*Call)

	// Awaits and Resumed tell what a call with one request waits for or works at, and when that is
	// over. entry is that of the log which it was applied with, or 0.
	Awaits(call.Need)
	Resumed(entry uint64)
	// Decided tells how such a call has come through the gate. The outcome is valid until it returns.
	Decided(*call.Outcome, error)
}
