package clusterhealth

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/inspectpb"
)

// sameEventMs is how far apart members may record an event without a key. It covers their timers,
// and clocks that are synchronized.
const sameEventMs = 3000

// Timeline merges the events of members, by ID, into one list, oldest first. A fact that several
// have recorded is one event. Members are named in the texts, or else identified by ID.
func Timeline(lists map[uint64][]*inspectpb.Event, members []*inspectpb.Peer) []*inspectpb.Event {
	var all []*inspectpb.Event
	for _, id := range slices.Sorted(maps.Keys(lists)) {
		for _, e := range lists[id] {
			e = proto.CloneOf(e)
			e.Members = []uint64{id}
			all = append(all, e)
		}
	}
	slices.SortStableFunc(all, func(a, b *inspectpb.Event) int {
		return cmp.Compare(a.GetUnixMs(), b.GetUnixMs())
	})
	var timeline []*inspectpb.Event
	// These count lines from 1: the last of each key or text, and the last of each member.
	lineOf, reached := map[string]int{}, map[uint64]int{}
	for _, e := range all {
		identity, member := cmp.Or(e.GetKey(), e.GetText()), e.GetMembers()[0]
		line := lineOf[identity]
		// Without a key, a merge must keep the order of the member's own events.
		same := line > 0 && (e.GetKey() != "" || line > reached[member] && e.GetKind() != "start" &&
			e.GetUnixMs()-timeline[line-1].GetUnixMs() <= sameEventMs)
		if same {
			merge(timeline[line-1], e)
		} else {
			timeline = append(timeline, e)
			lineOf[identity] = len(timeline)
		}
		reached[member] = max(reached[member], lineOf[identity])
	}
	names := memberNames(members)
	for _, e := range timeline {
		e.Text = names.Replace(e.GetText())
	}
	return timeline
}

// merge adds a member's event to an earlier one of the same fact.
func merge(first, e *inspectpb.Event) {
	if !slices.Contains(first.GetMembers(), e.GetMembers()[0]) {
		first.Members = append(first.Members, e.GetMembers()...)
	}
	if e.GetRank() > first.GetRank() {
		first.Text = e.GetText()
		first.Problem = e.GetProblem()
		first.Rank = e.GetRank()
	}
	first.Repeats = max(first.GetRepeats(), e.GetRepeats())
	first.LastUnixMs = max(first.GetLastUnixMs(), e.GetLastUnixMs())
}

// memberNames replaces {ID} by a name, and leaves the ID of an unknown member without its braces.
func memberNames(members []*inspectpb.Peer) *strings.Replacer {
	var pairs []string
	for _, m := range members {
		if m.GetName() != "" {
			pairs = append(pairs, fmt.Sprintf("{%x}", m.GetId()), m.GetName())
		}
	}
	return strings.NewReplacer(append(pairs, "{", "", "}", "")...)
}
