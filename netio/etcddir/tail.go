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

// replayer applies entries of etcd's log to a state. A request means the same to both, but for who makes it, and for passwords.
type replayer struct {
	machine  *statemachine.Machine
	tokenKey func(*statemachine.View) string
	origin   statemachine.Origin
}

// newReplayer raises the format version so far that every request has an effect, and no further. So earlier
// builds import the same state. And from format.Findings on an entry has what its proposer has read
// for it, which etcd's have not. proposer is any member.
func newReplayer(m *statemachine.Machine, proposer uint64, tokenKey func(*statemachine.View) string) *replayer {
	t := &replayer{machine: m, tokenKey: tokenKey, origin: statemachine.Origin{Proposer: proposer, Incarnation: 1}}
	t.propose(&statemachine.Envelope{Raise: format.Authors})
	return t
}

// propose applies an envelope as the next entry.
func (t *replayer) propose(e *statemachine.Envelope) {
	index, term := t.machine.Applied()
	t.origin.Sequence++
	e.Origin = t.origin
	t.machine.Apply(index+1, term, e, false)
}

// apply applies one entry. What etcd has refused is refused here, too. An error says why nobody can
// tell what it has done there.
func (t *replayer) apply(e *raftpb.Entry) error {
	if len(e.GetData()) == 0 || isV2Request(e.GetData()) {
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
	caller, ok := t.caller(r)
	if !ok {
		return nil
	}
	if r.Txn != nil && dependsOnVersion(t.machine.Publish(), caller, r.Txn) {
		return errors.New("it is a transaction that some etcd versions accept and others reject")
	}
	id := r.GetHeader().GetID()
	caller.Sign(r)
	switch {
	case r.AuthEnable != nil:
		r.Authenticate = &pb.InternalAuthenticateRequest{SimpleToken: t.tokenKey(t.machine.Publish())}
	case r.AuthUserAdd.GetOptions().GetNoPassword():
		r.AuthUserAdd.HashedPassword = ""
	case r.AuthUserAdd != nil:
		r.AuthUserAdd.HashedPassword, ok = passwordHash(e, id, r.AuthUserAdd)
	case r.AuthUserChangePassword != nil:
		change := r.AuthUserChangePassword
		change.HashedPassword, ok = passwordHash(e, id, change)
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
func dependsOnVersion(v *statemachine.View, caller statemachine.Caller, r *pb.TxnRequest) bool {
	alwaysChecked := &pb.TxnRequest{Compare: r.Compare} // what all versions look at
	hasPut := false
	for _, op := range slices.Concat(r.Success, r.Failure) {
		if op.GetRequestTxn() != nil {
			continue
		}
		if put := op.GetRequestPut(); put != nil {
			bare := &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: put.Key}}
			hasPut, op = true, &pb.RequestOp{Request: bare}
		}
		alwaysChecked.Success = append(alwaysChecked.Success, op)
	}
	noSpace := slices.ContainsFunc(v.Alarms(), func(a *pb.AlarmMember) bool {
		return a.GetAlarm() == pb.AlarmType_NOSPACE
	})
	if v.Access(caller).Txn(alwaysChecked) != nil || noSpace && hasPut {
		return false // all refuse it
	}
	return v.Access(caller).Txn(r) != nil || noSpace && statemachine.TxnHasPut(r)
}

// caller is on whose behalf a request is made. It is false where etcd refuses whoever makes it: it does so with requests about keys after any change of users or roles.
func (t *replayer) caller(r *pb.InternalRaftRequest) (statemachine.Caller, bool) {
	view := t.machine.Publish()
	authEnabled, revision := view.Auth()
	caller := statemachine.Caller{User: r.GetHeader().GetUsername(), AuthRevision: math.MaxUint64}
	touchesKeys := r.Put != nil || r.DeleteRange != nil || r.Txn != nil
	switch {
	case !authEnabled || !touchesKeys && r.LeaseRevoke == nil && !statemachine.IsAuth(r):
		return statemachine.Itself, true // etcd has asked before it proposed this, or asks nobody
	case caller.User == "":
		return statemachine.Caller{}, true
	case r.LeaseRevoke != nil && view.Access(caller).Admin() != nil:
		touchesKeys = len(view.LeaseKeys(r.LeaseRevoke.GetID())) > 0
	}
	return caller, !touchesKeys || r.GetHeader().GetAuthRevision() >= revision
}
