package statemachine

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// alarm is one raised alarm.
type alarm struct {
	kind    pb.AlarmType
	member  logentry.MemberID
	reserve reserve
}

func (m *Machine) alarmRaised(kind pb.AlarmType) (raised bool) {
	m.alarms.Ascend(alarm{kind: kind}, func(a alarm) bool {
		raised = a.kind == kind
		return false
	})
	return raised
}

// applyAlarm raises, clears or lists alarms. As in etcd, raising an active alarm returns that
// alarm, and clearing an inactive one returns none.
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

// Corrupt reports whether a CORRUPT alarm names this member.
func (m *Machine) Corrupt(member logentry.MemberID) bool {
	return m.alarms.Len() > 0 && m.alarms.Has(alarm{kind: pb.AlarmType_CORRUPT, member: member})
}

// CorruptMembers returns the members that CORRUPT alarms name; 0 means the whole cluster.
func (m *Machine) CorruptMembers() (members []logentry.MemberID) {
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

// clusterCorrupt reports whether a CORRUPT alarm applies to the whole cluster, because it names no
// member. Before format.Comparison every CORRUPT alarm did.
func (m *Machine) clusterCorrupt() bool {
	if m.format < format.Comparison {
		return m.alarmRaised(pb.AlarmType_CORRUPT)
	}
	return m.Corrupt(0)
}

// raiseAlarm raises an alarm, or updates the reserve of an active one.
func (m *Machine) raiseAlarm(a alarm, reserve int64) {
	if existing, ok := m.alarms.Get(a); ok {
		a = existing
	}
	if a.kind == pb.AlarmType_NOSPACE && m.format >= format.Reserve {
		a.reserve.grant(reserve, m.Revision())
	}
	m.alarms.Put(a)
}

var markNoSpace = mark.Rare("a request is rejected at apply time by a NOSPACE alarm")

// checkAlarms returns the error with which the active alarms reject r, or nil. They reject the same
// requests as in etcd. If all NOSPACE alarms have reserves, chargeReserves decides later.
func (m *Machine) checkAlarms(r *pb.InternalRaftRequest) error {
	if m.clusterCorrupt() {
		if r.Range != nil || r.Put != nil || r.DeleteRange != nil || r.Txn != nil || r.Compaction != nil ||
			r.LeaseGrant != nil || r.LeaseRevoke != nil {
			return rpctypes.ErrGRPCCorrupt
		}
	}
	if m.noSpaceWithoutReserve() && (r.Put != nil || r.LeaseGrant != nil || r.Txn != nil && logentry.TxnHasPut(r.Txn)) {
		markNoSpace.Hit()
		return rpctypes.ErrGRPCNoSpace
	}
	return nil
}
