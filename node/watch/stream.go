package watch

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/internal/interleave/atomic"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/mvcc"
	"github.com/detcd/detcd/statemachine/store"
)

// Port is a stream's interface to its member. Its methods are safe for concurrent use, and do not
// block.
type Port interface {
	// AcquireView returns a pinned view of the member's newest state, which the caller releases.
	// Successive views never get older.
	AcquireView() *statemachine.View
	// Attach and Detach run Registry.Attach and Registry.Detach on the event loop, in call order.
	Attach(i *WatchedRange, from int64)
	Detach(i *WatchedRange)
}

// Default bounds of a step and a response.
const (
	// ChunkBytesDefault is the approximate size of the events that a step collects.
	ChunkBytesDefault = 1 << 20
	// PackBytesDefault bounds the total size of a response's events. Many gRPC clients accept at
	// most 4 MiB.
	PackBytesDefault = 2 << 20
	// PackEventsDefault is the number of events at which a response takes no further revision.
	PackEventsDefault = 16 << 10
	// WalkPerLookupDefault is the seek backoff: the events scanned per key of an abandoned seek.
	WalkPerLookupDefault = 32
)

// Options configures a stream.
type Options struct {
	// FragmentBytes is the encoded size above which a response is fragmented, if its watcher allows
	// that; 0 means never. etcd uses --max-request-bytes plus 512 KiB.
	FragmentBytes int
	// ChunkBytes is the approximate size of the events that a step collects (default
	// ChunkBytesDefault). A revision is never split, so a step may collect a larger one, up to
	// PackBytes.
	ChunkBytes int
	// PackBytes bounds the encoded events of a multi-revision response (default PackBytesDefault).
	// At PackEvents events, no further revision is added (default PackEventsDefault). A larger
	// revision is sent alone, and is read as it is sent; see Large. Live watchers get
	// multi-revision responses only while their stream is far behind: events still arrive, and it
	// has sent PackEvents responses without catching up.
	PackBytes, PackEvents int
	// Seek bounds the search for events by key. WalkPerLook is the backoff after an abandoned seek:
	// the number of log events to scan per key that it visited (default WalkPerLookupDefault).
	Seek        mvcc.SeekLimits
	WalkPerLook int
	// SharedBytes is the minimum size of an event that is not copied (default 8 KiB, or
	// sharedBytesAfterSeek); see Response.Shared.
	SharedBytes int
	// Authorize authorizes the stream's client to read a key range, given in the API's form, in v.
	// It is called for each new watch, with creating set, and for all watches when users or roles
	// change. Denied watches are cancelled before the stream sends any event of that view. It runs
	// only within the stream's methods. Nil allows everything. See also ErrReauthenticate.
	Authorize func(v *statemachine.View, key, end []byte, creating bool) error
	// CrossGaps lets watches continue across skipped revisions, for a client that lists the
	// revision history. Otherwise they end there, as compacted.
	CrossGaps bool
	// Await starts the repair of a damaged value from peers. It calls done in a turn, once the
	// value is repaired or no peer has it. If Await is nil, a watch that needs such a value is
	// cancelled.
	Await func(v *store.ValueError, done func())
	// Whole reports whether a large response of this size can be sent as one message. If not, its
	// watch is cancelled. Nil allows any size.
	Whole func(bytes int) bool
	// Buffered reports that a large response is built whole, and not sent in pieces.
	Buffered bool
	// Later calls a function in a later turn, to wake a stream that waits for the registry. If it
	// is nil, Step reports more until the registry has caught up.
	Later func(func())
	// Wake signals that Step has work to do. It is called on the event loop, and must not block.
	Wake func()
}

// Stream holds the watchers of one client stream. It is not safe for concurrent use.
type Stream struct {
	port    Port
	options Options

	watchers map[int64]*watcher
	nextID   int64
	topics   []*topic
	bySpan   map[span]*topic

	// compacted holds the ids of watchers that a compaction has cancelled. As in etcd, such an id
	// stays in use until the client cancels it, so a late cancel cannot hit a new watcher.
	compacted reservedIDs

	// ready is a stack of marked topics. The event loop pushes, and Step takes the whole stack. A
	// topic is on it at most once, as an interest is woken again only after its mark is taken.
	ready atomic.Pointer[topic]

	// resumable is a stack of cohorts whose wait for a repair is over; see awaitRepair.
	resumable atomic.Pointer[cohort]
	suspended int // cohorts that wait for a repair, or are in resumable

	// authState is the state under which all watches are authorized. authStale is set, also by the
	// event loop, if there may be a newer one.
	authState authState
	authStale atomic.Bool

	// pinned is the view of the last step, while large responses are read from it.
	pinned atomic.Pointer[statemachine.View]

	controlResponses []Response // responses to requests, not yet returned by Step
	out              []Response // reused for the next Step's result
	live, behind     queue
	behindFirst      bool // selects the queue to serve next
	backlog          backlog
	progress         progress
	batch            batch
	// result and memoryLeft belong to the running step.
	result     Step
	memoryLeft int
	// starved is the cohort that was postponed for lack of memory, or nil.
	starved        *cohort
	abandonedSeeks int
	// halted is set by ErrReauthenticate and End.
	halted, closed bool
}

// NewStream returns a stream without watchers.
func NewStream(p Port, o Options) *Stream {
	if o.ChunkBytes <= 0 {
		o.ChunkBytes = ChunkBytesDefault
	}
	if o.PackBytes <= 0 {
		o.PackBytes = PackBytesDefault
	}
	if o.PackEvents <= 0 {
		o.PackEvents = PackEventsDefault
	}
	if o.WalkPerLook <= 0 {
		o.WalkPerLook = WalkPerLookupDefault
	}
	return &Stream{port: p, options: o, watchers: make(map[int64]*watcher), bySpan: make(map[span]*topic)}
}

// Watchers returns the number of watchers.
func (s *Stream) Watchers() int { return len(s.watchers) }

// Behind returns the number of watchers with pending work, for metrics: unsynced ones, and synced
// ones that the last steps had no budget for.
func (s *Stream) Behind() (n int) { return s.live.watchers() + s.behind.watchers() }

// Handle processes a client request. Call Step next, which returns the response. To bound the
// stream's memory, the caller must not accept requests while it cannot send responses.
func (s *Stream) Handle(r *pb.WatchRequest) {
	if s.halted || s.closed {
		return
	}
	switch u := r.GetRequestUnion().(type) {
	case *pb.WatchRequest_CreateRequest:
		if u.CreateRequest != nil {
			s.create(u.CreateRequest)
		}
	case *pb.WatchRequest_CancelRequest:
		if u.CancelRequest != nil {
			s.cancel(u.CancelRequest.GetWatchId())
		}
	case *pb.WatchRequest_ProgressRequest:
		if u.ProgressRequest != nil {
			s.requestProgress()
		}
	}
}

// cancel removes a watcher and queues the response. As in etcd, an unknown id gets no response.
func (s *Stream) cancel(id int64) {
	if !s.inUse(id) {
		return
	}
	if w := s.watchers[id]; w != nil {
		s.removeWatcher(w)
	}
	s.compacted.release(id)
	s.controlResponses = append(s.controlResponses, Response{WatchID: id, Revision: s.head(), Canceled: true})
}

func (s *Stream) inUse(id int64) bool { return s.watchers[id] != nil || s.compacted.has(id) }

// head returns the member's current revision.
func (s *Stream) head() int64 {
	v := s.port.AcquireView()
	defer v.Release()
	return v.Revision()
}

// Close detaches the stream's interests, and discards its pending responses.
func (s *Stream) Close() {
	if s.closed {
		return
	}
	for _, t := range s.topics {
		t.removed = true
		s.port.Detach(t.watchedRange)
	}
	s.closed = true
	s.starved = nil
	s.Unpin()
	s.watchers = nil
	s.topics = nil
	s.bySpan = nil
	s.controlResponses = nil
	s.out = nil
	s.live = queue{}
	s.behind = queue{}
	s.progress = progress{}
	s.batch = batch{}
}

// removeWatcher removes w, and its cohort if that becomes empty.
func (s *Stream) removeWatcher(w *watcher) {
	delete(s.watchers, w.id)
	c := w.cohort
	c.remove(w)
	if len(c.watchers) == 0 {
		s.removeCohort(c)
	}
}

// removeCohort removes an empty cohort, and its topic if that becomes empty. The cohort may stay
// queued, as a queue skips empty cohorts.
func (s *Stream) removeCohort(c *cohort) {
	t := c.topic
	if c.live {
		t.live[c.options] = nil
	} else {
		t.removeBehind(c)
	}
	if !t.empty() {
		return
	}
	t.removed = true
	s.port.Detach(t.watchedRange)
	delete(s.bySpan, t.span)
	last := len(s.topics) - 1
	s.topics[t.slot] = s.topics[last]
	s.topics[t.slot].slot = t.slot
	s.topics[last] = nil
	s.topics = s.topics[:last]
}

// wakeTopic is called on the event loop.
func (s *Stream) wakeTopic(t *topic) {
	for {
		t.nextReady = s.ready.Load()
		if s.ready.CompareAndSwap(t.nextReady, t) {
			break
		}
	}
	if s.options.Wake != nil {
		s.options.Wake()
	}
}

// handleAuthChange is called on the event loop.
func (s *Stream) handleAuthChange() {
	s.authStale.Store(true)
	if s.options.Wake != nil {
		s.options.Wake()
	}
}
