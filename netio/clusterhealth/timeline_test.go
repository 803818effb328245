package clusterhealth

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/detcd/detcd/node/inspectpb"
)

func TestTimeline_HasEachFactOnce(t *testing.T) {
	lost := func(ms int64) *inspectpb.Event { return &inspectpb.Event{UnixMs: ms, Text: "lost {c}"} }
	elected := func(ms int64, rank uint32) *inspectpb.Event {
		return &inspectpb.Event{UnixMs: ms, Key: "term 3", Rank: rank, Text: fmt.Sprint("{a} ", rank)}
	}
	lists := map[uint64][]*inspectpb.Event{
		0xa: {lost(1000), elected(1100, 1), lost(1500)},
		0xb: {lost(1050), elected(1200, 3), lost(60_000)},
		0xc: {elected(90_000, 0)},
	}
	var got []string
	for _, e := range Timeline(lists, []*inspectpb.Peer{{Id: 0xa, Name: "m{b}"}, {Id: 0xb, Name: "x"}}) {
		got = append(got, fmt.Sprintf("%d %x %s", e.GetUnixMs(), e.GetMembers(), e.GetText()))
	}
	want := []string{"1000 [a b] lost c", "1100 [a b] m{b} 3", "1500 [a] lost c", "60000 [b] lost c"}
	if !slices.Equal(got, want) || lists[0xa][0].GetText() != "lost {c}" {
		t.Errorf("got %q, want %q", got, want)
	}
}

// The second member must not seem to have stayed unhealthy.
func TestTimeline_KeepsEachMembersOrder(t *testing.T) {
	got := Timeline(map[uint64][]*inspectpb.Event{
		1: {{UnixMs: 5000, Text: "healthy"}},
		2: {{UnixMs: 6000, Text: "unhealthy"}, {UnixMs: 7500, Text: "healthy"}},
	}, nil)
	if len(got) != 3 || got[2].GetText() != "healthy" {
		t.Errorf("got %v", got)
	}
}

func timelineLines(lists map[uint64][]*inspectpb.Event, members ...*inspectpb.Peer) (all []string) {
	for _, e := range Timeline(lists, members) {
		all = append(all, fmt.Sprintf("%x %s", e.GetMembers(), e.GetText()))
	}
	return all
}

func TestTimeline_NamesOnlyMembersThatSawAnElection(t *testing.T) {
	elected := func(ms int64, rank uint32) []*inspectpb.Event {
		return []*inspectpb.Event{{UnixMs: ms, Kind: "leader", Key: "3", Rank: rank,
			Text: fmt.Sprint("rank ", rank)}}
	}
	got := timelineLines(map[uint64][]*inspectpb.Event{
		1: elected(900, 0), // restarted, with a clock that is a little behind
		2: elected(1000, 2), 3: elected(1100, 1),
		4: elected(1200, 0),   // restarted
		5: elected(30_000, 4), // the old leader, which was frozen
	})
	if want := []string{"[2 3] rank 4"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestTimeline_OfARemoval(t *testing.T) {
	const text = "{c} was removed"
	lost := func(ms int64) *inspectpb.Event {
		return &inspectpb.Event{UnixMs: ms, Kind: "peer", Text: "lost {c}"}
	}
	lists := map[uint64][]*inspectpb.Event{
		0xa: {lost(1000), lost(59_990), {UnixMs: 60_000, Text: text, Key: text}}, // as 0.4.0 has it
		0xb: {{UnixMs: 60_010, Text: text, Key: RemovalKey(text, "m3")}, lost(60_020)},
	}
	got := timelineLines(lists, &inspectpb.Peer{Id: 0xa})
	if want := []string{"[a] lost m3", "[a b] m3 was removed"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if report := fmt.Sprint(Timeline(lists, nil)); strings.Contains(report, "m3") {
		t.Errorf("a report has the name: %s", report)
	}
}
