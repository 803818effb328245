package access

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/observed"
)

// Tally counts the calls made while authentication was enabled, by request name.
type Tally map[string]*Count

// Count is the number of allowed and denied calls.
type Count struct{ Allowed, Refused uint64 }

// Add adds another tally.
func (t *Tally) Add(o Tally) {
	for kind, n := range o {
		c := t.countFor(kind)
		c.Allowed += n.Allowed
		c.Refused += n.Refused
	}
}

func (t *Tally) countFor(kind string) *Count {
	if *t == nil {
		*t = make(Tally)
	}
	if (*t)[kind] == nil {
		(*t)[kind] = &Count{}
	}
	return (*t)[kind]
}

// String lists all kinds, by name.
func (t Tally) String() string {
	var parts []string
	for kind, n := range t {
		parts = append(parts, fmt.Sprintf("%s %d/%d", kind, n.Allowed, n.Refused))
	}
	slices.Sort(parts)
	return strings.Join(parts, ", ")
}

func (t *Tally) record(m proto.Message, err error) {
	c := t.countFor(strings.TrimSuffix(string(m.ProtoReflect().Descriptor().Name()), "Request"))
	if isAuthError(err) {
		c.Refused++
	} else if err == nil {
		c.Allowed++
	}
}

// tally counts the checked calls.
func (r *Run) tally(rp *replay) (t Tally) {
	for i := range r.History {
		switch o := &r.History[i]; {
		case o.Outcome == observed.Unknown:
		case o.Index > 0 && (rp.authEnabled[rp.stateAfter(o.Index)] || rp.authEnabled[rp.stateAfter(o.Index-1)]), o.Index == 0 && isAuthError(o.Err):
			t.record(o.Request, o.Err)
		}
	}
	for _, c := range r.Calls {
		if c.At > 0 && rp.authEnabled[rp.stateAfter(c.To)] {
			t.record(c.Request, c.Err)
		}
	}
	for _, w := range r.Watches {
		if len(w.Responses) > 0 && rp.authEnabled[rp.stateAfter(w.Responses[0].Applied)] {
			var err error
			if last := w.Responses[len(w.Responses)-1].Response; last.GetCanceled() && last.GetCancelReason() != "" && last.GetCompactRevision() == 0 {
				err = cancelReasonError(last.GetCancelReason())
			}
			t.record(w.Request, err)
		}
	}
	return t
}
