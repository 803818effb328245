package server

import (
	"context"
	"fmt"

	"github.com/detcd/detcd/netio/server/capacity"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/api/call"
)

// debugVars returns etcd's variables of /debug/vars, as JSON. They are not in package expvar, as a
// process may embed several members, or etcd too.
func (s *instance) debugVars(ctx context.Context) map[string]string {
	vars := map[string]string{
		"file_descriptor_limit": fmt.Sprint(capacity.DescriptorLimit()), "raft.status": "null",
	}
	var status string
	err := s.driver.Begin(ctx, func(m call.Replica, done func()) (cancel func()) {
		status = m.(*node.Member).RaftStatus()
		done()
		return nil
	})
	if err == nil {
		vars["raft.status"] = status
	}
	return vars
}
