package call

import (
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/statemachine"
)

// Memory knows how much there is for the process. Without it, a few clients that read everything at once have the system kill the member (etcd-io/etcd 21513). Any goroutine
// may call it, and does not wait.
type Memory interface {
	// Take says whether so many bytes more may be used for an answer, or a stream, that is about to be made.
	Take(bytes int64) bool
	// Return says that the answer is sent for which so many bytes were taken. What is not returned
	// counts until it shows in what the process uses.
	Return(bytes int64)
}

// grant is the memory that one call has taken last.
type grant struct {
	Memory
	bytes int64
}

// Take implements Memory.
func (g *grant) Take(bytes int64) bool {
	granted := g.Memory.Take(bytes)
	if granted {
		g.bytes = bytes
	}
	return granted
}

// End is Release for when the answer is sent, or never will be. It returns the answer's memory:
// else a client that reads page after page is refused for the pages that it has read.
func (p *Pending[Req, Resp]) End() {
	if p.Release(); p.grant.bytes > 0 {
		p.grant.Return(p.grant.bytes)
		p.grant.bytes = 0
	}
}

// ErrMemory refuses what would take more memory than there is. Nothing has happened.
var ErrMemory = status.Error(codes.ResourceExhausted, "detcd: this member is short of memory: "+
	"read fewer keys at a time (limit, or RangeStream), or use another member")

// ErrStreamMemory refuses a stream. Clients open it again after this code, and give it up after
// that of ErrMemory.
var ErrStreamMemory = status.Error(codes.Unavailable, "detcd: this member has no memory for "+
	"another stream: retry, or use another member")

// copied is the memory for answers that are made in one piece: see Caller.Copies.
type copied struct {
	Memory
	copies int64
}

// Take implements Memory.
func (c copied) Take(bytes int64) bool { return c.Memory.Take(c.copies * bytes) }

// memoryFor is the memory for a caller's answers; nil: it is not looked at.
func (g *Gate) memoryFor(who *Caller, last *grant) Memory {
	switch {
	case g.Memory == nil:
		return nil
	case who.Copies > 0: // nothing is returned: the copies may outlive the call
		return copied{g.Memory, who.Copies}
	}
	last.Memory = g.Memory
	return last
}

// RoomForRevision says whether a watcher can be told a large revision in one message
// (watch.Options.Whole).
func (g *Gate) RoomForRevision(who *Caller, bytes int) bool {
	return who.Copies == 0 || g.Memory == nil || g.Memory.Take(who.Copies*int64(bytes))
}

const (
	// largeAnswer is from how many bytes on an answer may be refused for want of memory. Smaller ones are what a member is there for.
	largeAnswer = 1 << 20
	// sharedValue is from what mean size on key-values leave as they were read: there is no second copy of
	// them, for which Memory has room.
	sharedValue = 1 << 10
	// lightValues is how many stored values a write may bring for that to be brief work.
	lightValues = 2
	// streamBytes is what a stream of watches takes whose client reads.
	streamBytes = 16 << 10
)

var (
	markLargeRefused  = mark.New("a large read is refused for want of memory")
	markStreamRefused = mark.New("a stream of watches is refused for want of memory")
)

// roomFor refuses an answer if there is no memory for it.
func (o *Outcome) roomFor(answer *statemachine.RangeResult) error {
	if o.Memory == nil {
		return nil
	}
	bytes := answer.Size()
	if bytes < o.Limits.largeAnswer() {
		return nil
	}
	if n := answer.Len(); bytes/n >= sharedValue {
		bytes /= 2
	}
	if o.Memory.Take(int64(bytes)) {
		return nil
	}
	markLargeRefused.Hit()
	return ErrMemory
}

// roomForMessage is roomFor for an answer that is made as a message, and then encoded.
func (o *Outcome) roomForMessage(bytes int64) error {
	if o.Memory == nil || bytes < int64(o.Limits.largeAnswer()) || o.Memory.Take(bytes) {
		return nil
	}
	markLargeRefused.Hit()
	return ErrMemory
}

var markWriteRefused = mark.Rare("a write is refused for want of memory for its answer")

// weigh refuses a write if there is no memory for the values that it brings. Once it is applied it
// is too late for that.
func (p *Pending[Req, Resp]) weigh() (bytes int64, _ error) {
	v := p.at.AcquireView()
	defer v.Release()
	bytes = v.Weigh(p.step.Request)
	err := p.outcome.roomForMessage(bytes)
	markWriteRefused.HitIf(err != nil)
	return bytes, err
}

// largeAnswer is largeAnswer, unless the limits say otherwise.
func (l *Limits) largeAnswer() int {
	if l.LargeAnswer > 0 {
		return l.LargeAnswer
	}
	return largeAnswer
}

// roomForStream refuses a stream if there is no memory for it.
func (g *Gate) roomForStream(s *Stream) error {
	if g.Memory == nil || s.Bytes == 0 || g.Memory.Take(s.Bytes) {
		return nil
	}
	markStreamRefused.Hit()
	return ErrStreamMemory
}
