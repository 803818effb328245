package membership

import (
	"bytes"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/raftlog"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
)

// RestoredKeyPrefix marks a token signing key that was derived from a backup. Such a key is not
// secret: anyone with the backup can derive it.
const RestoredKeyPrefix = "restored "

// TokenKeys replaces the token signing key of a restored cluster. It does nothing if Ports.TokenKey
// is nil. No member serves clients before it has applied the new key; see Startup.
//
// The key changes only when authentication is enabled. So TokenKeys disables and enables it in one
// entry, and no client sees it disabled. That entry must never follow a replacement of the key, as
// an operator may have disabled authentication by then. So only a leader that has applied all
// entries of earlier terms proposes it, and only for its own term. The leader retries only after it
// has applied all entries that were in its log.
type TokenKeys struct {
	core.NopTask
	env   *core.Env
	ports *Ports
	log   *raftlog.Log
	// propose is core.Proposer.ProposePairInTerm.
	propose func(first, second *pb.InternalRaftRequest, done func(core.Applied, error))

	checkedTerm uint64 // the last term in which this member checked the key as leader
	retryIndex  uint64 // unless 0, the key is checked again once this index is applied
}

// NewTokenKeys returns the task that replaces a restored token signing key.
func NewTokenKeys(env *core.Env, ports *Ports, log *raftlog.Log, p core.Proposer) *TokenKeys {
	return &TokenKeys{env: env, ports: ports, log: log, propose: p.ProposePairInTerm}
}

// BeginTerm cancels the retry of the previous term.
func (k *TokenKeys) BeginTerm(uint64) { k.retryIndex = 0 }

// Tick allows a retry once the failed proposal can no longer be applied.
func (k *TokenKeys) Tick(port.Instant) {
	if applied, _ := k.env.Machine().Applied(); k.retryIndex != 0 && applied >= k.retryIndex {
		k.checkedTerm = 0
		k.retryIndex = 0
	}
}

// AfterApply makes the leader check the key once per term, and replace a restored one.
func (k *TokenKeys) AfterApply(uint64) {
	if k.ports.TokenKey == nil || k.checkedTerm == k.env.Term() ||
		!k.env.IsLeader() || !k.env.AppliedOwnTerm() || k.env.Stopping() {
		return
	}
	k.checkedTerm = k.env.Term()
	if v := k.env.Machine().Published(); hasRestoredKey(v) {
		_, revision := v.Auth()
		k.replace(revision)
	}
}

var (
	markKeyReplaced = mark.Rare(
		"a leader replaces the token signing key of a restored cluster")
	markKeyOutcomeUnknown = mark.Staged(
		"a leader's proposal of a new token signing key has an unknown outcome")
)

// replace replaces the key that was current at an auth revision. It disables authentication as
// root, with credentials of that revision. So disabling succeeds only if enabling can, which needs
// root.
func (k *TokenKeys) replace(revision uint64) {
	off := &pb.InternalRaftRequest{AuthDisable: &pb.AuthDisableRequest{}}
	on := &pb.InternalRaftRequest{
		AuthEnable:   &pb.AuthEnableRequest{},
		Authenticate: &pb.InternalAuthenticateRequest{SimpleToken: k.ports.TokenKey()},
	}
	logentry.Caller{User: statemachine.RootName, AuthRevision: revision}.Sign(off)
	statemachine.MemberCaller.Sign(on)
	term := k.env.Term()
	k.propose(off, on, func(a core.Applied, err error) {
		switch {
		case err == nil:
			markKeyReplaced.Hit()
		case a.Index == 0:
			// The entry may be in the log, but its result will not be reported.
			if k.env.IsLeaderIn(term) {
				markKeyOutcomeUnknown.Hit()
				k.retryIndex = k.log.LastIndex()
			}
		case hasRestoredKey(k.env.Machine().Published()) && k.env.Err() == nil:
			k.env.Halt(fmt.Errorf("the restored cluster failed to enable authentication with a "+
				"new token signing key: %w. Nothing was served. Restore the backup again", err))
		}
	})
}

// hasRestoredKey reports whether authentication is enabled with a key derived from a backup.
func hasRestoredKey(v *statemachine.View) bool {
	on, _ := v.Auth()
	return on && bytes.HasPrefix(v.TokenKey(), []byte(RestoredKeyPrefix))
}
