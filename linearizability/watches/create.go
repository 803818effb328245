package watches

import (
	"bytes"
	"cmp"
	"slices"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/linearizability/observed"
)

// etcd's reasons for rejecting a watch, besides a compacted revision.
const (
	reasonEmptyRange  = "mvcc: watcher range is empty"
	reasonDuplicateID = "mvcc: duplicate watch ID provided on the WatchStream"
)

// ReasonNoLeader is the cancel reason of a member that cannot verify a token because it has no
// leader.
const ReasonNoLeader = "rpc error: code = Unavailable desc = detcd: the member does not know yet what the token rests on; try again"

// IsAuthReason reports whether a cancel reason is an authentication or permission error.
func IsAuthReason(reason string) bool {
	for _, err := range []error{rpctypes.ErrGRPCPermissionDenied, rpctypes.ErrGRPCInvalidAuthToken, rpctypes.ErrGRPCUserEmpty} {
		if reason == err.Error() {
			return true
		}
	}
	return false
}

// IsInvalid reports whether the request is invalid: its range is empty, or its start revision is
// negative.
func (re *Record) IsInvalid() bool { return len(re.rejectReasons()) > 0 }

// rejectReasons returns the reasons to reject the request, regardless of other watches.
func (re *Record) rejectReasons() (reasons []string) {
	r := re.Request
	if r.GetStartRevision() < 0 {
		reasons = append(reasons, rpctypes.ErrorDesc(rpctypes.ErrGRPCCompacted))
	}
	if end := r.GetRangeEnd(); len(end) > 0 && !bytes.Equal(end, []byte{0}) && bytes.Compare(re.key(), end) >= 0 {
		reasons = append(reasons, reasonEmptyRange)
	}
	return reasons
}

// checkCreation checks that a watch gets the requested id, or else one that is unused on its
// stream. A request is rejected exactly if it is invalid or its id is in use. The rejection gives
// the reason, and has no id.
func checkCreation(t *observed.CommittedLog, watches []*Record) *observed.Violation {
	for _, stream := range groupByStream(t, watches) {
		taken := make(map[int64]bool)
		for _, received := range stream.lifecycleResponses() {
			r, requestedID := received.Response, received.watch.Request.GetWatchId()
			if !r.GetCreated() {
				delete(taken, r.GetWatchId())
				continue
			}
			reasons := received.watch.rejectReasons()
			if requestedID != 0 && taken[requestedID] {
				reasons = append(reasons, reasonDuplicateID)
			}
			switch id := r.GetWatchId(); {
			case IsAuthReason(r.GetCancelReason()), r.GetCancelReason() == ReasonNoLeader:
				// package access checks these
			case r.GetCanceled() && !slices.Contains(reasons, r.GetCancelReason()):
				return received.watch.violation("created as asked", "it was rejected at %s for %q, which does not apply", observed.FormatTime(received.Stamp), r.GetCancelReason())
			case r.GetCanceled() && id != -1:
				return received.watch.violation("created as asked", "it was rejected at %s, but has the id %d", observed.FormatTime(received.Stamp), id)
			case r.GetCanceled():
			case len(reasons) > 0:
				return received.watch.violation("created as asked", "it was created at %s, but should have been rejected for %q", observed.FormatTime(received.Stamp), reasons)
			case requestedID != 0 && id != requestedID:
				return received.watch.violation("created as asked", "it was created at %s with the id %d", observed.FormatTime(received.Stamp), id)
			case taken[id]:
				return received.watch.violation("created as asked", "it was created at %s with the id %d, which another watch has", observed.FormatTime(received.Stamp), id)
			default:
				taken[id] = true
			}
		}
	}
	return nil
}

// streamWatches is the watches of one stream, in request order.
type streamWatches []*parsedWatch

// groupByStream groups watches by stream, in order of each stream's first watch.
func groupByStream(t *observed.CommittedLog, watches []*Record) (streams []streamWatches) {
	streamIndex := make(map[*Stream]int) // never ranged
	for i, r := range watches {
		w := &parsedWatch{Record: r, committedLog: t, index: i}
		n, ok := streamIndex[r.Stream]
		if !ok || r.Stream == nil {
			n = len(streams)
			streams = append(streams, nil)
			streamIndex[r.Stream] = n
		}
		streams[n] = append(streams[n], w)
	}
	return streams
}

// lifecycleResponse is a response that creates or cancels a watch.
type lifecycleResponse struct {
	Received
	watch *parsedWatch
}

// lifecycleResponses returns those of all the stream's watches, in order.
func (s streamWatches) lifecycleResponses() (all []lifecycleResponse) {
	for _, w := range s {
		for _, received := range w.Responses {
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
