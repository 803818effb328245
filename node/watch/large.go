package watch

import (
	"cmp"
	"fmt"
	"iter"
	"math"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine"
)

// A single revision may exceed memory, such as a delete of many keys with prev_kv. So a step only
// measures a revision that is larger than a batch. Its events are read as they are sent.

// Large stands for a cohort's events in a revision that exceeds a batch. It is valid until the next
// step.
type Large struct {
	stream   *Stream
	cohort   *cohort
	revision int64
	// hasPrev is set if the events include previous values, which are not compacted yet.
	hasPrev       bool
	events, bytes int
	maxEventBytes int
}

// pieceBytes is the approximate size of the part of a message that is in memory.
const pieceBytes = 128 << 10

var (
	markLarge          = mark.New("a large revision is streamed to a watcher")
	markLargeRejected  = mark.Rare("a watch is cancelled because a revision exceeds one response")
	markLargeCompacted = mark.Staged("a large revision is compacted while it is being sent")
)

// measureLarge computes the size of a revision. It also reads each value once without keeping it,
// because a partly sent message can neither wait for a repair nor be withdrawn. It returns the
// first read error, but continues, so that every damaged value is reported to the member.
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

// appendLarge appends the responses for a large revision, and pins v for them.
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
		w.sentEvents = true
		w.sentUpTo = l.revision
		w.resumesEarly = false
		w.progressDue = false
		out = append(out, r)
	}
	s.progress.sentRev = max(s.progress.sentRev, l.revision)
	return out
}

// rejectReason returns the reason why a large response cannot be sent, or "".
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

// Unpin releases the view that the last step pinned for its large responses. Call it when they are
// sent, or when the client takes too long. The remainder is then read from the newest view, and
// fails if a compaction comes first. Any goroutine may call it.
func (s *Stream) Unpin() {
	if v := s.pinned.Swap(nil); v != nil {
		v.Release()
	}
}

// Pieces returns the size of the encoded events, and a function that returns their next piece. A
// piece is valid until the next call. The function may block on the disk. If it fails, the caller
// must end the client's stream with the error; the client then resumes its watches.
func (l *Large) Pieces() (size int, next func() ([]byte, error)) {
	r := &largeReader{Large: l}
	var piece []byte
	return l.bytes, func() (_ []byte, err error) {
		piece, _, err = r.append(mark.Recycle(piece), min(pieceBytes, l.stream.options.PackBytes))
		return piece, err
	}
}

// Parts returns a function that builds the next message of a large response, with its Events: a
// fragment, or the whole response. Fragment is false in the last message. The function may block on
// the disk, and fails like that of Large.Pieces.
func (r *Response) Parts() (next func() (*Response, error)) {
	maxBytes, reader := r.Large.bytes, largeReader{Large: r.Large}
	if r.Fragment {
		maxBytes = max(0, r.Large.stream.options.FragmentBytes-responseOverheadBytes)
	}
	return func() (_ *Response, err error) {
		message := &Response{WatchID: r.WatchID, Revision: r.Revision}
		message.Events, message.EventCount, err = reader.append(make([]byte, 0, maxBytes), maxBytes)
		message.Fragment = reader.read < reader.events
		return message, err
	}
}

// Messages returns the messages to send for r: r itself, or its Parts.
func (r *Response) Messages() iter.Seq2[Response, error] {
	return func(yield func(Response, error) bool) {
		if r.Large == nil {
			yield(*r, nil)
			return
		}
		for next := r.Parts(); ; {
			message, err := next()
			wantsMore := yield(*message, err)
			if !wantsMore || err != nil || !message.Fragment {
				return
			}
		}
	}
}

// largeReader is a position in a large revision. It holds no view.
type largeReader struct {
	*Large
	scanned int64 // events of the revision scanned so far
	read    int   // matching events among them
}

// append appends as many of the next events as fit into maxBytes, and at least one.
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
		n = n + 1
		r.read = r.read + 1
	}
	return dst, n, nil
}

// abortError returns the error for a partly sent revision. Clients retry after its status code.
func (l *Large) abortError(reason string) error {
	return status.Errorf(codes.Unavailable, "detcd: cannot finish sending revision %d: %s; "+
		"restart the watch", l.revision, reason)
}
