package statemachine

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/statemachine/format"
)

// alarm is one raised alarm.
type alarm struct {
	kind    pb.AlarmType
	member  MemberID
	reserve reserve
}

func (m *Machine) alarmRaised(kind pb.AlarmType) (raised bool) {
	m.alarms.Ascend(alarm{kind: kind}, func(a alarm) bool {
		raised = a.kind == kind
		return false
	})
	return raised
}

// applyAlarm raises, ends or lists alarms. To raise an alarm that is raised changes nothing, and is answered with the alarm. To end one that is not
// raised changes nothing, and is answered with none. Both are etcd's answers.
func (m *Machine) applyAlarm(r *pb.AlarmRequest) *pb.AlarmResponse {
	resp := &pb.AlarmResponse{Header: m.header()}
	a := alarm{kind: r.GetAlarm(), member: r.GetMemberID()}
	switch r.GetAction() {
	case pb.AlarmRequest_GET:
		resp.Alarms = alarmMembers(m.alarms.Rows(), r.GetAlarm())
	case pb.AlarmRequest_ACTIVATE:
		if a.kind == pb.AlarmType_NONE {
			return resp
		}
		m.raiseAlarm(a, requestedReserve(r))
		resp.Alarms = alarmMembers([]alarm{a}, a.kind)
	case pb.AlarmRequest_DEACTIVATE:
		if m.alarms.Has(a) {
			m.alarms.Delete(a)
			resp.Alarms = alarmMembers([]alarm{a}, a.kind)
		}
	}
	return resp
}

// alarmMembers lists the alarms of a kind, or all of them for AlarmType_NONE.
func alarmMembers(alarms []alarm, kind pb.AlarmType) (list []*pb.AlarmMember) {
	for _, a := range alarms {
		if kind == pb.AlarmType_NONE || kind == a.kind {
			list = append(list, &pb.AlarmMember{MemberID: a.member, Alarm: a.kind})
		}
	}
	return list
}

// Corrupt says whether an alarm says that the state of that member is corrupt.
func (m *Machine) Corrupt(member MemberID) bool {
	return m.alarms.Len() > 0 && m.alarms.Has(alarm{kind: pb.AlarmType_CORRUPT, member: member})
}

// CorruptMembers lists the members whose state is corrupt, as alarms say; 0 stands for the whole cluster.
func (m *Machine) CorruptMembers() (members []MemberID) {
	if m.alarms.Len() == 0 {
		return nil
	}
	m.alarms.Ascend(alarm{kind: pb.AlarmType_CORRUPT}, func(a alarm) bool {
		if a.kind == pb.AlarmType_CORRUPT {
			members = append(members, a.member)
		}
		return a.kind == pb.AlarmType_CORRUPT
	})
	return members
}

// clusterCorrupt says whether the whole cluster's state counts as corrupt: an alarm says so that names no member. Before format version Comparison any alarm for corruption did.
func (m *Machine) clusterCorrupt() bool {
	if m.format < format.Comparison {
		return m.alarmRaised(pb.AlarmType_CORRUPT)
	}
	return m.Corrupt(0)
}

// raiseAlarm raises an alarm, or does what a second raise changes of it.
func (m *Machine) raiseAlarm(a alarm, reserve int64) {
	if existing, ok := m.alarms.Get(a); ok {
		a = existing
	}
	if a.kind == pb.AlarmType_NOSPACE && m.format >= format.Reserve {
		a.reserve.grant(reserve, m.Revision())
	}
	m.alarms.Put(a)
}

var markNoSpace = mark.Rare("a request is refused at its place in the log, since the alarm for space is up")

// checkAlarms is the error with which the raised alarms refuse r; nil if they do not. A corrupt store and a full one refuse what etcd's do. A full one
// whose alarms have reserves judges later, by what the request would store: see draw.
func (m *Machine) checkAlarms(r *pb.InternalRaftRequest) error {
	if m.clusterCorrupt() {
		if r.Range != nil || r.Put != nil || r.DeleteRange != nil || r.Txn != nil || r.Compaction != nil ||
			r.LeaseGrant != nil || r.LeaseRevoke != nil {
			return rpctypes.ErrGRPCCorrupt
		}
	}
	if m.noSpaceWithoutReserve() && (r.Put != nil || r.LeaseGrant != nil || r.Txn != nil && TxnHasPut(r.Txn)) {
		markNoSpace.Hit()
		return rpctypes.ErrGRPCNoSpace
	}
	return nil
}
