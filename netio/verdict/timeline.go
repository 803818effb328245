package verdict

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
	latest := map[string]*inspectpb.Event{} // by key, or else by text
	for _, e := range all {
		identity := cmp.Or(e.GetKey(), e.GetText())
		if first := latest[identity]; first == nil || !merge(first, e) {
			latest[identity] = e
			timeline = append(timeline, e)
		}
	}
	names := memberNames(members)
	for _, e := range timeline {
		e.Text = names.Replace(e.GetText())
	}
	return timeline
}

// merge adds a member's event to an earlier one of the same identity, unless it is another fact.
func merge(first, e *inspectpb.Event) bool {
	known := slices.Contains(first.GetMembers(), e.GetMembers()[0])
	if e.GetKey() == "" && (known || e.GetUnixMs()-first.GetUnixMs() > sameEventMs) {
		return false
	}
	if !known {
		first.Members = append(first.Members, e.GetMembers()...)
	}
	if e.GetRank() > first.GetRank() {
		first.Text = e.GetText()
		first.Problem = e.GetProblem()
		first.Rank = e.GetRank()
	}
	first.Repeats = max(first.GetRepeats(), e.GetRepeats())
	first.LastUnixMs = max(first.GetLastUnixMs(), e.GetLastUnixMs())
	return true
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
