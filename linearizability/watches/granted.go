package watches

import (
	"bytes"
	"cmp"
	"slices"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/linearizability"
)

// What etcd says of a watch that it refuses, besides that its revision is compacted.
const (
	reasonEmptyRange  = "mvcc: watcher range is empty"
	reasonDuplicateID = "mvcc: duplicate watch ID provided on the WatchStream"
)

// Behind is why a watch is not created where its member can't find out whose the client's token is: it knows of no leader.
const Behind = "rpc error: code = Unavailable desc = detcd: the member does not know yet what the token rests on; try again"

// Forbidden says whether a watch was canceled, or not created, as its client may not have it.
func Forbidden(reason string) bool {
	for _, err := range []error{rpctypes.ErrGRPCPermissionDenied, rpctypes.ErrGRPCInvalidAuthToken, rpctypes.ErrGRPCUserEmpty} {
		if reason == err.Error() {
			return true
		}
	}
	return false
}

// Wrong says whether a request is refused whatever other watches there are: no key is in its range, or it begins at a negative revision.
func (w *Record) Wrong() bool { return len(w.rejectReasons()) > 0 }

// rejectReasons are the reasons for which a request may be refused, other watches aside.
func (w *Record) rejectReasons() (reasons []string) {
	r := w.Request
	if r.GetStartRevision() < 0 {
		reasons = append(reasons, rpctypes.ErrorDesc(rpctypes.ErrGRPCCompacted))
	}
	if end := r.GetRangeEnd(); len(end) > 0 && !bytes.Equal(end, []byte{0}) && bytes.Compare(w.key(), end) >= 0 {
		reasons = append(reasons, reasonEmptyRange)
	}
	return reasons
}

// checkCreation holds the promise that a watch is created as asked. It has the id that was asked for; if none was, it has one that no other watch of the
// stream has. A request is refused if it is wrong, or names an id that is taken, and for nothing else. The answer to it says why, and has no id.
func checkCreation(t *linearizability.Truth, watches []*Record) *linearizability.Violation {
	for _, stream := range groupByStream(t, watches) {
		taken := make(map[int64]bool)
		for _, s := range stream.lifecycleResponses() {
			r, requestedID := s.Response, s.watch.Request.GetWatchId()
			if !r.GetCreated() {
				delete(taken, r.GetWatchId())
				continue
			}
			reasons := s.watch.rejectReasons()
			if requestedID != 0 && taken[requestedID] {
				reasons = append(reasons, reasonDuplicateID)
			}
			switch id := r.GetWatchId(); {
			case Forbidden(r.GetCancelReason()), r.GetCancelReason() == Behind: // package access judges that
			case r.GetCanceled() && !slices.Contains(reasons, r.GetCancelReason()):
				return s.watch.violation("created as asked", "it was refused at %s for %q, and that is not so", linearizability.Clock(s.Stamp), r.GetCancelReason())
			case r.GetCanceled() && id != -1:
				return s.watch.violation("created as asked", "it was refused at %s, and yet it has the id %d", linearizability.Clock(s.Stamp), id)
			case r.GetCanceled():
			case len(reasons) > 0:
				return s.watch.violation("created as asked", "it was created at %s, and had to be refused for %q", linearizability.Clock(s.Stamp), reasons)
			case requestedID != 0 && id != requestedID:
				return s.watch.violation("created as asked", "it was created at %s with the id %d", linearizability.Clock(s.Stamp), id)
			case taken[id]:
				return s.watch.violation("created as asked", "it was created at %s with the id %d, which another watch has", linearizability.Clock(s.Stamp), id)
			default:
				taken[id] = true
			}
		}
	}
	return nil
}

// streamWatches is the watches of one stream, in the order in which they were asked for.
type streamWatches []*parsedWatch

// groupByStream sorts watches by their streams, in the order of their first watches.
func groupByStream(t *linearizability.Truth, watches []*Record) (streams []streamWatches) {
	streamIndex := make(map[*Stream]int) // looked up, never ranged
	for i, r := range watches {
		w := &parsedWatch{Record: r, truth: t, index: i}
		at, ok := streamIndex[r.Stream]
		if !ok || r.Stream == nil {
			at = len(streams)
			streams = append(streams, nil)
			streamIndex[r.Stream] = at
		}
		streams[at] = append(streams[at], w)
	}
	return streams
}

// lifecycleResponse is a response with which a watch begins or ends.
type lifecycleResponse struct {
	Told
	watch *parsedWatch
}

// lifecycleResponses are those of all watches, in order.
func (s streamWatches) lifecycleResponses() (all []lifecycleResponse) {
	for _, w := range s {
		for _, received := range w.Told {
			if received.Response.GetCreated() || freesID(received) {
				all = append(all, lifecycleResponse{received, w})
			}
		}
		if w.cancelResponse != nil {
			all = append(all, lifecycleResponse{*w.cancelResponse, w})
		}
	}
	slices.SortStableFunc(all, func(a, b lifecycleResponse) int { return cmp.Compare(a.Stamp, b.Stamp) })
	return all
}
