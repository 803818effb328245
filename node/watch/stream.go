package watch

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/interleave/atomic"
	"github.com/detcd/detcd/statemachine"
)

// Port is what a stream needs of its member. Any goroutine may call it, and it does not block.
type Port interface {
	// AcquireView returns a pinned view of the newest state that the member knows of; the caller releases it. Views never go back.
	AcquireView() *statemachine.View
	// Attach and Detach are Hub.Attach and Hub.Detach, carried out in turns of the member, in the order given.
	Attach(i *Interest, from int64)
	Detach(i *Interest)
}

// Bounds of what a step and a response hold, where the options do not say otherwise.
const (
	// ChunkBytesDefault is about how much a step gathers.
	ChunkBytesDefault = 1 << 20
	// PackBytesDefault is how large the events of a response may be together. Many gRPC clients take messages of no more than 4 MiB.
	PackBytesDefault = 2 << 20
	// PackEventsDefault is how many events of whole revisions a response holds before the next revision goes into another.
	PackEventsDefault = 16 << 10
	// WalkPerLookDefault is how many events are walked for each look at a key that was in vain.
	WalkPerLookDefault = 32
)

// Options of a stream.
type Options struct {
	// FragmentBytes is the encoded size from which on a response is cut, where its watcher allows that; 0: never. etcd takes
	// --max-request-bytes and half a MiB.
	FragmentBytes int
	// ChunkBytes is about how many bytes of events a step gathers, ChunkBytesDefault if 0. A revision is never split, so a step may gather
	// one that is larger, up to PackBytes.
	ChunkBytes int
	// PackBytes bounds the encoded events of a response that holds several revisions, PackBytesDefault if 0. PackEvents bounds their
	// number, PackEventsDefault if 0: with so many, no further revision is added. A revision that is larger goes alone,
	// and is read as it is sent: see Large. Live watchers get such responses only while their stream
	// is far behind: changes still come, and it has sent PackEvents responses without catching up.
	PackBytes, PackEvents int
	// Seek bounds the search for events by keys. WalkPerLook is how many events watchers that catch up then walk in the log for each key of their range that
	// it looked at in vain, WalkPerLookDefault if 0.
	Seek        statemachine.SeekLimits
	WalkPerLook int
	// Encodings has large events in memory once for all streams that are given it; nil: each stream has its own.
	Encodings *Encodings
	// SharedBytes is the size from which on they have an event, 64 KiB if 0, and 8 KiB for what
	// happens now.
	SharedBytes int
	// May refuses a range of keys, as the API has it, that the stream's client may not see by a view. It is asked for each new watch, and for all again when users or roles have
	// changed: watches that are refused then end, before the stream tells any event of that view. Only who calls the stream's methods calls it. Nil: the client may see everything.
	// begins says that the watch is a new one.
	May func(v *statemachine.View, key, end []byte, begins bool) error
	// Await has the member get a value from others that is damaged on its own disk, and calls done in one of
	// its turns: when the value is there, or nobody has it. Nil: a watch that is to tell such a value ends.
	Await func(v *statemachine.ValueError, done func())
	// Whole says whether a large response of so many bytes can be sent as one message. If not, its
	// watch ends. Nil: it can.
	Whole func(bytes int) bool
	// Buffered reports that a large response is built whole, and not sent in pieces.
	Buffered bool
	// Later calls a function in a later turn of the member. A stream that has to wait for the hub is
	// woken by that. Nil: it says that there is more, and is stepped until the hub has come so far.
	Later func(func())
	// Wake says that the stream has something to do: call Step. It is called within turns of the member and must not block.
	Wake func()
}

// Stream is the watchers of one client stream. It belongs to one caller at a time.
type Stream struct {
	port    Port
	options Options

	watchers map[int64]*watcher
	nextID   int64
	topics   []*topic
	bySpan   map[span]*topic

	// compacted has the ids of watchers that a compaction has ended. As in etcd, such an id stays in
	// use until the client cancels it, so a late cancel cannot hit a new watcher.
	compacted reservedIDs

	// ready is a stack of topics that were marked, pushed in turns of the member and taken as a whole by Step. A topic is on it
	// once at most: an interest is woken again only after its mark was taken.
	ready atomic.Pointer[topic]

	// resumable is a stack of cohorts that were set aside, and may go on: see awaitRepair.
	resumable atomic.Pointer[cohort]

	// authState is the state of users and roles by which all watches were judged. doubted says that there may be a newer one. It is set in turns of the member, too.
	authState authState
	authStale atomic.Bool

	// pinned is the view of the last step, while large responses are read from it.
	pinned atomic.Pointer[statemachine.View]

	controlResponses []Response // to requests, not yet returned by Step
	out              []Response // memory for what the next Step returns
	live, behind     queue
	behindFirst      bool // whose turn it is
	backlog          backlog
	progress         progress
	batch            batch
	// result is that of the running step, and memory what it may still use.
	result     Step
	memoryLeft int
	// starved is the cohort that has lacked memory, or nil.
	starved *cohort
	// abandonedSeeks counts searches by keys that were given up.
	abandonedSeeks int
	closed         bool
}

// NewStream makes a stream without watchers.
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
		o.WalkPerLook = WalkPerLookDefault
	}
	return &Stream{port: p, options: o, watchers: make(map[int64]*watcher), bySpan: make(map[span]*topic)}
}

// Watchers is the number of watchers.
func (s *Stream) Watchers() int { return len(s.watchers) }

// Behind is the number of watchers that have something to look at: those that catch up, and those that the last steps had no time for. It is
// for metrics.
func (s *Stream) Behind() (n int) { return s.live.watchers() + s.behind.watchers() }

// Handle takes a request of the client's. The next Step returns the answer: call it now. To keep the memory of the stream bounded, a caller
// takes no requests from a client while it cannot send answers to it.
func (s *Stream) Handle(r *pb.WatchRequest) {
	if s.closed {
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

// cancel ends a watcher and says so. If there is no such watcher it says nothing, as etcd.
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

// inUse says whether a watch id is taken.
func (s *Stream) inUse(id int64) bool { return s.watchers[id] != nil || s.compacted.has(id) }

// head is the revision that the member is at.
func (s *Stream) head() int64 {
	v := s.port.AcquireView()
	defer v.Release()
	return v.Revision()
}

// Close ends the stream: its interests are detached, and it has nothing more to say.
func (s *Stream) Close() {
	if s.closed {
		return
	}
	for _, t := range s.topics {
		t.removed = true
		s.port.Detach(t.interest)
	}
	s.closed = true
	s.starved = nil
	s.Unpin()
	s.watchers, s.topics, s.bySpan = nil, nil, nil
	s.controlResponses, s.out, s.live, s.behind, s.progress, s.batch = nil, nil, queue{}, queue{}, progress{}, batch{}
}

// removeWatcher takes a watcher out, and with it what only it needed.
func (s *Stream) removeWatcher(w *watcher) {
	delete(s.watchers, w.id)
	c := w.cohort
	c.remove(w)
	if len(c.watchers) == 0 {
		s.removeCohort(c)
	}
}

// removeCohort takes a cohort without watchers out of its topic. A topic whose last cohort is gone goes, too. The cohort may still be queued: a
// queue skips cohorts without watchers.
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
	s.port.Detach(t.interest)
	delete(s.bySpan, t.span)
	last := len(s.topics) - 1
	s.topics[t.slot] = s.topics[last]
	s.topics[t.slot].slot = t.slot
	s.topics[last] = nil
	s.topics = s.topics[:last]
}

// wakeTopic is called in a turn of the member.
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

// handleAuthChange is called in a turn of the member.
func (s *Stream) handleAuthChange() {
	s.authStale.Store(true)
	if s.options.Wake != nil {
		s.options.Wake()
	}
}
