package call

import (
	"time"

	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/inspect"
)

// FindWhile is Find, but stops searching when goOn returns false.
//
// Deprecated: Use Find with a Pace.
func FindWhile(goOn inspect.ContinueFunc) Unary[*inspectpb.FindRequest, *inspectpb.FindResponse] {
	return withPace(Find, fixedPace(goOn))
}

// UsageWhile is Usage, but stops searching when goOn returns false.
//
// Deprecated: Use Usage with a Pace.
func UsageWhile(goOn inspect.ContinueFunc) Unary[*inspectpb.UsageRequest, *inspectpb.UsageResponse] {
	return withPace(Usage, fixedPace(goOn))
}

type fixedPace inspect.ContinueFunc

func (p fixedPace) ContinueFunc(time.Duration) inspect.ContinueFunc { return inspect.ContinueFunc(p) }

func withPace[Req, Resp any](u Unary[Req, Resp], pace Pace) Unary[Req, Resp] {
	finish := u.FinishForCaller
	u.FinishForCaller = func(a statemachine.Access, r Req, o Outcome) (Resp, error) {
		o.pace = pace
		return finish(a, r, o)
	}
	return u
}

// Memory can refuse large responses and new watch streams. Any goroutine may call it.
//
// Deprecated: Use serve.Budget, with which calls wait instead. An Admitter still consults its
// Memory.
type Memory interface {
	// Take reports whether this many more bytes may be used.
	Take(bytes int64) bool
	// Return releases the bytes taken for a response that is now sent.
	Return(bytes int64)
}

// memoryHook consults Admitter.Memory for one call.
type memoryHook struct {
	memory   Memory
	minBytes int64 // smaller responses are not checked
	taken    int64
}

func (h *memoryHook) take(size, copies int64) bool {
	if h.memory == nil || size < h.minBytes {
		return true
	}
	h.release()
	if copies > 0 { // nothing is returned: the copies may outlive the call
		return h.memory.Take(copies * size)
	}
	if !h.memory.Take(size) {
		return false
	}
	h.taken = size
	return true
}

func (h *memoryHook) release() {
	if h.taken > 0 {
		h.memory.Return(h.taken)
		h.taken = 0
	}
}

// RoomForRevision reports whether Admitter.Memory allows sending a large revision to a watcher in one
// message. It returns true if Admitter.Memory is nil.
func (g *Admitter) RoomForRevision(caller *Caller, bytes int) bool {
	return caller.Copies == 0 || g.Memory == nil || g.Memory.Take(caller.Copies*int64(bytes))
}

// streamBytes is the memory requested from Admitter.Memory for a watch stream.
const streamBytes = 16 << 10

// checkStreamMemory consults Admitter.Memory about a stream.
func (g *Admitter) checkStreamMemory(s *Stream) error {
	if g.Memory == nil || s.Bytes == 0 || g.Memory.Take(s.Bytes) {
		return nil
	}
	return ErrStreamMemory
}
