package membership

import (
	"bytes"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node/internal/core"
	"github.com/detcd/detcd/node/internal/raftlog"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
)

// RestoredKeyPrefix begins a key for tokens that was made of a backup. Whoever has the backup can
// make that key, too.
const RestoredKeyPrefix = "restored "

func hasRestoredKey(v *statemachine.View) bool {
	on, _ := v.Auth()
	return on && bytes.HasPrefix(v.TokenKey(), []byte(RestoredKeyPrefix))
}

// TokenKeys is the duty to replace a restored key for tokens. Ports.TokenKey switches it on. No
// member serves clients before it has seen the new key (joining).
//
// The key changes only when authentication is switched on. So the duty switches it off and on in
// one entry, and nobody sees it off. Such an entry must never come after the key was replaced: an
// operator may have switched authentication off by then. So only a leader proposes it, which has
// applied all entries of former terms, for its own term alone, and again only when it has
// applied all that was in its log.
type TokenKeys struct {
	env   *core.Env
	ports *Ports
	core.NopTask
	propose func(first, second *pb.InternalRaftRequest, done func(core.Applied, error))
	writer  *raftlog.Log
	looked  uint64 // the last term in which this member, as leader, has looked at the key
	again   uint64 // it looks again when this entry is applied; 0: it does not
}

// NewTokenKeys returns the task that replaces a restored token signing key.
func NewTokenKeys(c *core.Env, ports *Ports, w *raftlog.Log, p core.Proposer) *TokenKeys {
	return &TokenKeys{env: c, ports: ports, writer: w, propose: p.ProposePairInTerm}
}

func (k *TokenKeys) BeginTerm(uint64) { k.again = 0 }

func (k *TokenKeys) Tick(port.Instant) {
	if applied, _ := k.env.Machine().Applied(); k.again != 0 && applied >= k.again {
		k.looked, k.again = 0, 0
	}
}

func (k *TokenKeys) AfterApply(uint64) {
	if k.ports.TokenKey == nil || k.looked == k.env.Term() || !k.env.IsLeader() || !k.env.AppliedOwnTerm() || k.env.Stopping() {
		return
	}
	k.looked = k.env.Term()
	if v := k.env.Machine().Published(); hasRestoredKey(v) {
		_, revision := v.Auth()
		k.replace(revision)
	}
}

var (
	markKeyReplaced = mark.Rare("a leader replaces the key for tokens of a restored cluster")
	markKeyGivenUp  = mark.Staged("a leader gives up its proposal of a new key for tokens")
)

// replace replaces the key that there was at a revision of users and roles. Root switches
// authentication off, with a proof of that revision. So that passes only where switching it on can,
// which needs root. And it is void if a member of an older build has replaced the key first.
func (k *TokenKeys) replace(revision uint64) {
	off := &pb.InternalRaftRequest{AuthDisable: &pb.AuthDisableRequest{}}
	on := &pb.InternalRaftRequest{
		AuthEnable:   &pb.AuthEnableRequest{},
		Authenticate: &pb.InternalAuthenticateRequest{SimpleToken: k.ports.TokenKey()},
	}
	statemachine.Caller{User: statemachine.RootName, AuthRevision: revision}.Sign(off)
	statemachine.Itself.Sign(on)
	term := k.env.Term()
	k.propose(off, on, func(a core.Applied, err error) {
		switch {
		case err == nil:
			markKeyReplaced.Hit()
		case a.Index == 0:
			// The entry may be in the log, and then nobody tells what comes of it.
			if k.env.IsLeaderIn(term) {
				markKeyGivenUp.Hit()
				k.again = k.writer.LastIndex()
			}
		case hasRestoredKey(k.env.Machine().Published()) && k.env.Err() == nil:
			k.env.Halt(fmt.Errorf("the restored cluster failed to enable authentication with a new "+
				"token signing key: %w. Nothing was served. Restore the backup again", err))
		}
	})
}
