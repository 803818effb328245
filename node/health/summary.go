package health

import (
	"slices"
	"time"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
)

// quorumSpace remembers when a leader last saw a working quorum that was not low on space, and one
// that was not out of it.
type quorumSpace struct{ enoughAt, goesOnAt port.Instant }

// spaceTimeouts is for how many election timeouts a quorum with space may be unhealthy. A full
// member that resumes must take all that it has missed, so the others may be away for a moment.
const spaceTimeouts = 3

// isLateBy reports whether the leader's distance explains a member's delay. silence is the time
// since its last round trip to a quorum began. Full members take part in those, so they would be as
// late.
func (r *report) isLateBy(silence, election time.Duration) bool {
	return r.delay/2 < silence && r.walLatency <= maxWALTimeouts*election
}

// flags derives the flags of a leader's summary from the voters' reports. A leader that is low on
// space counts late voters only if they could elect another: otherwise it needs the alarm.
func (q *quorumSpace) flags(
	voters []report, low bool, now port.Instant, election, silence time.Duration,
) flags {
	if low && !slices.ContainsFunc(voters, func(r report) bool { return r.flags.has(otherQuorum) }) {
		silence = 0
	}
	hasQuorum := func(match func(*report) bool) bool {
		n := 0
		for i := range voters {
			if match(&voters[i]) {
				n++
			}
		}
		return n > len(voters)/2
	}
	worksWithout := func(shortage flags, seenAt *port.Instant) bool {
		hasSpace := func(r *report) bool { return !r.flags.has(shortage) && r.cause != DiskFull }
		works := func(r *report) bool {
			return r.cause == Healthy || r.cause == ReadStalled || r.isLateBy(silence, election)
		}
		if hasQuorum(func(r *report) bool { return hasSpace(r) && works(r) }) {
			*seenAt = now
		}
		return now.Sub(*seenAt) < spaceTimeouts*election && hasQuorum(hasSpace)
	}
	return quorumHasSpace.when(worksWithout(lowOnDisk, &q.enoughAt)) |
		quorumNotExhausted.when(worksWithout(outOfSpace, &q.goesOnAt))
}

// quorumLevel returns the level that a summary's flags stand for.
func (f flags) quorumLevel() core.Level {
	switch {
	case !f.has(quorumNotExhausted):
		return core.Exhausted
	case !f.has(quorumHasSpace):
		return core.Low
	}
	return core.Enough
}
