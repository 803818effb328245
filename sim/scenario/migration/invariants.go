package migration

import (
	"fmt"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// observed is the state of both clusters, as of their most advanced members.
type observed struct {
	// events caches the source's events by revision. A miss reloads them from the model of its log.
	events map[int64][]*mvccpb.Event
	// following is the replication state that belongs to shadowState.
	sourceState, shadowState summary
	following                statemachine.Following
	// sourceTerm is the source's highest term. bugTriggered is set once its sourceBug has had an
	// effect.
	sourceTerm   uint64
	bugTriggered bool
	// oldFormat is set if the shadow has followed in a format that copies TTLs late.
	oldFormat bool
	// missedTTL is set if a request for a TTL has failed. Keys may then go without theirs.
	missedTTL bool
}

// summary is a state without its keys.
type summary struct {
	index               uint64
	revision, compacted int64
	frozen              bool
	leases, users       string
}

func summaryOf(v *statemachine.View) summary {
	s := summary{revision: v.Revision(), compacted: v.CompactRevision()}
	s.index, _ = v.Applied()
	s.frozen = slices.ContainsFunc(v.Alarms(), func(a *pb.AlarmMember) bool {
		return a.GetAlarm() == pb.AlarmType_CORRUPT
	})
	v.Leases(func(l logentry.Lease) bool {
		s.leases += fmt.Sprintf("%x:%d ", l.ID, l.TTL)
		return true
	})
	on, _ := v.Auth()
	s.users = fmt.Sprint(on, v.Roles())
	for _, name := range v.Users() {
		hash, _ := v.PasswordHash(name)
		roles, _ := v.UserRoles(name)
		s.users += fmt.Sprintf(" %s:%s%v", name, hash, roles)
	}
	return s
}

const invariantSameRevisions = "a shadow has its source's revisions, and no others"

// checkedUpTo is the last revision that compareEvents has checked in a process, or 0.
type checkedUpTo struct{ revision int64 }

func (p *pair) addChecks() {
	p.source.On.TurnEnded.Add(func(m *cluster.Process) bool {
		v := m.Member.AcquireView()
		defer v.Release()
		if index, _ := v.Applied(); index > p.sourceState.index {
			p.sourceState = summaryOf(v)
		}
		p.sourceTerm = max(p.sourceTerm, m.Term)
		return false
	})
	p.shadow.On.TurnEnded.Add(func(m *cluster.Process) bool {
		v := m.Member.AcquireView()
		defer v.Release()
		p.recordRenewal(m, v.Following())
		if phase := v.Following().Phase; phase > logentry.Copying {
			p.compareEvents(m, v)
		}
		if index, _ := v.Applied(); index > p.shadowState.index {
			previous := p.following
			p.shadowState, p.following = summaryOf(v), *v.Following()
			p.checkTransition(&previous)
			p.checkTTLs(m, v)
		}
		return false
	})
}

// checkTTLs requires that a forced promotion or a backup would have to guess no TTL that the source
// was able to report.
func (p *pair) checkTTLs(m *cluster.Process, v *statemachine.View) {
	phase := v.Following().Phase
	p.oldFormat = p.oldFormat || phase.Follows() && v.Format() < format.GuardedShadows
	v.Leases(func(l logentry.Lease) bool {
		if l.TTL == 0 && phase > logentry.Copying && !p.oldFormat && !p.missedTTL {
			p.failf("a shadow knows the TTL of each lease", "%s lacks that of %x", m.Replica, l.ID)
		}
		return true
	})
}

// eventsOf returns the events of one of the source's revisions.
func (p *pair) eventsOf(revision int64) []*mvccpb.Event {
	if p.events[revision] == nil {
		p.events = map[int64][]*mvccpb.Event{}
		for _, e := range p.source.Checks.CommittedLog().EventsSince(0) {
			main := e.GetKv().GetModRevision()
			p.events[main] = append(p.events[main], &mvccpb.Event{Type: e.GetType(), Kv: e.GetKv()})
		}
	}
	return p.events[revision]
}

// compareEvents compares a member's new revisions with the source's.
func (p *pair) compareEvents(m *cluster.Process, v *statemachine.View) {
	checked, lastRevision := cluster.Local[checkedUpTo](m), v.Revision()
	if f := v.Following(); f.Phase == logentry.Promoted {
		lastRevision = f.Final
	}
	if checked.revision == lastRevision || lastRevision < v.CompactRevision() {
		return
	}
	if checked.revision < max(1, v.CompactRevision()) {
		p.compareKeys(m, v, max(1, v.CompactRevision()))
	}
	from := max(checked.revision+1, v.CompactRevision(), 2)
	all, err := revisionsOf(v, from)
	for revision := from; revision <= lastRevision; revision++ {
		if i := int(revision - from); err != nil || i >= len(all) ||
			!slices.EqualFunc(all[i], p.eventsOf(revision), equal[*mvccpb.Event]) {
			p.failf(invariantSameRevisions, "the source's revision %d is %v. From there on %s has %v (%v)",
				revision, p.eventsOf(revision), m.Replica, all[min(i, len(all)):], err)
			return
		}
	}
	checked.revision = lastRevision
}

func equal[M proto.Message](a, b M) bool { return proto.Equal(a, b) }

// compareKeys compares all keys at a revision with the source's.
func (p *pair) compareKeys(m *cluster.Process, v *statemachine.View, revision int64) {
	want := map[string]*mvccpb.KeyValue{} // never iterated
	for main := int64(2); main <= revision; main++ {
		for _, e := range p.eventsOf(main) {
			key := string(e.GetKv().GetKey())
			want[key] = e.GetKv()
			if e.GetType() == mvccpb.Event_DELETE {
				delete(want, key)
			}
		}
	}
	got, err := v.Range(&pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, Revision: revision})
	if err == nil {
		err = got.Load()
	}
	if err != nil || got.Len() != len(want) {
		p.failf(invariantSameRevisions, "%s does not have the %d keys of revision %d (%v)", m.Replica, len(want), revision,
			err)
		return
	}
	for i := range got.Len() {
		if kv := got.KeyValue(i); !proto.Equal(kv, want[string(kv.GetKey())]) {
			p.failf(invariantSameRevisions, "at revision %d %s has %v", revision, m.Replica, kv)
		}
	}
}

// checkTransition checks the shadow's newest state against the source's.
func (p *pair) checkTransition(previous *statemachine.Following) {
	f := &p.following
	if f.Step != previous.Step {
		p.shadow.Story.Say("the shadow is %v in step %d, at revision %d", f.Phase, f.Step, p.shadowState.revision)
	}
	switch {
	case f.Phase.Follows() && p.shadowState.compacted > p.sourceState.compacted:
		p.failf("a shadow compacts only as its source has", "to %d; the source to %d",
			p.shadowState.compacted, p.sourceState.compacted)
	case f.Stopped != "" && previous.Stopped == "":
		overtaken := p.sourceState.compacted > p.shadowState.revision+1 && strings.Contains(f.Stopped, "compacted")
		if !p.bugTriggered && !overtaken {
			p.failf("a shadow stops only where its source is at fault", "%s", f.Stopped)
		}
	case f.Phase == logentry.Shadowing && previous.Phase == logentry.Thawing && p.sourceState.frozen &&
		!(p.bugTriggered && p.sourceBug == revisionRollback):
		p.failf("a promotion that is called off leaves the source as it was", "it is still frozen")
	case f.Phase == logentry.Promoted && previous.Phase != logentry.Promoted:
		if !f.Forced && previous.Promotion.Began == p.thawedPromotion {
			p.failf(invariantFenced, "it has revision %d of %d", f.Final, p.sourceState.revision)
		}
		p.checkPromoted()
	}
}

const invariantComplete = "a promoted cluster has all that its source had"

func (p *pair) checkPromoted() {
	f, source, shadow := &p.following, &p.sourceState, &p.shadowState
	switch {
	case f.Forced && (shadow.compacted <= source.revision || !p.sourceLost):
		p.failf("a forced promotion has clients start over", "it is compacted to %d, and the source "+
			"had revision %d", shadow.compacted, source.revision)
	case f.Forced:
	case slices.ContainsFunc(p.source.Replicas, func(s *cluster.Replica) bool { return s.Process != nil }):
		p.failf("a shadow is promoted only when its source is stopped", "a member of the source is still running")
	case f.Final != source.revision:
		p.failf(invariantComplete, "it has revision %d of %d", f.Final, source.revision)
	case p.sourceBug == wrongHash:
		p.failf(invariantComplete, "its hash differs from the source's")
	case shadow.revision == f.Final && (shadow.leases != source.leases || shadow.users != source.users):
		p.failf(invariantComplete, "it has %+v, and the source %+v", *shadow, *source)
	}
}
