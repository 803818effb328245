package requests

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/detcd/detcd/linearizability/observed"
)

// checkAllRequested checks that every client request in the log was made. An entry that no
// operation claims must match a request of unknown outcome. Each of those accounts for at most one
// entry, which must follow all operations that returned before its call.
func (w *witness) checkAllRequested() *observed.Violation {
	unclaimed := make(map[string][]int) // indexes into w.log, by requestKey
	var reqKeys []string                // keys of unclaimed, in log order
	clientIDs := clientLeaseIDs(w.history)
	for pos, a := range w.log {
		if _, claimed := w.claimed[logPosition{a.Index, a.Position}]; claimed || !isClientOnly(a.Request) || w.served(a.Request) {
			continue
		}
		reqKey := clientIDs.loggedRequestKey(a.Request)
		if unclaimed[reqKey] == nil {
			reqKeys = append(reqKeys, reqKey)
		}
		unclaimed[reqKey] = append(unclaimed[reqKey], pos)
	}
	if len(reqKeys) == 0 {
		return nil
	}
	unknown, floors := make(map[string][]int), w.floors()
	for i := range w.history {
		if o := &w.history[i]; o.Outcome == observed.Unknown && mayWrite(o.Request) {
			reqKey := requestKey(wrapRequest(o.Request))
			unknown[reqKey] = append(unknown[reqKey], i)
		}
	}
	for _, reqKey := range reqKeys {
		if pos := w.firstUnmatched(unclaimed[reqKey], unknown[reqKey], floors); pos >= 0 {
			a := &w.log[pos]
			return w.unrequestedViolation(a, reqKey, unknown[reqKey])
		}
	}
	return nil
}

// unrequestedViolation returns the violation for an entry that no client requested. It includes
// operations with an equal request, which may have been applied twice.
func (w *witness) unrequestedViolation(a *observed.Applied, reqKey string, unknown []int) *observed.Violation {
	subject := observed.Subject{Entries: []uint64{a.Index}}
	duplicate := ""
	for i := range w.history {
		if o := &w.history[i]; o.Outcome == observed.Succeeded && o.Index > 0 && mayWrite(o.Request) && requestKey(wrapRequest(o.Request)) == reqKey {
			subject.Ops, subject.Entries = append(subject.Ops, i), append(subject.Entries, o.Index)
			duplicate = fmt.Sprintf("; op %d made an equal request, which was acknowledged as entry %d.%d", i, o.Index, o.Position)
		}
	}
	return observed.NewViolation("nothing happens unasked, or twice", unknown, "no request accounts for entry %d.%d of the log: %s%s",
		a.Index, a.Position, observed.FormatMessage(a.Request), duplicate).WithSubject(subject)
}

// firstUnmatched matches unclaimed positions with equal requests of unknown outcome, and returns
// the first one left over, or -1. A request can match only after its floor. So a position is left
// over if the positions up to it outnumber the floors before it.
func (w *witness) firstUnmatched(unclaimed, unknown []int, floors map[int]uint64) int {
	byFloor := slices.Clone(unknown)
	slices.SortStableFunc(byFloor, func(a, b int) int { return cmp.Compare(floors[a], floors[b]) })
	eligible := 0
	for matched, pos := range unclaimed {
		logged := observed.Operation{Request: unwrapRequest(w.log[pos].Request), Index: w.log[pos].Index, Position: w.log[pos].Position}
		for eligible < len(byFloor) && floors[byFloor[eligible]] < rankOf(&logged) {
			eligible++
		}
		if eligible <= matched {
			return pos
		}
	}
	return -1
}

// floors returns, for each operation of unknown outcome, the highest rank that had returned before
// its call.
func (w *witness) floors() map[int]uint64 {
	var unknown, positioned []int
	for i := range w.history {
		switch o := &w.history[i]; {
		case o.Outcome == observed.Unknown:
			unknown = append(unknown, i)
		case o.Index > 0:
			positioned = append(positioned, i)
		}
	}
	slices.SortStableFunc(unknown, func(a, b int) int { return cmp.Compare(w.history[a].Call, w.history[b].Call) })
	slices.SortStableFunc(positioned, func(a, b int) int { return cmp.Compare(w.history[a].Return, w.history[b].Return) })
	floors := make(map[int]uint64, len(unknown))
	floor := uint64(0)
	for _, i := range unknown {
		for len(positioned) > 0 && w.history[positioned[0]].Return < w.history[i].Call {
			floor = max(floor, rankOf(&w.history[positioned[0]]))
			positioned = positioned[1:]
		}
		floors[i] = floor
	}
	return floors
}
