package client

import (
	"fmt"
	"slices"

	"github.com/detcd/detcd/node/watch"
)

// packingChecker checks that a synced watch gets one response per revision, unless the stream is
// far behind.
type packingChecker struct {
	farBehind int // consecutive responses after which a stream may be far behind
	responses int // since the stream was last idle
}

// check describes a violation in a step's responses, or returns "". before has the cursors before
// the step.
func (p *packingChecker) check(before []watch.Cursor, out []watch.Response, more bool) (problem string) {
	for _, r := range out {
		live := slices.ContainsFunc(before, func(c watch.Cursor) bool { return c.Watch == r.WatchID && c.Synced })
		if !live || len(r.Events) == 0 || p.responses >= p.farBehind {
			continue
		}
		// The header of a fragment has the last revision of all fragments.
		if first := r.Message(nil).GetEvents()[0].GetKv().GetModRevision(); first != r.Revision {
			return fmt.Sprintf("sends watch %d revisions %d to %d in one response, but is only %d responses behind",
				r.WatchID, first, r.Revision, p.responses)
		}
	}
	p.responses += len(out)
	if !more {
		p.responses = 0
	}
	return ""
}
