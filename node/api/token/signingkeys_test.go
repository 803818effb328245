package token_test

import (
	"bytes"
	"encoding/base64"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/api/token"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

var errInvalid = rpctypes.ErrGRPCInvalidAuthToken

func (w *world) propose(p *logentry.Proposal) {
	w.index++
	w.sequence++
	p.Origin = logentry.Origin{Proposer: 1, Incarnation: 1, Sequence: w.sequence}
	w.m.Apply(w.index, 1, p, true)
}

func (w *world) change(kind logentry.MemberChangeKind, id uint64) {
	w.propose(logentry.NewChange(logentry.Origin{}, &logentry.MemberChange{
		Kind:   kind,
		Member: logentry.MemberInfo{ID: id, PeerURLs: []string{string(rune('a' + id))}},
		By:     statemachine.MemberCaller,
	}, format.Newest))
}

// upgrade gives the state the members 1 and 2, and the format with signing keys.
func (w *world) upgrade() *world {
	w.change(logentry.AddVoter, 1)
	w.change(logentry.AddVoter, 2)
	w.propose(&logentry.Proposal{Raise: format.SigningKeys})
	return w
}

// process returns the tokens of a process with a key of its own.
func (w *world) process(seed byte) *token.Simple {
	return token.NewSimple(7, token.NewKey([32]byte{seed}), time.Minute, w.now)
}

func (w *world) publish(member uint64, seed byte) {
	w.apply(logentry.NewSigningKeyRequest(member, token.NewKey([32]byte{seed}).Public()))
}

func TestSigningKeys_OnlyAPublishedKeyMakesAToken(t *testing.T) {
	w := newWorld().upgrade()
	issuer, reader := w.process(1), w.process(2)
	text := issue(t, issuer, w.view(), "alice")
	reads(t, issuer, w.view(), text, "alice", nil)
	reads(t, reader, w.view(), text, "", errInvalid)
	w.publish(3, 1) // no member
	reads(t, reader, w.view(), text, "", errInvalid)
	w.publish(1, 1)

	raw, _ := base64.RawURLEncoding.DecodeString(text)
	forged := base64.RawURLEncoding.EncodeToString(bytes.Replace(raw, []byte("alice"), []byte("root"), 1))
	reads(t, reader, w.view(), forged, "", errInvalid)
	reads(t, reader, w.view(), text, "alice", nil)
	otherCluster := token.NewSimple(8, token.NewKey([32]byte{3}), time.Minute, w.now)
	reads(t, otherCluster, w.view(), text, "", errInvalid)
}

func TestSigningKeys_TheUpgradeRetiresTheSharedSecret(t *testing.T) {
	w, backup := newWorld(), newWorld()
	member := w.process(1)
	before := issue(t, member, w.view(), "alice")
	reads(t, member, w.view(), before, "alice", nil)
	w.upgrade()
	reads(t, member, w.view(), before, "", errInvalid) // although it is cached
	reads(t, member, w.view(), issue(t, member, backup.view(), "root"), "", errInvalid)
	reads(t, member, backup.view(), issue(t, member, w.view(), "root"), "", call.ErrBehind)

	w.apply(&pb.InternalRaftRequest{AuthDisable: &pb.AuthDisableRequest{}})
	w.enable("another key")
	if on, _ := w.view().Auth(); !on || len(w.view().TokenKey()) != 0 {
		t.Errorf("authentication is on: %v, with the secret %q", on, w.view().TokenKey())
	}
}

func TestSigningKeys_EndWithTheEighthRestartOrTheRemoval(t *testing.T) {
	w := newWorld().upgrade()
	w.publish(2, 1)
	first := issue(t, w.process(1), w.view(), "alice")
	inUse := w.process(100)
	reads(t, inUse, w.view(), first, "alice", nil)
	for seed := range byte(8) {
		reads(t, w.process(101), w.view(), first, "alice", nil)
		w.publish(2, seed+2)
	}
	reads(t, w.process(101), w.view(), first, "", errInvalid)

	last := issue(t, w.process(9), w.view(), "alice")
	reads(t, w.process(101), w.view(), last, "alice", nil)
	w.change(logentry.Remove, 2)
	reads(t, w.process(101), w.view(), last, "", errInvalid)
	reads(t, inUse, w.view(), first, "alice", nil)
}
