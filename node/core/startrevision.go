package core

import (
	"time"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine/logentry"
)

// This file chooses the first revision of a restored or recovered cluster. It must exceed all that
// clients have seen, also in a cluster that has left no trace in the data. Only the time is common
// to all of those, so it serves as a revision: the revision clock.

const (
	// RevisionMargin exceeds the number of writes that a backup may lack.
	RevisionMargin = 1_000_000_000
	// RevisionLimit is where JavaScript, jq and Prometheus begin to round integers.
	RevisionLimit = 1 << 53
	// luaRevisionLimit is where Lua clients, such as APISIX, begin to round: they print 14 digits.
	luaRevisionLimit = 100_000_000_000_000
	// revisionPeriod is the time for which the clock allows one write. No cluster sustains that
	// rate, and counted from revisionEpoch, revisions stay below luaRevisionLimit until 2057.
	revisionPeriod = 10 * time.Microsecond
)

var revisionEpoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// revisionClock returns the time as a revision, and the limit from which clients round revisions.
// known is the highest known revision.
func revisionClock(now time.Time, known int64) (clock, limit int64) {
	if known >= luaRevisionLimit { // a restore has used the Unix time, and a later one may have too
		return now.UnixMicro(), RevisionLimit
	}
	return int64(now.Sub(revisionEpoch) / revisionPeriod), luaRevisionLimit
}

// StartRevision returns a revision that exceeds known by RevisionMargin, or the revision clock if
// that is higher. exact is false if clients may round it.
func StartRevision(now time.Time, known int64) (start int64, exact bool) {
	clock, limit := revisionClock(now, known)
	start = max(known+RevisionMargin, clock)
	return start, start < limit
}

// GapAfter returns the gap with which a new cluster continues data that ends at revision last.
// known is a higher revision that clients may have seen, or 0.
//
// Unlike StartRevision, it adds no margin if the clock is ahead of the data. A cluster that began
// ahead of the clock would share revisions with those that begin in the next 10,000 s.
func GapAfter(now time.Time, last, known int64) logentry.Gap {
	known = max(known, last)
	// While it runs, an unusable clock still gives two clusters of the same data different starts.
	// A wrong one counts in milliseconds, as the decades of its error would give 15 digits.
	var elapsed int64
	switch clock, limit := revisionClock(now, known); {
	case clock >= limit:
		elapsed = now.Sub(revisionEpoch).Milliseconds()
	case clock > known:
		return logentry.Gap{Last: last, Next: clock}
	case clock < 0:
		elapsed = max(0, now.UnixMilli())
	default: // bounded, so that a correct clock soon overtakes this cluster
		elapsed = clock % RevisionMargin
	}
	return logentry.Gap{Last: last, Next: known + RevisionMargin + elapsed}
}

// ChooseGap is GapAfter, and warns if that cannot rely on the clock. The logger may be nil.
func ChooseGap(logger port.Logger, now time.Time, last, known int64) logentry.Gap {
	known = max(known, last)
	if clock, limit := revisionClock(now, known); (clock <= known || clock >= limit) &&
		logger != nil {
		logger.Log(port.Warn, "the clock is wrong, or behind the data's revision, so the new "+
			"cluster may reuse the revisions of another restore. If there was one, restart all "+
			"clients", "clock", now.UTC().Format(time.RFC3339), "revision", known)
	}
	return GapAfter(now, last, known)
}

// ChooseGap returns the gap that is due in the member's state.
func (e *Env) ChooseGap(now time.Time) logentry.Gap {
	return ChooseGap(e.logger, now, e.Machine().Revision(), e.Machine().DueGap().Known)
}
