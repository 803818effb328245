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
	largest       int // of the events
}

// pieceBytes is about how much of a message is in memory at a time.
const pieceBytes = 128 << 10

var (
	markLarge        = mark.New("a revision is so large that it is read as it is sent")
	markLargeRefused = mark.Rare("a watch ends, as a revision is too large for one response")
	markLargeCut     = mark.Staged("a large revision is compacted while it is being sent")
)

// measure finds the size of a revision. It also reads each value once, and keeps none: a message
// that has begun can neither wait for a damaged value, nor be taken back. Its error is that of the
// first value which can't be read. It goes on after that, so that the member hears of all.
func (s *Stream) measure(c *cohort, v *statemachine.View, revision int64) (*Large, error) {
	prevKV := c.kind.has(withPrevKV)
	l := &Large{stream: s, cohort: c, revision: revision, hasPrev: prevKV && revision > v.CompactRevision()}
	events, err := v.Events(revision)
	for e, ok := events.Next(); ok && e.Revision().Main == revision; e, ok = events.Next() {
		if c.wants(e) {
			l.events++
			size := sizeEventField(e, prevKV)
			l.bytes += size
			l.largest = max(l.largest, size)
			err = cmp.Or(err, e.Load(prevKV))
		}
	}
	return l, err
}

// putLarge makes the responses of a large revision, and keeps its view pinned for them.
func (s *Stream) putLarge(l *Large, v *statemachine.View, out []Response) []Response {
	markLarge.Hit()
	if s.pinned.Load() == nil && v.Acquire() {
		s.pinned.Store(v)
	}
	for _, w := range slices.Clone(l.cohort.watchers) {
		if w.next > l.revision {
			continue
		}
		r := Response{WatchID: w.id, Revision: l.revision, Large: l, EventCount: l.events, Fragment: s.fragments(w, l.bytes)}
		if reason := s.refuse(&r); reason != "" {
			markLargeRefused.Hit()
			r = Response{WatchID: w.id, Revision: v.Revision(), Canceled: true, CancelReason: reason}
			s.remove(w)
		}
		w.told, w.due = true, false
		out = append(out, r)
	}
	s.progress.told = max(s.progress.told, l.revision)
	return out
}

// refuse says why a large response can't be sent; empty: it can.
func (s *Stream) refuse(r *Response) string {
	l, why := r.Large, ""
	switch {
	case r.Fragment:
		return ""
	case l.bytes > math.MaxInt32-responseOverheadBytes:
		why = "that exceeds the maximum message size"
	case s.options.Whole != nil && !s.options.Whole(l.bytes):
		why = "this member has no memory for such a message"
	default:
		return ""
	}
	return fmt.Sprintf("detcd: the events of revision %d take %d bytes, and %s; watch from that revision with fragment=true, or without prev_kv",
		l.revision, l.bytes, why)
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
	most, from := r.Large.bytes, largeReader{Large: r.Large}
	if r.Fragment {
		most = max(0, r.Large.stream.options.FragmentBytes-responseOverheadBytes)
	}
	return func() (_ *Response, err error) {
		part := &Response{WatchID: r.WatchID, Revision: r.Revision}
		part.Events, part.EventCount, err = from.append(make([]byte, 0, most), most)
		part.Fragment = from.read < from.events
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
	looked int64 // events of the revision that were looked at
	read   int   // those of them that concern the cohort
}

// append appends the next events, as many as fit into most bytes, and at least one.
func (r *largeReader) append(to []byte, most int) (_ []byte, n int, err error) {
	v := r.stream.pinned.Load()
	if v == nil || !v.Acquire() {
		v = r.stream.port.AcquireView()
	}
	defer v.Release()
	events, err := v.Events(r.revision)
	if err != nil || r.hasPrev && v.CompactRevision() == r.revision {
		markLargeCut.Hit()
		return nil, 0, r.cut("it was compacted before the client finished reading it")
	}
	events.Skip(r.looked)
	for prevKV := r.cohort.kind.has(withPrevKV); r.read < r.events; r.looked++ {
		e, _ := events.Next()
		if !r.cohort.wants(e) {
			continue
		}
		if n > 0 && len(to)+sizeEventField(e, prevKV) > most {
			break
		}
		if err := e.Load(prevKV); err != nil {
			return nil, 0, r.cut(err.Error())
		}
		to = appendEventField(to, e, prevKV)
		n, r.read = n+1, r.read+1
	}
	return to, n, nil
}

// cut is the error of a revision that can't be sent to its end. Clients watch again after this code.
func (l *Large) cut(why string) error {
	return status.Errorf(codes.Unavailable, "detcd: cannot finish sending revision %d: %s; "+
		"restart the watch", l.revision, why)
}
