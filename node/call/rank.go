package call

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/statemachine"
)

// Client is whom a call is charged to: the user, or whom the certificate names, or else the address.
// The gate finds the user. Until then it is one of the others.
func (c *Caller) Client() string {
	if c.User != "" {
		return c.User
	}
	return c.Address
}

// rank is that of what a call that waits for others asks of its member by itself.
func (c *Caller) rank() node.Rank { return node.Rank{Client: c.Client(), Address: c.Address} }

// isAuthenticatedRoot says that it is the user root who calls, and has proved it: an operator, who may have
// come to mend something.
func (c *Caller) isAuthenticatedRoot(member Local) bool {
	if c.User != statemachine.RootName {
		return false
	}
	v := member.AcquireView()
	defer v.Release()
	on, _ := v.Auth() // while it is off, a certificate may say so of anybody
	return on
}

// alwaysPriority is Unary.Mends of the calls that always do.
func alwaysPriority[Req any](Req) bool { return true }

// isHealthCheck says whether a range is etcdctl's question whether a member is healthy: it asks for
// the key of that name, and does not care whether there is one.
func isHealthCheck(r *pb.RangeRequest) bool {
	return string(r.GetKey()) == "health" && len(r.GetRangeEnd()) == 0
}

// rank says where the call stands among others.
func (p *Pending[Req, Resp]) rank() node.Rank {
	rank := node.Rank{Client: p.caller.Client(), Address: p.caller.Address, First: p.priority}
	// Who logs in, or asks about members, needs no source that may be gone.
	rank.Local = p.need.Kind == Linearize &&
		(p.stage != admitted || p.method.scopeOf(p.request) != scopeData)
	if !p.raisingAlarm { // the alarm is not the client's to give up
		rank.Patience = p.caller.Patience
	}
	return rank
}
