package doortest

import (
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/statemachine"
)

// AwaitLeader implements call.Replica. Without a leader, it fails at once.
func (t replica) AwaitLeader(done func(error)) {
	var err error
	if t.State.Leader == 0 {
		err = rpctypes.ErrGRPCNoLeader
	}
	t.Later = append(t.Later, func() { done(err) })
}

// AwaitValue implements call.Replica.
func (t replica) AwaitValue(_ *statemachine.ValueError, done func()) { done() }
