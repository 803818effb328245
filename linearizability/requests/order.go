package requests

import (
	"cmp"
	"slices"

	"github.com/detcd/detcd/linearizability/observed"
)

// ordering is the invariant that a rank follows real time: an operation that is called after
// another has returned has no lower rank.
type ordering struct {
	invariant string
	ops       []int // the operations that have a rank
	rank      func(*observed.Operation) uint64
	// optional: its rank may be too low, but still bounds others
	exempt func(*observed.Operation) bool
	strict func(*observed.Operation) bool // optional: its rank must be strictly greater
}

// check finds an operation out of order, in linear time after sorting.
func (o ordering) check(h observed.History) *observed.Violation {
	byCall, byReturn := slices.Clone(o.ops), slices.Clone(o.ops)
	slices.SortStableFunc(byCall, func(a, b int) int { return cmp.Compare(h[a].Call, h[b].Call) })
	slices.SortStableFunc(byReturn, func(a, b int) int { return cmp.Compare(h[a].Return, h[b].Return) })
	highest, next := -1, 0
	for _, i := range byCall {
		for ; next < len(byReturn) && h[byReturn[next]].Return < h[i].Call; next++ {
			if j := byReturn[next]; highest < 0 || o.rank(&h[j]) > o.rank(&h[highest]) {
				highest = j
			}
		}
		if highest < 0 || o.exempt != nil && o.exempt(&h[i]) {
			continue
		}
		minRank, got := o.rank(&h[highest]), o.rank(&h[i])
		if got < minRank || got == minRank && o.strict != nil && o.strict(&h[i]) {
			return observed.NewViolation(o.invariant, []int{highest, i}, "op %d was called after op %d had returned, but is ordered before it:\n%s\n%s",
				i, highest, describe(highest, &h[highest]), describe(i, &h[i]))
		}
	}
	return nil
}

// groupByProcess groups operations by the responding process, in order of first appearance.
func groupByProcess(h observed.History, ops []int) [][]int {
	type process struct{ member, incarnation uint64 }
	groupIndex := make(map[process]int)
	var groups [][]int
	for _, i := range ops {
		proc := process{h[i].Member, h[i].Incarnation}
		group, known := groupIndex[proc]
		if !known {
			group = len(groups)
			groupIndex[proc], groups = group, append(groups, nil)
		}
		groups[group] = append(groups[group], i)
	}
	return groups
}
