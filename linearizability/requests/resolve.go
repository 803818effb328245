package requests

import (
	"cmp"
	"slices"

	"github.com/detcd/detcd/linearizability"
)

// ResolveUnknown returns a copy of h in which the committed log resolves writes of unknown outcome.
// Porcupine would otherwise try each of them at every later point, so this makes the search much
// cheaper, but slightly dependent on the log. The log must be final, and without failed requests:
// see CommittedLog.Succeeded.
//
// A write that matches no unclaimed entry never happened, and becomes Refused. A write that alone
// matches an entry gets its position, and the earliest return of any operation after it in the log.
// Its outcome stays Unknown, as it has no response. Equal requests of unknown outcome stay
// unchanged if any is in the log.
func ResolveUnknown(
	log []linearizability.Applied, h linearizability.History,
) linearizability.History {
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
		if pos := (logPosition{a.Index, a.Position}); !claimed[pos] {
			reqKey := clientIDs.loggedRequestKey(a.Request)
			unclaimed[reqKey] = append(unclaimed[reqKey], pos)
		}
	}
	for reqKey, ops := range unknown { // the keys share no operation, so map order is irrelevant
		for _, i := range ops {
			switch {
			case len(unclaimed[reqKey]) == 0:
				settled[i].Outcome = linearizability.Rejected
			case len(unclaimed[reqKey]) == 1 && len(ops) == 1:
				settled[i].Index = unclaimed[reqKey][0].index
				settled[i].Position = unclaimed[reqKey][0].position
			}
		}
	}
	return inferReturns(settled)
}

// inferReturns gives each write with a position but no response the earliest return of any later
// operation in the log.
func inferReturns(h linearizability.History) linearizability.History {
	var positioned []int
	for i := range h {
		if h[i].Index > 0 {
			positioned = append(positioned, i)
		}
	}
	slices.SortStableFunc(positioned, func(a, b int) int { return cmp.Compare(rankOf(&h[b]), rankOf(&h[a])) })
	earliestReturn := uint64(linearizability.Never)
	for _, i := range positioned {
		switch o := &h[i]; {
		case o.Outcome == linearizability.Unknown && mayWrite(o.Request):
			if earliestReturn > o.Call {
				o.Return = earliestReturn
			}
		case o.Outcome == linearizability.Succeeded && !mayBeStale(o.Request):
			earliestReturn = min(earliestReturn, o.Return)
		}
	}
	return h
}
