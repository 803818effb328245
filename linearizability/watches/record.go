// Package watches holds the promises of watches: nothing missed, nothing twice, nothing that did not happen, in order, whole revisions, true
// bookmarks, and an end only where a compaction overtook the watch.
package watches

import (
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/linearizability/model"
)

// Record is one watch on one stream, thus at one member, as its client saw it.
type Record struct {
	Client              int
	By                  model.Caller // whom the client has proved to be, as it opened the stream
	Member, Incarnation uint64
	Request             *pb.WatchCreateRequest
	Call                uint64 // stamp of the request
	Asked               int64  // true time of it, in nanoseconds
	// Stream is the one that the watch is on; nil: one of its own, of which nothing is known.
	Stream *Stream
	// Told is every response for this watch, in order. A response for all watches of the stream (a progress answer with watch_id -1) is in the record of
	// each watch that had been created by then and not canceled. Nothing is added once another watch resumes this one.
	Told []Told
	// CancelCall is the stamp of the client's request to cancel it; 0: there was none.
	CancelCall uint64
	// CancelAsked is the true time of that request.
	CancelAsked int64
	// cancelResponse is the answer to that request if a compaction had ended the watch: see Release.
	cancelResponse *Told
	// Resumes is the watch that this one goes on from; nil: none. The start revision in Request is what that watch's Next said.
	Resumes *Record
	// Unsure: the member can't know what the watch may have missed. Its state was replaced by a snapshot, or a compaction came before the watch was
	// attached.
	Unsure bool
	// Unread: it was canceled, as the member could not read a value to tell, and that value was damaged on
	// the member's disk indeed. Or the member had no memory for a revision indeed.
	Unread bool
	// Live: the stream still stood when the run ended, and the client had not asked to cancel.
	Live bool
}

// Stream is one stream of a client's, with any number of watches.
type Stream struct {
	// Due are the true times at which the member had to look which watches are owed a notification of their progress.
	Due []int64
	// ProgressAsked are the true times of the client's requests for progress.
	ProgressAsked []int64
	// Left is the true time at which the client left it, or found it broken; 0: it stands.
	Left int64
}

// Told is a response, and when it came.
type Told struct {
	Stamp    uint64
	Response *pb.WatchResponse
	Time     int64 // true time, in nanoseconds
	// Applied is the last entry that the member had applied as it made the response, and From the one as it decided on it. That is for runs with users. 0: nobody knows.
	From, Applied uint64
}

// Check holds watches to all promises of this package but CheckCaughtUp's.
func Check(t *linearizability.Truth, watches []*Record) *linearizability.Violation {
	if v := checkCreatedRevisions(t, watches); v != nil {
		return v
	}
	for i, w := range watches {
		parsed, v := parseWatch(t, i, w)
		if v != nil {
			return v
		}
		for _, check := range []func(*parsedWatch) *linearizability.Violation{
			checkResume, checkStartRevision, checkOrdered, checkUnique, checkEventsMatch, checkPrevKV, checkBookmarks, checkAtomic, checkNoneMissed, checkCancelReason, checkIdleNotCanceled} {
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

// Next is the revision to resume from, behind everything that the watch has told in full. 0: nothing is known yet, and it is to begin anew.
func (w *Record) Next() int64 {
	next := w.Request.GetStartRevision()
	for _, m := range mergeFragments(w) {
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

// mergedResponse is one response, or several that are fragments of one.
type mergedResponse struct {
	created, canceled bool
	complete          bool // the last fragment came
	stamp             uint64
	revision          int64 // the header's
	compactRevision   int64
	reason            string
	events            []*mvccpb.Event
}

// isBookmark says whether a unit says only that all up to its revision has been told.
func (m *mergedResponse) isBookmark() bool {
	return m.complete && !m.created && !m.canceled && len(m.events) == 0
}

// mergeFragments puts fragments together.
func mergeFragments(w *Record) []mergedResponse {
	responses := make([]mergedResponse, 0, len(w.Told))
	open := false
	for _, received := range w.Told {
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

// parsedWatch is a watch beside the truth about it.
type parsedWatch struct {
	*Record
	truth     *linearizability.Truth
	index     int // in the list
	responses []mergedResponse
	// created: the watch was created. first is the first revision that it is about then.
	created       bool
	firstRevision int64
	// expected are the events from first on that match.
	expected []*mvccpb.Event
}

const invariantPrefix = "watch: "

// parseWatch reads a record, and holds what must be so for that: the first response is created, and has no events; nothing comes after canceled;
// fragments come only when asked for; no revision is named before anyone can have seen it.
func parseWatch(t *linearizability.Truth, index int, r *Record) (*parsedWatch, *linearizability.Violation) {
	w := &parsedWatch{Record: r, truth: t, index: index, responses: mergeFragments(r)}
	for i := range w.responses {
		m := &w.responses[i]
		switch {
		case (i == 0) != m.created:
			return nil, w.violation("created comes first", "response %d has created: %v", i, m.created)
		case m.created && len(m.events) > 0:
			return nil, w.violation("created comes first", "it comes with %d events", len(m.events))
		case i > 0 && w.responses[i-1].canceled:
			return nil, w.violation("canceled is the last", "something comes after it at %s", linearizability.Clock(m.stamp))
		case m.canceled && len(m.events) > 0:
			return nil, w.violation("canceled is the last", "it comes with %d events", len(m.events))
		case m.revision > t.RevisionAt(m.stamp):
			return nil, w.violation("nothing before it happened", "the header names revision %d at %s, when the newest was %d", m.revision, linearizability.Clock(m.stamp), t.RevisionAt(m.stamp)).
				About(linearizability.Subject{Revisions: []int64{m.revision, t.RevisionAt(m.stamp)}, Until: m.stamp})
		}
	}
	for i, received := range r.Told {
		last := i == len(r.Told)-1
		switch resp := received.Response; {
		case resp.GetFragment() && !r.Request.GetFragment():
			return nil, w.violation("atomic", "response %d is a fragment, which nobody asked for", i)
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
	for _, e := range t.Since(w.firstRevision) {
		if w.matches(e) {
			w.expected = append(w.expected, e)
		}
	}
	return w, nil
}

// interruptsFragments says whether a response can't be a fragment behind another.
func (w *parsedWatch) interruptsFragments(i int) bool {
	r := w.Told[i].Response
	return r.GetCreated() || r.GetCanceled() || len(r.GetEvents()) == 0
}

// key is the first key of the range: without one it is the smallest that there can be.
func (w *Record) key() []byte {
	if k := w.Request.GetKey(); len(k) > 0 {
		return k
	}
	return []byte{0}
}

// inRange says whether an event is of the range, whatever the filters say.
func (w *parsedWatch) inRange(e *mvccpb.Event) bool {
	return linearizability.InSpan(e.GetKv().GetKey(), w.key(), w.Request.GetRangeEnd())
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

// events are all that was told, those of a unit that was cut off included.
func (w *parsedWatch) events() (all []*mvccpb.Event) {
	for _, m := range w.responses {
		all = append(all, m.events...)
	}
	return all
}

func (w *parsedWatch) violation(invariant, format string, args ...any) *linearizability.Violation {
	return linearizability.Broken(invariantPrefix+invariant, nil, "watch %d of watcher %d at member %x, asked for at %s (%s): %s",
		w.index, w.Client, w.Member, linearizability.Clock(w.Call), linearizability.Text(w.Request), fmt.Sprintf(format, args...)).
		About(linearizability.Subject{Watches: []int{w.index}, Members: []uint64{w.Member}})
}

// eventViolation is broken for an event that was told, or had to be, at a stamp; 0: nobody knows when.
func (w *parsedWatch) eventViolation(e *mvccpb.Event, stamp uint64, invariant, format string, args ...any) *linearizability.Violation {
	return w.violation(invariant, format, args...).About(linearizability.Subject{Keys: []linearizability.Range{{Key: e.GetKv().GetKey()}},
		Revisions: []int64{revisionOf(e)}, Until: stamp})
}

func revisionOf(e *mvccpb.Event) int64 { return e.GetKv().GetModRevision() }
