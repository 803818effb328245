package client

import (
	"fmt"
	"slices"

	"github.com/detcd/detcd/node/watch"
)

// packingChecker holds a stream to the promise that a live watch gets one response for each revision,
// unless the stream is far behind.
type packingChecker struct {
	farBehind int // after so many responses without a rest, a stream may be far behind
	responses int // since it last had nothing to do
}

// check takes what a step has brought, and how far the watches were before it. It says what is
// wrong, if anything is.
func (s *packingChecker) check(before []watch.Cursor, out []watch.Response, more bool) (problem string) {
	for _, r := range out {
		live := slices.ContainsFunc(before, func(c watch.Cursor) bool { return c.Watch == r.WatchID && c.Level })
		if !live || len(r.Events) == 0 || s.responses >= s.farBehind {
			continue
		}
		// The header of a fragment has the last revision of all fragments.
		if first := r.Message(nil).GetEvents()[0].GetKv().GetModRevision(); first != r.Revision {
			return fmt.Sprintf("tells watch %d of the revisions %d to %d at once, and is only %d responses behind",
				r.WatchID, first, r.Revision, s.responses)
		}
	}
	if s.responses += len(out); !more {
		s.responses = 0
	}
	return ""
}
