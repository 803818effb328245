package check

import (
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// InvariantNoReuse is violated by a restored or recovered cluster that does not skip revisions.
const InvariantNoReuse = "no new history reuses a revision"

// gapState tracks the revisions that a restored or recovered cluster skips.
type gapState struct {
	// lost is the old history's highest revision while the new one has yet to skip it, or 0.
	lost int64
	// firstTerm is the term of the new history's first leader, or 0. The entries before it are the
	// old history's, or a tool's.
	firstTerm uint64
	end       int64 // of the last gap
}

// ExpectGap requires the cluster to skip past a revision before its next leader commits a request.
// byTool is set if an offline tool has raised the format version for that.
func (c *Checks) ExpectGap(lost int64, byTool bool) {
	c.gaps.lost = lost
	c.gaps.firstTerm = 0
	if byTool {
		c.format = max(c.format, format.Gaps)
	}
}

func (g *gapState) recordElection(term uint64) {
	if g.firstTerm == 0 {
		g.firstTerm = term
	}
}

// checkGap checks a batch that takes effect, and returns the revision to which it skips, or 0.
func (c *Checks) checkGap(e core.LogEntry, b *logentry.Proposal) (skipTo int64) {
	g := &c.gaps
	if b.Gap.Next != 0 && b.Gap.Last >= g.end { // otherwise an earlier batch has made the gap
		skipTo = b.Gap.Next
		g.end = skipTo
		if skipTo > g.lost {
			g.lost = 0
		}
	}
	if g.lost != 0 && len(b.Requests) > 0 && g.firstTerm != 0 && e.Term >= g.firstTerm {
		c.Failf(InvariantNoReuse, "entry %d is a request, and the cluster has not skipped the "+
			"old history's revision %d", e.Index, g.lost)
	}
	return skipTo
}
