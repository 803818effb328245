package requests

import (
	"errors"
	"fmt"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/model"
	"github.com/detcd/detcd/linearizability/observed"
)

// This file explains a wrong response: which fields differ, and which log entries determine their
// expected values.

// outcomeViolation returns the violation for an operation that wrongly failed or succeeded, or
// failed with the wrong error.
func (w *witness) outcomeViolation(i int, response proto.Message, err error) *observed.Violation {
	o := &w.history[i]
	expected := "succeed: "
	if err != nil {
		expected = fmt.Sprintf("fail: %q", rpctypes.ErrorDesc(err))
	} else {
		expected += observed.FormatMessage(response)
	}
	invariant := "linearizability"
	if isAuthError(err) || isAuthError(o.Err) {
		invariant = invariantAccess
	}
	return observed.NewViolation(invariant, []int{i}, "according to the log, op %d should %s\n%s", i, expected, describe(i, o)).
		WithSubject(observed.Subject{Entries: []uint64{o.Index}})
}

// responseViolation returns the violation for a response that contradicts the log.
func (w *witness) responseViolation(i int, want proto.Message) *observed.Violation {
	o := &w.history[i]
	v := observed.NewViolation("linearizability", []int{i}, "op %d got a wrong response: it contradicts the log at its own position, entry %d\n%s",
		i, o.Index, describe(i, o))
	w.addDifferences(v, i, want)
	return v
}

// explainStaleRead adds to v the response that a stale read should have had, right after the
// operation that it had to follow.
func (w *witness) explainStaleRead(v *observed.Violation) *observed.Violation {
	first, stale := v.Ops[0], v.Ops[1]
	if o := &w.history[stale]; o.Outcome != observed.Succeeded || mayWrite(o.Request) {
		return v
	}
	w.state = w.stateAfter(w.history[first].Index)
	want, err := w.read(&w.history[stale])
	switch {
	case errors.Is(err, model.ErrNotModelled):
		return v
	case err != nil:
		v.Message += fmt.Sprintf("\nat its correct position, op %d would have failed: %q", stale, rpctypes.ErrorDesc(err))
		return v
	}
	w.addDifferences(v, stale, want)
	return v
}

// addDifferences adds a response's wrong fields to v, with the writers of the expected values.
func (w *witness) addDifferences(v *observed.Violation, i int, want proto.Message) {
	v.Differences = observed.Differences(withoutMemberFields(w.history[i].Response), withoutMemberFields(want))
	for n := range v.Differences {
		d := &v.Differences[n]
		subject := observed.Subject{}
		if d.Revision > 0 {
			subject.Revisions = []int64{d.Revision}
			entry, writer := w.findWriter(d.Revision)
			if entry != nil {
				d.Reason = fmt.Sprintf("entry %d.%d: %s", entry.Index, entry.Position, observed.FormatMessage(entry.Request))
			}
			if writer >= 0 {
				d.Reason = fmt.Sprintf("op %d, %s", writer, d.Reason)
				if writer != i && len(v.Ops) < maxOpsShown {
					subject.Ops = []int{writer}
				}
			}
		}
		if d.Key != nil {
			subject.Keys = []observed.Range{{Key: d.Key}}
		}
		v.WithSubject(subject)
	}
}

// maxOpsShown is the number of operations in a violation at which an explanation adds no more.
const maxOpsShown = 6

// findWriter returns the logged request that created a revision, and its operation or -1.
func (w *witness) findWriter(revision int64) (*observed.Applied, int) {
	state := model.New()
	for pos := range w.log {
		a := &w.log[pos]
		_, _ = a.Apply(state) // a failed request creates no revision
		if state.Revision() >= revision {
			if i, known := w.claimed[logPosition{a.Index, a.Position}]; known {
				return a, i
			}
			return a, -1
		}
	}
	return nil, -1
}

// stateAfter returns the state after an entry.
func (w *witness) stateAfter(index uint64) *model.State {
	state := model.New()
	for _, a := range w.log {
		if a.Index > index {
			break
		}
		_, _ = a.Apply(state) // a failed request changes nothing
	}
	return state
}
