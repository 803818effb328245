// Package space holds the promises about the space that a store takes: a leader that compacts by itself keeps the history that it was told to keep, and little more.
package space

import (
	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/linearizability/leases"
	"github.com/detcd/detcd/linearizability/model"
)

// History is what members were told about the history that they keep. Times are nanoseconds by their clocks. Time or Revisions is set, or neither.
type History struct {
	// Time is how old a state must be until it can't be read any more, and Interval the longest time between two compactions then.
	Time, Interval int64
	// Revisions is how many revisions before the newest one can be read, and Check the time between two compactions then.
	Revisions, Check int64
	// Drift is how much a member's clock may gain or lose, in microseconds a second.
	Drift int64
	// Tenures are the times in which there was a leader that could commit. Slack is the longest true time, within a tenure, that a compaction takes.
	Tenures []leases.Tenure
	Slack   int64
}

// CheckHistory holds the two halves of the promise. No compaction that a member makes by itself takes away what is to be kept; and under a leader that lasts, nothing stays for long
// after its time.
func CheckHistory(t *linearizability.Truth, h History) *linearizability.Violation {
	if h.Time == 0 && h.Revisions == 0 {
		return nil
	}
	if v := h.checkRetained(t); v != nil {
		return v
	}
	return h.checkCompactedInTime(t)
}

// checkRetained looks at each compaction that nobody has asked for.
func (h *History) checkRetained(t *linearizability.Truth) *linearizability.Violation {
	for _, c := range t.Compactions() {
		if !model.ByItself(t.Log()[c.Place].Request) {
			continue
		}
		at := t.When(c.Place).Time
		if maxRevision := h.compactableRevision(t, at, h.Time*1_000_000/(1_000_000+h.Drift)); c.Revision > maxRevision {
			return linearizability.Broken("history is kept as long as it was promised", nil, "%s compacts to revision %d, and %d could still be wanted", t.At(c.Place), c.Revision, maxRevision).
				About(linearizability.Subject{Entries: []uint64{t.Log()[c.Place].Index}})
		}
	}
	return nil
}

// compactableRevision is the revision to which history may be compacted at a time; age is that of the oldest state that is to be readable.
func (h *History) compactableRevision(t *linearizability.Truth, at, age int64) int64 {
	return t.RevisionBy(at-age) - h.Revisions
}

// checkCompactedInTime looks at each second of each tenure that is long enough for a leader to know how old its revisions are, and to compact.
func (h *History) checkCompactedInTime(t *linearizability.Truth) *linearizability.Violation {
	const second = 1_000_000_000
	maxLag := h.Check
	if h.Time > 0 {
		interval := min(h.Time, h.Interval)
		maxLag = h.Time + interval + interval/5 // it looks at its clock ten times in an interval
	}
	maxLag = maxLag/1_000_000*(1_000_000+h.Drift) + h.Slack
	for _, tenure := range h.Tenures {
		for at := tenure.From + maxLag; at <= tenure.To; at += second {
			if want, got := h.compactableRevision(t, at, maxLag), compactedBy(t, at); got < want {
				return linearizability.Broken("a leader compacts what is not to be kept", nil, "at %s history was compacted to revision %d, and should have been to %d at least: there was a leader since %s",
					linearizability.Clock(at), got, want, linearizability.Clock(tenure.From))
			}
		}
	}
	return nil
}

// compactedBy is the revision to which the log had been compacted by a true time; 0: none.
func compactedBy(t *linearizability.Truth, time int64) (revision int64) {
	applied := t.KnownBy(time)
	for _, c := range t.Compactions() {
		if c.Place < applied {
			revision = c.Revision
		}
	}
	return revision
}
