package node

import (
	"bytes"
	"errors"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/mark"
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

// tokenKeys is the duty to replace a restored key for tokens. Ports.TokenKey switches it on. No
// member serves clients before it has seen the new key (joining).
//
// The key changes only when authentication is switched on. So the duty switches it off and on in
// one entry, and nobody sees it off. Such an entry must never come after the key was replaced: an
// operator may have switched authentication off by then. So only a leader proposes it, which has
// applied all entries of former terms, for its own term alone, and into its log once at most.
type tokenKeys struct {
	*core
	idle
	propose func(first, second *pb.InternalRaftRequest, done func(Applied, error))
	looked  uint64 // the last term in which this member, as leader, has looked at the key
	dropped bool   // that term's entry is not in the log
}

func (k *tokenKeys) begin(uint64) { k.dropped = false }

func (k *tokenKeys) tick(port.Instant) {
	if k.dropped {
		k.looked, k.dropped = 0, false
	}
}

func (k *tokenKeys) applied(uint64) {
	if k.ports.TokenKey == nil || k.looked == k.term || !k.leads() || !k.appliedOwnTerm() || k.stopping {
		return
	}
	k.looked = k.term
	if v := k.machine.Published(); hasRestoredKey(v) {
		_, revision := v.Auth()
		k.replace(revision)
	}
}

var (
	markKeyReplaced = mark.Rare("a leader replaces the key for tokens of a restored cluster")
	markKeyDropped  = mark.Rare("a new key for tokens does not get into the leader's log")
)

// replace replaces the key that there was at a revision of users and roles. Root switches
// authentication off, with a proof of that revision. So that passes only where switching it on can,
// which needs root. And it is void if a member of an older build has replaced the key first.
func (k *tokenKeys) replace(revision uint64) {
	off := &pb.InternalRaftRequest{AuthDisable: &pb.AuthDisableRequest{}}
	on := &pb.InternalRaftRequest{
		AuthEnable:   &pb.AuthEnableRequest{},
		Authenticate: &pb.InternalAuthenticateRequest{SimpleToken: k.ports.TokenKey()},
	}
	statemachine.Caller{User: statemachine.RootName, AuthRevision: revision}.Sign(off)
	statemachine.Itself.Sign(on)
	term := k.term
	k.propose(off, on, func(a Applied, err error) {
		switch {
		case err == nil:
			markKeyReplaced.Hit()
		case a.Index == 0:
			// While this member leads, only these errors say that the entry is not in its log.
			never := CertainlyNotApplied(err) || errors.Is(err, errTermOver) || errors.Is(err, errOutrun)
			k.dropped = k.dropped || never && k.leadsFor(term)
			markKeyDropped.HitIf(k.dropped)
		case hasRestoredKey(k.machine.Published()) && k.failed == nil:
			k.halt(fmt.Errorf("the restored cluster can't switch authentication on with a new key "+
				"for tokens: %w. Nothing was served. Restore the backup again", err))
		}
	})
}
