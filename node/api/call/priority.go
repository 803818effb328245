package call

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/statemachine"
)

// Client returns the account that a call is charged to: the token's user, the certificate's name,
// or the address. Before authentication it is one of the last two.
func (c *Caller) Client() string {
	if c.User != "" {
		return c.User
	}
	return c.Address
}

// queuePriority returns the priority of the reads that a lock or election call makes directly.
func (c *Caller) queuePriority() core.Priority {
	return core.Priority{Client: c.Client(), Address: c.Address}
}

// isAuthenticatedRoot reports whether the caller is root, and so may be an operator repairing the
// cluster.
func (c *Caller) isAuthenticatedRoot(member Local) bool {
	if c.User != statemachine.RootName {
		return false
	}
	v := member.AcquireView()
	defer v.Release()
	on, _ := v.Auth() // while it is off, any certificate may claim to be root
	return on
}

// alwaysPriority is a Unary.HasPriority that accepts all requests.
func alwaysPriority[Req any](Req) bool { return true }

// isHealthCheck reports whether r is etcdctl's health check, which reads the key "health".
func isHealthCheck(r *pb.RangeRequest) bool {
	return string(r.GetKey()) == "health" && len(r.GetRangeEnd()) == 0
}

// queuePriority returns the call's scheduling rank.
func (p *Pending[Req, Resp]) queuePriority() core.Priority {
	rank := core.Priority{Client: p.caller.Client(), Address: p.caller.Address, Urgent: p.priority,
		Retries: p.caller.Retries}
	// Logins and membership queries must not depend on a shadow's source, which may be gone.
	rank.Local = p.need.Kind == Linearize &&
		(p.stage != admitted || p.method.scopeOf(p.request) != scopeData)
	if !p.raisingAlarm { // the client must not cancel the alarm
		rank.Cancellation = p.caller.Context
	}
	return rank
}
