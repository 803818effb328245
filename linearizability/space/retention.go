// Package space checks the store's use of space. Auto-compaction keeps the configured revision
// history and little more, and writes under a NOSPACE alarm stay within its reserve.
package space

import (
	"github.com/detcd/detcd/linearizability/leases"
	"github.com/detcd/detcd/linearizability/model"
	"github.com/detcd/detcd/linearizability/observed"
)

// Retention is the members' auto-compaction configuration. Times are nanoseconds by their clocks.
// At most one of Time and Revisions is set.
type Retention struct {
	// Time is the retention period of periodic compaction, and Interval the longest time between
	// two such compactions.
	Time, Interval int64
	// Revisions is the number of old revisions that revision compaction retains, and CheckInterval
	// the time between two such compactions.
	Revisions, CheckInterval int64
	// Drift is the maximum drift of a member's clock, in microseconds per second.
	Drift int64
	// Tenures are the periods with a leader that could commit. Slack is the longest true time that
	// a compaction takes within a tenure.
	Tenures []leases.Tenure
	Slack   int64
}

// CheckRetention checks that auto-compaction removes no revision that must be retained, and that a
// stable leader compacts older ones soon.
func CheckRetention(t *observed.CommittedLog, h Retention) *observed.Violation {
	if h.Time == 0 && h.Revisions == 0 {
		return nil
	}
	if v := h.checkRetained(t); v != nil {
		return v
	}
	return h.checkCompactedInTime(t)
}

// checkRetained checks each automatic compaction.
func (h *Retention) checkRetained(t *observed.CommittedLog) *observed.Violation {
	for _, c := range t.Compactions() {
		if !model.IsInternal(t.Log()[c.Position].Request) {
			continue
		}
		compactedAt := t.AppliedAt(c.Position).Time
		if maxRevision := h.compactableRevision(t, compactedAt, h.Time*1_000_000/(1_000_000+h.Drift)); c.Revision > maxRevision {
			return observed.NewViolation("history is kept for its retention period", nil, "%s compacts to revision %d, but revision %d must stay readable", t.FormatPosition(c.Position), c.Revision, maxRevision).
				WithSubject(observed.Subject{Entries: []uint64{t.Log()[c.Position].Index}})
		}
	}
	return nil
}

// compactableRevision returns the highest allowed compact revision at a time, if states up to age
// old must stay readable.
func (h *Retention) compactableRevision(t *observed.CommittedLog, now, age int64) int64 {
	return t.RevisionBefore(t.RevisionByTime(now-age), h.Revisions)
}

// checkCompactedInTime checks each second of each tenure, once the leader has had time to learn its
// revisions' ages and to compact.
func (h *Retention) checkCompactedInTime(
	t *observed.CommittedLog,
) *observed.Violation {
	const second = 1_000_000_000
	maxLag := h.CheckInterval
	if h.Time > 0 {
		interval := min(h.Time, h.Interval)
		maxLag = h.Time + interval + interval/5 // the leader samples ten times per interval
	}
	maxLag = maxLag/1_000_000*(1_000_000+h.Drift) + h.Slack
	for _, tenure := range h.Tenures {
		for now := tenure.From + maxLag; now <= tenure.To; now += second {
			if want, got := h.compactableRevision(t, now, maxLag), compactedBy(t, now); got < want {
				return observed.NewViolation("a leader compacts what is not to be kept", nil, "at %s history was compacted to revision %d, and should have been to %d at least: there was a leader since %s",
					observed.FormatTime(now), got, want, observed.FormatTime(tenure.From))
			}
		}
	}
	return nil
}

// compactedBy returns the compact revision at a true time, or 0.
func compactedBy(t *observed.CommittedLog, time int64) (revision int64) {
	applied := t.AppliedByTime(time)
	for _, c := range t.Compactions() {
		if c.Position < applied {
			revision = c.Revision
		}
	}
	return revision
}
