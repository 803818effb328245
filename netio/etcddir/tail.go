package etcddir

import (
	"math"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// tail applies entries of etcd's log to a state. A request means the same to both, but for who makes it, and for passwords.
type tail struct {
	machine  *statemachine.Machine
	tokenKey func(*statemachine.View) string
	origin   statemachine.Origin
}

// newTail raises the format version so far that every request has an effect, and no further. So earlier
// builds import the same state. And from format.Findings on an entry has what its proposer has read
// for it, which etcd's have not. proposer is any member.
func newTail(m *statemachine.Machine, proposer uint64, tokenKey func(*statemachine.View) string) *tail {
	t := &tail{machine: m, tokenKey: tokenKey, origin: statemachine.Origin{Proposer: proposer, Incarnation: 1}}
	t.propose(&statemachine.Envelope{Raise: format.Authors})
	return t
}

// propose applies an envelope as the next entry.
func (t *tail) propose(e *statemachine.Envelope) {
	index, term := t.machine.Applied()
	t.origin.Sequence++
	e.Origin = t.origin
	t.machine.Apply(index+1, term, e, false)
}

// apply applies one entry. What etcd has refused is refused here, too.
func (t *tail) apply(e *raftpb.Entry) {
	r := &pb.InternalRaftRequest{}
	// What can't be read is a request of the API's second version. By these, members of 3.4 tell their names and the cluster's version.
	if len(e.GetData()) == 0 || proto.Unmarshal(e.GetData(), r) != nil {
		return
	}
	if r.ClusterVersionSet != nil || r.ClusterMemberAttrSet != nil || r.DowngradeInfoSet != nil {
		return // these were about the old cluster
	}
	who, ok := t.caller(r)
	if !ok {
		return
	}
	id := r.GetHeader().GetID()
	who.Sign(r)
	switch {
	case r.AuthEnable != nil:
		r.Authenticate = &pb.InternalAuthenticateRequest{SimpleToken: t.tokenKey(t.machine.Publish())}
	case r.AuthUserAdd != nil:
		r.AuthUserAdd.HashedPassword = hashed(e, id, r.AuthUserAdd)
		if r.AuthUserAdd.GetOptions().GetNoPassword() {
			r.AuthUserAdd.HashedPassword = ""
		}
	case r.AuthUserChangePassword != nil:
		r.AuthUserChangePassword.HashedPassword = hashed(e, id, r.AuthUserChangePassword)
	}
	t.propose(statemachine.NewBatch(statemachine.Origin{}, []*pb.InternalRaftRequest{r}))
}

// caller is on whose behalf a request is made. It is false where etcd refuses whoever makes it: it does so with requests about keys after any change of users or roles.
func (t *tail) caller(r *pb.InternalRaftRequest) (statemachine.Caller, bool) {
	view := t.machine.Publish()
	on, revision := view.Auth()
	who := statemachine.Caller{User: r.GetHeader().GetUsername(), AuthRevision: math.MaxUint64}
	aboutKeys := r.Put != nil || r.DeleteRange != nil || r.Txn != nil
	switch {
	case !on || !aboutKeys && r.LeaseRevoke == nil && !statemachine.IsAuth(r):
		return statemachine.Itself, true // etcd has asked before it proposed this, or asks nobody
	case who.User == "":
		return statemachine.Caller{}, true
	case r.LeaseRevoke != nil && view.Access(who).Admin() != nil:
		aboutKeys = len(view.LeaseKeys(r.LeaseRevoke.GetID())) > 0
	}
	return who, !aboutKeys || r.GetHeader().GetAuthRevision() >= revision
}
