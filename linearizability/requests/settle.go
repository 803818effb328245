package requests

import (
	"cmp"
	"slices"

	"github.com/detcd/detcd/linearizability"
)

// Settle returns a copy of a history in which the committed log tells what became of writes whose outcome is unknown. Porcupine's search would have to
// try each of these at every later moment, so this makes it much cheaper; the search depends a little on the log for that. The log must be
// final: nothing that is under way may be added to it later. It is without what was refused, as Truth.Effective gives it.
//
// A write whose request is not in the log, apart from what others can claim there, never happened: it becomes Refused. A write that is in the log and
// can be nobody else's had happened by the time that anything behind it in the log was answered: it gets its place, and that return. Its
// outcome stays Unknown, as nobody knows the answer. Where several equal requests have an unknown outcome, and only some of them are in
// the log, all stay as they are.
func Settle(log []linearizability.Applied, h linearizability.History) linearizability.History {
	settled := slices.Clone(h)
	claimed := make(map[logPosition]bool)
	unknown := make(map[string][]int)
	for i := range h {
		o := &h[i]
		switch {
		case !mayWrite(o.Request):
		case o.Outcome == linearizability.Unknown:
			reqKey := requestKey(wrapRequest(o.Request))
			unknown[reqKey] = append(unknown[reqKey], i)
		case o.Index > 0:
			claimed[logPosition{o.Index, o.Position}] = true
		}
	}
	unclaimed, clientIDs := make(map[string][]logPosition), clientLeaseIDs(h)
	for _, a := range log {
		if at := (logPosition{a.Index, a.Position}); !claimed[at] {
			reqKey := clientIDs.loggedRequestKey(a.Request)
			unclaimed[reqKey] = append(unclaimed[reqKey], at)
		}
	}
	for reqKey, ops := range unknown { // the names share no operation, so the order does not matter
		for _, i := range ops {
			switch {
			case len(unclaimed[reqKey]) == 0:
				settled[i].Outcome = linearizability.Refused
			case len(unclaimed[reqKey]) == 1 && len(ops) == 1:
				settled[i].Index, settled[i].Position = unclaimed[reqKey][0].index, unclaimed[reqKey][0].position
			}
		}
	}
	return inferReturns(settled)
}

// inferReturns gives writes that have a place, but no answer, the first return of anything behind them.
func inferReturns(h linearizability.History) linearizability.History {
	var positioned []int
	for i := range h {
		if h[i].Index > 0 {
			positioned = append(positioned, i)
		}
	}
	slices.SortStableFunc(positioned, func(a, b int) int { return cmp.Compare(rankOf(&h[b]), rankOf(&h[a])) })
	first := uint64(linearizability.Never)
	for _, i := range positioned {
		switch o := &h[i]; {
		case o.Outcome == linearizability.Unknown && mayWrite(o.Request):
			if first > o.Call {
				o.Return = first
			}
		case o.Outcome == linearizability.Answered && !mayBeStale(o.Request):
			first = min(first, o.Return)
		}
	}
	return h
}
