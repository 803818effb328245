package workload

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

// maintenance returns a request about a member or the cluster.
func (g *Generator) maintenance() proto.Message {
	if g.alarmRNG.Permille(150) {
		return g.alarm()
	}
	s := g.rng
	switch s.Weighted([]int{6, 3, 1, 2}) {
	case 0:
		return &pb.HashKVRequest{Revision: hashedRevisions.draw(g)}
	case 1:
		return &pb.StatusRequest{}
	case 2:
		return &pb.HashRequest{}
	default:
		return &pb.MemberListRequest{Linearizable: s.Permille(500)}
	}
}

// alarm returns an alarm request. It raises an alarm only if the run has an operator to clear it,
// and never CORRUPT, from which the run could not recover.
func (g *Generator) alarm() *pb.AlarmRequest {
	s := g.alarmRNG
	r := &pb.AlarmRequest{Action: pb.AlarmRequest_AlarmAction(s.Intn(3)), Alarm: pb.AlarmType(s.Intn(3))}
	if s.Permille(700) {
		r.MemberID = s.Uint64() >> s.Intn(64)
	}
	if r.Action == pb.AlarmRequest_ACTIVATE && (r.Alarm == pb.AlarmType_CORRUPT || !g.mix.Alarms) {
		r.Alarm = pb.AlarmType_NONE
	}
	return r
}

// Clearance returns requests that delete all keys of the mix.
func Clearance(m *Mix) (all []proto.Message) {
	g := Generator{mix: *m}
	for group := range m.Groups {
		key, end := g.wholeGroup(group)
		all = append(all, &pb.DeleteRangeRequest{Key: key, RangeEnd: end})
	}
	return all
}
