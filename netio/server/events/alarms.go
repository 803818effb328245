package events

import (
	"maps"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/netio/clusterhealth"
	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/node/port"
)

// AlarmInterval is the time between calls of CheckAlarms. Polling keeps the event loop free of it.
const AlarmInterval = time.Second

// CheckAlarms records how the alarms have changed. exhaustedQuota is this member's quota if its data
// has reached that, or else 0. So the cause of NOSPACE survives a restart of the alarm's owner.
func (l *List) CheckAlarms(alarms []*pb.AlarmMember, exhaustedQuota int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	active := map[string]bool{}
	for _, a := range alarms {
		name := a.GetAlarm().String() + " alarm"
		if a.GetMemberID() != 0 {
			name += " of " + mention(port.MemberID(a.GetMemberID()))
		}
		active[name] = true
		if l.alarms[name] {
			continue
		}
		text := name + " was raised"
		if l.alarms == nil {
			text = name + " was active when this member started"
		}
		if a.GetAlarm() == pb.AlarmType_NOSPACE {
			text += ": " + clusterhealth.NoSpaceEffect(exhaustedQuota)
		}
		l.add(&inspectpb.Event{Kind: "alarm", Text: text, Problem: true})
	}
	for _, name := range slices.Sorted(maps.Keys(l.alarms)) {
		if !active[name] {
			l.add(&inspectpb.Event{Kind: "alarm", Text: name + " was cleared"})
		}
	}
	l.alarms = active
}
