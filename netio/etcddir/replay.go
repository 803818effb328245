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
	"github.com/detcd/detcd/statemachine/logentry"
)

// replayer applies etcd's WAL entries to a state. Requests mean the same in etcd and detcd, except
// for their caller and passwords.
type replayer struct {
	machine *statemachine.Machine
	origin  logentry.Origin
}

// newReplayer upgrades m to the lowest format version in which every request has an effect. It goes
// no further, because format.ReadSets expects entries to carry their proposer's read set, which
// etcd's lack. proposer is any member.
func newReplayer(m *statemachine.Machine, proposer uint64) *replayer {
	re := &replayer{machine: m, origin: logentry.Origin{Proposer: proposer, Incarnation: 1}}
	re.propose(&logentry.Proposal{Raise: format.Authors})
	return re
}

// propose applies a proposal as the next entry.
func (re *replayer) propose(e *logentry.Proposal) {
	index, term := re.machine.Applied()
	re.origin.Sequence++
	e.Origin = re.origin
	re.machine.Apply(index+1, term, e, false)
}

// apply applies one entry. A request that etcd rejected has no effect here either. apply returns an
// error if the entry's effect in etcd is unknown.
func (re *replayer) apply(e *raftpb.Entry) error {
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
		return nil // these concern the old cluster
	}
	caller, ok := re.caller(r)
	if !ok {
		return nil
	}
	if r.Txn != nil && dependsOnVersion(re.machine.Publish(), caller, r.Txn) {
		return errors.New("it is a transaction that some etcd versions accept and others reject")
	}
	id := r.GetHeader().GetID()
	caller.Sign(r)
	switch {
	case r.AuthEnable != nil:
		r.Authenticate = &pb.InternalAuthenticateRequest{SimpleToken: statemachine.RestoredTokenKey}
	case r.AuthUserAdd.GetOptions().GetNoPassword():
		r.AuthUserAdd.HashedPassword = ""
	case r.AuthUserAdd != nil:
		r.AuthUserAdd.HashedPassword, ok = passwordHash(e, id, r.AuthUserAdd)
	case r.AuthUserChangePassword != nil:
		change := r.AuthUserChangePassword
		change.HashedPassword, ok = passwordHash(e, id, change)
		old, _ := re.machine.Publish().PasswordHash(change.GetName())
		ok = ok || len(old) == 0 // etcd does not decode the hash for a --no-password user
	}
	if !ok {
		return nil
	}
	re.propose(logentry.NewBatch(logentry.Origin{}, []*pb.InternalRaftRequest{r}))
	return nil
}

// dependsOnVersion reports whether only later etcd versions reject a transaction. Earlier ones
// check neither permissions nor the NOSPACE alarm in nested transactions, and authorize a put by
// its key alone. A directory does not record the patch release that wrote it.
func dependsOnVersion(v *statemachine.View, caller logentry.Caller, r *pb.TxnRequest) bool {
	alwaysChecked := &pb.TxnRequest{Compare: r.Compare} // the part that all versions check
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
		return false // all versions reject it
	}
	return v.Access(caller).Txn(r) != nil || noSpace && logentry.TxnHasPut(r)
}

// caller returns a request's caller. It returns false if etcd rejects the request for an old auth
// revision: key requests fail after any change of users or roles.
func (re *replayer) caller(r *pb.InternalRaftRequest) (logentry.Caller, bool) {
	view := re.machine.Publish()
	authEnabled, revision := view.Auth()
	caller := logentry.Caller{User: r.GetHeader().GetUsername(), AuthRevision: math.MaxUint64}
	touchesKeys := r.Put != nil || r.DeleteRange != nil || r.Txn != nil
	switch {
	case !authEnabled || !touchesKeys && r.LeaseRevoke == nil && !logentry.IsAuth(r):
		return statemachine.MemberCaller, true // etcd checks before it proposes, or not at all
	case caller.User == "":
		return logentry.Caller{}, true
	case r.LeaseRevoke != nil && view.Access(caller).Admin() != nil:
		touchesKeys = len(view.LeaseKeys(r.LeaseRevoke.GetID())) > 0
	}
	return caller, !touchesKeys || r.GetHeader().GetAuthRevision() >= revision
}
