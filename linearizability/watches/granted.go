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
	refusedRange = "mvcc: watcher range is empty"
	refusedID    = "mvcc: duplicate watch ID provided on the WatchStream"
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
func (w *Record) Wrong() bool { return len(w.faults()) > 0 }

// faults are the reasons for which a request may be refused, other watches aside.
func (w *Record) faults() (reasons []string) {
	r := w.Request
	if r.GetStartRevision() < 0 {
		reasons = append(reasons, rpctypes.ErrorDesc(rpctypes.ErrGRPCCompacted))
	}
	if end := r.GetRangeEnd(); len(end) > 0 && !bytes.Equal(end, []byte{0}) && bytes.Compare(w.key(), end) >= 0 {
		reasons = append(reasons, refusedRange)
	}
	return reasons
}

// granted holds the promise that a watch is created as asked. It has the id that was asked for; if none was, it has one that no other watch of the
// stream has. A request is refused if it is wrong, or names an id that is taken, and for nothing else. The answer to it says why, and has no id.
func granted(t *linearizability.Truth, watches []*Record) *linearizability.Violation {
	for _, stream := range streamsOf(t, watches) {
		taken := make(map[int64]bool)
		for _, s := range stream.turns() {
			r, asked := s.Response, s.watch.Request.GetWatchId()
			if !r.GetCreated() {
				delete(taken, r.GetWatchId())
				continue
			}
			reasons := s.watch.faults()
			if asked != 0 && taken[asked] {
				reasons = append(reasons, refusedID)
			}
			switch id := r.GetWatchId(); {
			case Forbidden(r.GetCancelReason()), r.GetCancelReason() == Behind: // package access judges that
			case r.GetCanceled() && !slices.Contains(reasons, r.GetCancelReason()):
				return s.watch.broken("created as asked", "it was refused at %s for %q, and that is not so", linearizability.Clock(s.Stamp), r.GetCancelReason())
			case r.GetCanceled() && id != -1:
				return s.watch.broken("created as asked", "it was refused at %s, and yet it has the id %d", linearizability.Clock(s.Stamp), id)
			case r.GetCanceled():
			case len(reasons) > 0:
				return s.watch.broken("created as asked", "it was created at %s, and had to be refused for %q", linearizability.Clock(s.Stamp), reasons)
			case asked != 0 && id != asked:
				return s.watch.broken("created as asked", "it was created at %s with the id %d", linearizability.Clock(s.Stamp), id)
			case taken[id]:
				return s.watch.broken("created as asked", "it was created at %s with the id %d, which another watch has", linearizability.Clock(s.Stamp), id)
			default:
				taken[id] = true
			}
		}
	}
	return nil
}

// streamed is the watches of one stream, in the order in which they were asked for.
type streamed []*watched

// streamsOf sorts watches by their streams, in the order of their first watches.
func streamsOf(t *linearizability.Truth, watches []*Record) (streams []streamed) {
	place := make(map[*Stream]int) // looked up, never ranged
	for i, r := range watches {
		w := &watched{Record: r, truth: t, name: i}
		at, known := place[r.Stream]
		if !known || r.Stream == nil {
			at = len(streams)
			streams = append(streams, nil)
			place[r.Stream] = at
		}
		streams[at] = append(streams[at], w)
	}
	return streams
}

// turn is a response with which a watch begins or ends.
type turn struct {
	Told
	watch *watched
}

// turns are those of all watches, in order.
func (s streamed) turns() (all []turn) {
	for _, w := range s {
		for _, told := range w.Told {
			if told.Response.GetCreated() || freesID(told) {
				all = append(all, turn{told, w})
			}
		}
		if w.released != nil {
			all = append(all, turn{*w.released, w})
		}
	}
	slices.SortStableFunc(all, func(a, b turn) int { return cmp.Compare(a.Stamp, b.Stamp) })
	return all
}
