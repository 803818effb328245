package apitest

import (
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/statemachine/store"
)

// AwaitLeader implements call.Replica. Without a leader, it fails at once.
func (re replica) AwaitLeader(done func(error)) {
	var err error
	if re.State.Leader == 0 {
		err = rpctypes.ErrGRPCNoLeader
	}
	re.Later = append(re.Later, func() { done(err) })
}

// AwaitValue implements call.Replica.
func (re replica) AwaitValue(_ *store.ValueError, done func()) { done() }
