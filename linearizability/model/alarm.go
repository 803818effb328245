package model

import (
	"cmp"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// Alarms returns the active alarms, ordered by type, then member.
func (s *State) Alarms() []*pb.AlarmMember { return s.alarms }

// Alarm raises, clears or lists alarms. Raising or clearing returns the affected alarm, if any.
func (s *State) Alarm(r *pb.AlarmRequest) (*pb.AlarmResponse, error) {
	resp := &pb.AlarmResponse{Header: header(s.revision)}
	alarm := &pb.AlarmMember{MemberID: r.GetMemberID(), Alarm: r.GetAlarm()}
	i, active := slices.BinarySearchFunc(s.alarms, alarm, func(a, b *pb.AlarmMember) int {
		return cmp.Or(cmp.Compare(a.GetAlarm(), b.GetAlarm()), cmp.Compare(a.GetMemberID(), b.GetMemberID()))
	})
	switch r.GetAction() {
	case pb.AlarmRequest_GET:
		for _, a := range s.alarms {
			if r.GetAlarm() == pb.AlarmType_NONE || r.GetAlarm() == a.GetAlarm() {
				resp.Alarms = append(resp.Alarms, a)
			}
		}
	case pb.AlarmRequest_ACTIVATE:
		if r.GetAlarm() == pb.AlarmType_NONE {
			break
		}
		resp.Alarms = []*pb.AlarmMember{alarm}
		if !active {
			s.alarms = slices.Insert(slices.Clone(s.alarms), i, alarm)
		}
		if alarm.GetAlarm() == pb.AlarmType_NOSPACE {
			s.addReserve(r)
		}
	case pb.AlarmRequest_DEACTIVATE:
		if active {
			resp.Alarms = []*pb.AlarmMember{alarm}
			s.alarms = slices.Delete(slices.Clone(s.alarms), i, i+1)
			if alarm.GetAlarm() == pb.AlarmType_NOSPACE {
				s.removeReserve(alarm.GetMemberID())
			}
		}
	}
	return resp, nil
}

// checkAlarms returns the error with which an active alarm rejects a request. NOSPACE rejects all
// requests that store data, even in a transaction's untaken branch. But if each such alarm has a
// reserve, chargeReserves decides. CORRUPT rejects all key and lease requests, unless it names a
// member: then it affects only that member. Errors: rpctypes.ErrGRPCCorrupt,
// rpctypes.ErrGRPCNoSpace.
func (s *State) checkAlarms(r *pb.InternalRaftRequest) error {
	isActive := func(kind pb.AlarmType) bool {
		return slices.ContainsFunc(s.alarms, func(a *pb.AlarmMember) bool {
			return a.GetAlarm() == kind && (kind != pb.AlarmType_CORRUPT || a.GetMemberID() == 0)
		})
	}
	stores := r.GetPut() != nil || r.GetLeaseGrant() != nil || hasPut(r.GetTxn())
	switch {
	case isActive(pb.AlarmType_CORRUPT) && (stores || r.GetTxn() != nil || r.GetDeleteRange() != nil || r.GetRange() != nil || r.GetCompaction() != nil || r.GetLeaseRevoke() != nil):
		return rpctypes.ErrGRPCCorrupt
	case isActive(pb.AlarmType_NOSPACE) && stores && !s.alarmsHaveReserves():
		return rpctypes.ErrGRPCNoSpace
	}
	return nil
}

// hasPut reports whether a transaction has a put in any branch.
func hasPut(r *pb.TxnRequest) bool {
	return slices.ContainsFunc(slices.Concat(r.GetSuccess(), r.GetFailure()), func(op *pb.RequestOp) bool {
		return op.GetRequestPut() != nil || hasPut(op.GetRequestTxn())
	})
}
