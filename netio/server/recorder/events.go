package recorder

import (
	"github.com/detcd/detcd/netio/clusterhealth"
	"github.com/detcd/detcd/node/inspectpb"
)

// AddEvents adds this member's events to its response. With withOthers, it merges them with those
// of a.Others.
func (r *Recorder) AddEvents(a *inspectpb.ActivityResponse, withOthers bool) {
	a.Events = r.events()
	if !withOthers {
		return
	}
	lists := map[uint64][]*inspectpb.Event{uint64(r.source.ID): a.GetEvents()}
	for _, other := range a.GetOthers() {
		lists[other.GetMember()] = other.GetEvents()
	}
	a.Timeline = clusterhealth.Timeline(lists, a.GetMembers())
}

func (r *Recorder) events() []*inspectpb.Event {
	if r.source.Events == nil {
		return nil
	}
	return r.source.Events()
}
