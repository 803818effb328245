package requests

import (
	"github.com/detcd/detcd/linearizability/model"
	"github.com/detcd/detcd/linearizability/observed"
)

// Author is the reported author of one version of a key.
type Author struct {
	Key      []byte
	Revision int64
	Known    bool // the author was recorded
	User     string
	Time     int64 // true time in nanoseconds, by the members' wall clock
}

const (
	invariantAuthors = "the history of a key says who has written it, and when"
	// authorTimeTolerance, in nanoseconds, allows for times that are truncated to seconds.
	authorTimeTolerance = 1_001_000_000
)

// CheckAuthors checks reported authors against the log. A version's time must be after its call,
// and before it became visible. recordsAuthors reports whether an entry can record authors.
func CheckAuthors(t *observed.CommittedLog, h observed.History, reported []Author, recordsAuthors func(index uint64) bool) *observed.Violation {
	type position struct {
		index    uint64
		position uint32
	}
	ops := make(map[position]int)
	for i := range h {
		if o := &h[i]; o.Index > 0 && o.Outcome == observed.Succeeded && changedKeys(o.Response) {
			ops[position{o.Index, o.Position}] = i
		}
	}
	for _, a := range reported {
		violation := func(format string, args ...any) *observed.Violation {
			return observed.NewViolation(invariantAuthors, nil, "revision %d of key %q: "+format, append([]any{a.Revision, a.Key}, args...)...).
				WithSubject(observed.Subject{Revisions: []int64{a.Revision}})
		}
		pos := t.PositionOf(a.Revision)
		if pos == observed.NoPosition {
			return violation("no request in the log created it")
		}
		entry := t.Log()[pos]
		if a.Known != recordsAuthors(entry.Index) {
			return violation("its author is known: %v. Entry %d records authors: %v", a.Known, entry.Index, recordsAuthors(entry.Index))
		}
		if !a.Known {
			continue
		}
		if user := model.CallerOf(entry.Request).User; a.User != user {
			return violation("the reported author is %q, want %q", a.User, user)
		}
		from := int64(0)
		if op, known := ops[position{entry.Index, entry.Position}]; known {
			if n := t.AppliedByStamp(h[op].Call); n > 0 {
				from = t.AppliedAt(n - 1).Time
			}
		}
		if until := t.AppliedAt(pos).Time; a.Time > until || a.Time < from-authorTimeTolerance {
			return violation("the reported time is %d ns, but it was written between %d and %d", a.Time, from, until)
		}
	}
	return nil
}
