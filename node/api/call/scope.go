package call

import pb "go.etcd.io/etcd/api/v3/etcdserverpb"

// scope classifies the state that a call touches. It decides whether a member with a corrupt or
// incomplete state serves the call.
type scope uint8

const (
	// scopeData calls read or change keys or leases. This is the default, and the most restricted.
	scopeData scope = iota
	// scopeAdmin calls administer the cluster. A corrupt member serves them, since repairs need
	// them. A shadow that is still copying does not: it has no users yet to check permissions by.
	scopeAdmin
	// scopeStatus calls report a status or log in, and change nothing. They are always served.
	scopeStatus
)

func adminScope[Req any](Req) scope { return scopeAdmin }

func statusScope[Req any](Req) scope { return scopeStatus }

func alarmScope(r *pb.AlarmRequest) scope {
	if r.GetAction() == pb.AlarmRequest_GET {
		return scopeStatus
	}
	return scopeAdmin
}

func (u *Unary[Req, Resp]) scopeOf(r Req) scope {
	if u.scope == nil {
		return scopeData
	}
	return u.scope(r)
}
