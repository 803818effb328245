package watch

import (
	"cmp"
	"fmt"
	"iter"
	"math"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/statemachine"
)

// One revision may be larger than the memory: a delete of many keys, told with their old values. So
// a step only measures a revision that is larger than a pack. Its events are read as they are sent.

// Large is the events of such a revision that concern a cohort. It is valid until the next step.
type Large struct {
	stream   *Stream
	cohort   *cohort
	revision int64
	// hasPrev: the events are told with their previous values, as no compaction has taken these.
	hasPrev       bool
	events, bytes int
	maxEventBytes int // of the events
}

// pieceBytes is about how much of a message is in memory at a time.
const pieceBytes = 128 << 10

var (
	markLarge          = mark.New("a revision is so large that it is read as it is sent")
	markLargeRejected  = mark.Rare("a watch ends, as a revision is too large for one response")
	markLargeCompacted = mark.Staged("a large revision is compacted while it is being sent")
)

// measureLarge finds the size of a revision. It also reads each value once, and keeps none: a message
// that has begun can neither wait for a damaged value, nor be taken back. Its error is that of the
// first value which can't be read. It goes on after that, so that the member hears of all.
func (s *Stream) measureLarge(c *cohort, v *statemachine.View, revision int64) (*Large, error) {
	prevKV := c.options.has(withPrevKV)
	l := &Large{stream: s, cohort: c, revision: revision, hasPrev: prevKV && revision > v.CompactRevision()}
	events, err := v.Events(revision)
	for e, ok := events.Next(); ok && e.Revision().Main == revision; e, ok = events.Next() {
		if c.matches(e) {
			l.events++
			size := sizeEventField(e, prevKV)
			l.bytes += size
			l.maxEventBytes = max(l.maxEventBytes, size)
			err = cmp.Or(err, e.Load(prevKV))
		}
	}
	return l, err
}

// appendLarge makes the responses of a large revision, and keeps its view pinned for them.
func (s *Stream) appendLarge(l *Large, v *statemachine.View, out []Response) []Response {
	markLarge.Hit()
	if s.pinned.Load() == nil && v.Acquire() {
		s.pinned.Store(v)
	}
	for _, w := range slices.Clone(l.cohort.watchers) {
		if w.next > l.revision {
			continue
		}
		r := Response{WatchID: w.id, Revision: l.revision, Large: l, EventCount: l.events, Fragment: s.shouldFragment(w, l.bytes)}
		if reason := s.rejectReason(&r); reason != "" {
			markLargeRejected.Hit()
			r = Response{WatchID: w.id, Revision: v.Revision(), Canceled: true, CancelReason: reason}
			s.removeWatcher(w)
		}
		w.sentEvents, w.progressDue = true, false
		out = append(out, r)
	}
	s.progress.sentRev = max(s.progress.sentRev, l.revision)
	return out
}

// rejectReason says why a large response can't be sent; empty: it can.
func (s *Stream) rejectReason(r *Response) string {
	l, reason := r.Large, ""
	switch {
	case r.Fragment:
		return ""
	case l.bytes > math.MaxInt32-responseOverheadBytes:
		reason = "that exceeds the maximum message size"
	case s.options.Whole != nil && !s.options.Whole(l.bytes):
		reason = "this member has no memory for such a message"
	default:
		return ""
	}
	return fmt.Sprintf("detcd: the events of revision %d take %d bytes, and %s; watch from that revision with fragment=true, or without prev_kv",
		l.revision, l.bytes, reason)
}

// Unpin releases the view that the last step has kept for its large responses. Call it when these
// are sent, or when the client takes too long. What is left of them is then read from the newest
// view, and fails if a compaction comes first. Any goroutine may call it.
func (s *Stream) Unpin() {
	if v := s.pinned.Swap(nil); v != nil {
		v.Release()
	}
}

// Pieces returns the size of the encoded events, and a function that returns their next piece. A
// piece is valid until the next call. The function may wait for the disk. After an error the
// client's stream must be ended with it: the client then watches again from where it was.
func (l *Large) Pieces() (size int, next func() ([]byte, error)) {
	r := &largeReader{Large: l}
	var piece []byte
	return l.bytes, func() (_ []byte, err error) {
		piece, _, err = r.append(piece[:0], min(pieceBytes, l.stream.options.PackBytes))
		return piece, err
	}
}

// Parts returns what makes the messages of a large response, each with its Events: all fragments,
// or all of it in one. The last one is no Fragment. It may wait for the disk. Its errors are those
// of Large.Pieces.
func (r *Response) Parts() (next func() (*Response, error)) {
	maxBytes, reader := r.Large.bytes, largeReader{Large: r.Large}
	if r.Fragment {
		maxBytes = max(0, r.Large.stream.options.FragmentBytes-responseOverheadBytes)
	}
	return func() (_ *Response, err error) {
		part := &Response{WatchID: r.WatchID, Revision: r.Revision}
		part.Events, part.EventCount, err = reader.append(make([]byte, 0, maxBytes), maxBytes)
		part.Fragment = reader.read < reader.events
		return part, err
	}
}

// Messages returns a response as the messages that are sent for it: itself, or its Parts.
func (r *Response) Messages() iter.Seq2[Response, error] {
	return func(yield func(Response, error) bool) {
		if r.Large == nil {
			yield(*r, nil)
			return
		}
		for next := r.Parts(); ; {
			if part, err := next(); !yield(*part, err) || err != nil || !part.Fragment {
				return
			}
		}
	}
}

// largeReader is a place within a large revision. It holds no view.
type largeReader struct {
	*Large
	scanned int64 // events of the revision that were looked at
	read    int   // those of them that concern the cohort
}

// append appends the next events, as many as fit into most bytes, and at least one.
func (r *largeReader) append(dst []byte, maxBytes int) (_ []byte, n int, err error) {
	v := r.stream.pinned.Load()
	if v == nil || !v.Acquire() {
		v = r.stream.port.AcquireView()
	}
	defer v.Release()
	events, err := v.Events(r.revision)
	if err != nil || r.hasPrev && v.CompactRevision() == r.revision {
		markLargeCompacted.Hit()
		return nil, 0, r.abortError("it was compacted before the client finished reading it")
	}
	events.Skip(r.scanned)
	for prevKV := r.cohort.options.has(withPrevKV); r.read < r.events; r.scanned++ {
		e, _ := events.Next()
		if !r.cohort.matches(e) {
			continue
		}
		if n > 0 && len(dst)+sizeEventField(e, prevKV) > maxBytes {
			break
		}
		if err := e.Load(prevKV); err != nil {
			return nil, 0, r.abortError(err.Error())
		}
		dst = appendEventField(dst, e, prevKV)
		n, r.read = n+1, r.read+1
	}
	return dst, n, nil
}

// abortError is the error of a revision that can't be sent to its end. Clients watch again after this code.
func (l *Large) abortError(reason string) error {
	return status.Errorf(codes.Unavailable, "detcd: cannot finish sending revision %d: %s; "+
		"restart the watch", l.revision, reason)
}
