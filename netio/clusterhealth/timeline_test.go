package clusterhealth

import (
	"fmt"
	"slices"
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
	want := []string{"1000 [a b] lost c", "1100 [a b c] m{b} 3", "1500 [a] lost c", "60000 [b] lost c"}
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
