package etcddir

import (
	"errors"
	"fmt"
	"math"
	"slices"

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

// apply applies one entry. What etcd has refused is refused here, too. An error says why nobody can
// tell what it has done there.
func (t *tail) apply(e *raftpb.Entry) error {
	if len(e.GetData()) == 0 || isOfV2(e.GetData()) {
		return nil
	}
	r := &pb.InternalRaftRequest{}
	if err := proto.Unmarshal(e.GetData(), r); err != nil {
		return fmt.Errorf("it can't be read: %w", err)
	}
	if r.Put != nil && len(r.Put.Key) == 0 {
		return errors.New("it is a put without a key")
	}
	if r.ClusterVersionSet != nil || r.ClusterMemberAttrSet != nil || r.DowngradeInfoSet != nil {
		return nil // these were about the old cluster
	}
	who, ok := t.caller(r)
	if !ok {
		return nil
	}
	if r.Txn != nil && dependsOnVersion(t.machine.Publish(), who, r.Txn) {
		return errors.New("it is a transaction that some etcd versions accept and others reject")
	}
	id := r.GetHeader().GetID()
	who.Sign(r)
	switch {
	case r.AuthEnable != nil:
		r.Authenticate = &pb.InternalAuthenticateRequest{SimpleToken: t.tokenKey(t.machine.Publish())}
	case r.AuthUserAdd.GetOptions().GetNoPassword():
		r.AuthUserAdd.HashedPassword = ""
	case r.AuthUserAdd != nil:
		r.AuthUserAdd.HashedPassword, ok = hashed(e, id, r.AuthUserAdd)
	case r.AuthUserChangePassword != nil:
		change := r.AuthUserChangePassword
		change.HashedPassword, ok = hashed(e, id, change)
		old, _ := t.machine.Publish().PasswordHash(change.GetName())
		ok = ok || len(old) == 0 // etcd does not decode the hash for a --no-password user
	}
	if !ok {
		return nil
	}
	t.propose(statemachine.NewBatch(statemachine.Origin{}, []*pb.InternalRaftRequest{r}))
	return nil
}

// dependsOnVersion says whether only later versions of etcd refuse a transaction. Earlier ones do
// not look into nested transactions, be it for rights or for space, and judge a put by its key
// alone. A directory does not say which patch release has written it.
func dependsOnVersion(v *statemachine.View, who statemachine.Caller, r *pb.TxnRequest) bool {
	judged := &pb.TxnRequest{Compare: r.Compare} // what all versions look at
	puts := false
	for _, op := range slices.Concat(r.Success, r.Failure) {
		if op.GetRequestTxn() != nil {
			continue
		}
		if put := op.GetRequestPut(); put != nil {
			bare := &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: put.Key}}
			puts, op = true, &pb.RequestOp{Request: bare}
		}
		judged.Success = append(judged.Success, op)
	}
	full := slices.ContainsFunc(v.Alarms(), func(a *pb.AlarmMember) bool {
		return a.GetAlarm() == pb.AlarmType_NOSPACE
	})
	if v.Access(who).Txn(judged) != nil || full && puts {
		return false // all refuse it
	}
	return v.Access(who).Txn(r) != nil || full && statemachine.TxnHasPut(r)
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
