// Package watches checks the watch guarantees. Events are complete, unique, real, ordered and
// atomic per revision. Progress notifications are accurate, and a compaction cancels only a watch
// that it overtook.
package watches

import (
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/detcd/detcd/linearizability/model"
	"github.com/detcd/detcd/linearizability/observed"
)

// Record is one watch, on one stream and member, as its client observed it.
type Record struct {
	Client              int
	Caller              model.Caller // the client's identity when it opened the stream
	Member, Incarnation uint64
	Request             *pb.WatchCreateRequest
	Call                uint64 // stamp of the request
	SentAt              int64  // true time of the request, in nanoseconds
	// Stream is the watch's stream. Nil means a separate, unrecorded stream.
	Stream *Stream
	// Received is the watch's responses, in order. A progress response for the whole stream
	// (watch_id
	// -1) is recorded for each watch that was active then. Recording stops once another watch
	// resumes this one.
	Responses []Received
	// CancelCall is the stamp of the client's cancel request, or 0.
	CancelCall uint64
	// CancelSentAt is the true time of that request.
	CancelSentAt int64
	// cancelResponse is the response to that request after a compaction: see RecordCancelResponse.
	cancelResponse *Received
	// Resumes is the watch that this one continues, or nil. Request starts at that watch's
	// NextRevision.
	Resumes *Record
	// MissedUnknown is set if the member cannot know which events the watch missed: a snapshot
	// replaced its state, or a compaction preceded the watch's registration.
	MissedUnknown bool
	// ReadFailed is set if the watch was canceled for a confirmed cause: a value was damaged on the
	// member's disk, or the member lacked memory for a revision.
	ReadFailed bool
	// Live is set if the stream was open when the run ended, and the client had not canceled.
	Live bool
}

// Stream is a client's watch stream, with any number of watches.
type Stream struct {
	// NotifyDue are the true times at which the member's progress notifications were due.
	NotifyDue []int64
	// ProgressRequests are the true times of the client's progress requests.
	ProgressRequests []int64
	// ClosedAt is the true time at which the client closed the stream or found it broken, or 0.
	ClosedAt int64
}

// Received is a received response and its arrival time.
type Received struct {
	Stamp    uint64
	Response *pb.WatchResponse
	Time     int64 // true time, in nanoseconds
	// From and Applied are the member's applied indexes when it decided on the response and when it
	// built it. They are set in runs with users, and otherwise 0.
	From, Applied uint64
}

// Check checks all watch invariants except those of CheckCaughtUp and CheckLatency.
func Check(t *observed.CommittedLog, watches []*Record) *observed.Violation {
	if v := checkCreatedRevisions(t, watches); v != nil {
		return v
	}
	for i, w := range watches {
		parsed, v := parseWatch(t, i, w)
		if v != nil {
			return v
		}
		for _, check := range []func(*parsedWatch) *observed.Violation{
			checkResume, checkStartRevision, checkOrdered, checkUnique, checkEventsMatch, checkPrevKV, checkBookmarks, checkAtomic, checkNoneMissed, checkCancelReason, checkIdleNotCanceled,
			checkNoGapCrossed} {
			if v := check(parsed); v != nil {
				return v
			}
		}
	}
	if v := checkCreation(t, watches); v != nil {
		return v
	}
	return checkCancelOrder(t, watches)
}

// NextRevision returns the revision to resume from, after all complete responses. 0 means that
// nothing is known yet, and the watch starts over.
func (re *Record) NextRevision() int64 {
	next := re.Request.GetStartRevision()
	for _, m := range mergeFragments(re) {
		switch {
		case !m.complete || m.canceled:
		case m.created && next == 0:
			next = m.revision + 1
		case m.created:
		case len(m.events) > 0:
			next = max(next, m.events[len(m.events)-1].GetKv().GetModRevision()+1)
		default:
			next = max(next, m.revision+1)
		}
	}
	return next
}

// mergedResponse is one response, with its fragments joined.
type mergedResponse struct {
	created, canceled bool
	complete          bool // the last fragment arrived
	stamp             uint64
	revision          int64 // in the header
	compactRevision   int64
	reason            string
	events            []*mvccpb.Event
}

// isBookmark reports whether the response is only a progress notification.
func (m *mergedResponse) isBookmark() bool {
	return m.complete && !m.created && !m.canceled && len(m.events) == 0
}

func mergeFragments(w *Record) []mergedResponse {
	responses := make([]mergedResponse, 0, len(w.Responses))
	open := false
	for _, received := range w.Responses {
		r := received.Response
		if !open {
			responses = append(responses, mergedResponse{created: r.GetCreated()})
		}
		m := &responses[len(responses)-1]
		m.canceled, m.compactRevision, m.reason = r.GetCanceled(), r.GetCompactRevision(), r.GetCancelReason()
		if open {
			m.events = append(m.events, r.GetEvents()...)
		} else {
			m.events = slices.Clip(r.GetEvents())
		}
		m.stamp, m.revision = received.Stamp, r.GetHeader().GetRevision()
		open = r.GetFragment()
		m.complete = !open
	}
	return responses
}

// parsedWatch is a Record with its merged responses and expected events.
type parsedWatch struct {
	*Record
	committedLog *observed.CommittedLog
	index        int // in the list of watches
	responses    []mergedResponse
	// created is set if the watch was accepted. It then starts at firstRevision.
	created       bool
	firstRevision int64
	// expected are the matching events from firstRevision on.
	expected []*mvccpb.Event
}

const invariantPrefix = "watch: "

// parseWatch parses a record, and checks its structure. The first response is created, and has no
// events. Nothing follows canceled. Fragments come only on request. No header has a revision that
// was not yet visible.
func parseWatch(t *observed.CommittedLog, index int, r *Record) (*parsedWatch, *observed.Violation) {
	w := &parsedWatch{Record: r, committedLog: t, index: index, responses: mergeFragments(r)}
	for i := range w.responses {
		m := &w.responses[i]
		switch {
		case (i == 0) != m.created:
			return nil, w.violation("created comes first", "response %d has created: %v", i, m.created)
		case m.created && len(m.events) > 0:
			return nil, w.violation("created comes first", "it comes with %d events", len(m.events))
		case i > 0 && w.responses[i-1].canceled:
			return nil, w.violation("canceled is the last", "another response follows at %s", observed.FormatTime(m.stamp))
		case m.canceled && len(m.events) > 0:
			return nil, w.violation("canceled is the last", "it comes with %d events", len(m.events))
		case m.revision > t.RevisionByStamp(m.stamp):
			return nil, w.violation("nothing before it happened", "the header has revision %d at %s, when the latest was %d", m.revision, observed.FormatTime(m.stamp), t.RevisionByStamp(m.stamp)).
				WithSubject(observed.Subject{Revisions: []int64{m.revision, t.RevisionByStamp(m.stamp)}, Until: m.stamp})
		}
	}
	for i, received := range r.Responses {
		last := i == len(r.Responses)-1
		switch resp := received.Response; {
		case resp.GetFragment() && !r.Request.GetFragment():
			return nil, w.violation("atomic", "response %d is a fragment, but fragments were not requested", i)
		case resp.GetFragment() && (resp.GetCreated() || resp.GetCanceled()), resp.GetFragment() && !last && w.interruptsFragments(i+1):
			return nil, w.violation("atomic", "the fragments up to response %d have no end", i)
		}
	}
	if len(w.responses) == 0 || w.responses[0].canceled {
		return w, nil
	}
	w.created, w.firstRevision = true, r.Request.GetStartRevision()
	if w.firstRevision <= 0 {
		w.firstRevision = w.responses[0].revision + 1
	}
	for _, e := range t.EventsSince(w.firstRevision) {
		if w.matches(e) {
			w.expected = append(w.expected, e)
		}
	}
	return w, nil
}

// interruptsFragments reports whether response i cannot continue a fragment.
func (w *parsedWatch) interruptsFragments(i int) bool {
	r := w.Responses[i].Response
	return r.GetCreated() || r.GetCanceled() || len(r.GetEvents()) == 0
}

// key returns the start of the range. An empty key means the smallest key.
func (re *Record) key() []byte {
	if k := re.Request.GetKey(); len(k) > 0 {
		return k
	}
	return []byte{0}
}

// inRange reports whether an event is in the watched range, ignoring filters.
func (w *parsedWatch) inRange(e *mvccpb.Event) bool {
	return observed.InRange(e.GetKv().GetKey(), w.key(), w.Request.GetRangeEnd())
}

func (w *parsedWatch) matches(e *mvccpb.Event) bool {
	if !w.inRange(e) {
		return false
	}
	for _, f := range w.Request.GetFilters() {
		if f == pb.WatchCreateRequest_NOPUT && e.GetType() == mvccpb.Event_PUT || f == pb.WatchCreateRequest_NODELETE && e.GetType() == mvccpb.Event_DELETE {
			return false
		}
	}
	return true
}

// events returns all received events, including those of an incomplete response.
func (w *parsedWatch) events() (all []*mvccpb.Event) {
	for _, m := range w.responses {
		all = append(all, m.events...)
	}
	return all
}

func (w *parsedWatch) violation(invariant, format string, args ...any) *observed.Violation {
	return observed.NewViolation(invariantPrefix+invariant, nil, "watch %d of watcher %d at member %x, requested at %s (%s): %s",
		w.index, w.Client, w.Member, observed.FormatTime(w.Call), observed.FormatMessage(w.Request), fmt.Sprintf(format, args...)).
		WithSubject(observed.Subject{Watches: []int{w.index}, Members: []uint64{w.Member}})
}

// eventViolation is violation for an event that arrived or was due at a stamp, which is 0 if
// unknown.
func (w *parsedWatch) eventViolation(e *mvccpb.Event, stamp uint64, invariant, format string, args ...any) *observed.Violation {
	return w.violation(invariant, format, args...).WithSubject(observed.Subject{Keys: []observed.Range{{Key: e.GetKv().GetKey()}},
		Revisions: []int64{revisionOf(e)}, Until: stamp})
}

func revisionOf(e *mvccpb.Event) int64 { return e.GetKv().GetModRevision() }
