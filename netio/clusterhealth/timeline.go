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

// sameEventMs is how far apart members record an event that they have all seen. It covers their
// timers, and clocks that are synchronized.
const sameEventMs = 3000

// RemovalKey returns the key of a removal's event. It has the member's name, which no member list
// has any more. The text must not, as a bug report includes that.
func RemovalKey(text, name string) string { return text + "\n" + name }

// removal returns the member that e removes as {ID}, or "", and its name if that is known.
func removal(e *inspectpb.Event) (mention, name string) {
	text, name, _ := strings.Cut(e.GetKey(), "\n")
	if mention, found := strings.CutSuffix(text, " was removed"); found {
		return mention, name
	}
	return "", ""
}

// Timeline merges the events of members, by ID, into one list, oldest first. A fact that several
// have recorded is one event. Members are named in the texts, or else identified by ID. Without
// members, no text has a name.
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
	names := memberNames(members, all)
	var timeline []*inspectpb.Event
	// These count lines from 1: the last of each key or text, and the last of each member.
	lineOf, reached := map[string]int{}, map[uint64]int{}
	for _, e := range withoutDepartures(all) {
		e.Key, _, _ = strings.Cut(e.GetKey(), "\n")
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
	for _, e := range timeline {
		e.Text = names.Replace(e.GetText())
	}
	return timeline
}

// withoutDepartures drops the lost connections that a removal has caused. The removed member may
// exit before the others have applied that.
func withoutDepartures(events []*inspectpb.Event) []*inspectpb.Event {
	removedAt := map[string]int64{}
	for _, e := range slices.Backward(events) {
		if mention, _ := removal(e); mention != "" {
			removedAt[mention] = e.GetUnixMs()
		}
	}
	return slices.DeleteFunc(events, func(e *inspectpb.Event) bool {
		for mention, at := range removedAt {
			if e.GetKind() == "peer" && strings.Contains(e.GetText(), mention) {
				return e.GetUnixMs() >= at-sameEventMs
			}
		}
		return false
	})
}

// foundLeader reports whether e's recorder has missed the election, and found its winner in place.
func foundLeader(e *inspectpb.Event) bool { return e.GetKind() == "leader" && e.GetRank() == 0 }

// merge adds a member's event to an earlier one of the same fact. A member that has learned of it
// later may know its cause, but has not seen it.
func merge(first, e *inspectpb.Event) {
	switch {
	case foundLeader(first) && !foundLeader(e):
		first.Members = e.GetMembers()
	case foundLeader(e) && !foundLeader(first), e.GetUnixMs()-first.GetUnixMs() > sameEventMs:
	case !slices.Contains(first.GetMembers(), e.GetMembers()[0]):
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
func memberNames(members []*inspectpb.Peer, events []*inspectpb.Event) *strings.Replacer {
	var pairs []string
	for _, e := range events {
		if mention, name := removal(e); name != "" && len(members) > 0 {
			pairs = append(pairs, mention, name)
		}
	}
	for _, m := range members {
		if m.GetName() != "" {
			pairs = append(pairs, fmt.Sprintf("{%x}", m.GetId()), m.GetName())
		}
	}
	return strings.NewReplacer(append(pairs, "{", "", "}", "")...)
}
