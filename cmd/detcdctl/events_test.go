package main

import (
	"testing"
	"time"

	"github.com/detcd/detcd/node/inspectpb"
)

func TestEvents_AreByTheFirstEndpointsClock(t *testing.T) {
	var lists eventLists
	for _, offset := range []time.Duration{time.Hour, 0, -time.Minute} {
		at := 1e9 + offset.Milliseconds()
		own := &inspectpb.Event{UnixMs: at}
		peers := &inspectpb.Event{UnixMs: at, LastUnixMs: at}
		lists.alignClock(&inspectpb.ActivityResponse{
			Events: []*inspectpb.Event{own},
			Others: []*inspectpb.Numbers{{Events: []*inspectpb.Event{peers}}},
		}, offset)
		want := 1e9 + time.Hour.Milliseconds()
		if own.GetUnixMs() != want || own.GetLastUnixMs() != 0 || peers.GetLastUnixMs() != want {
			t.Errorf("with offset %v: got %v and %v, want the time %d", offset, own, peers, want)
		}
	}
}
