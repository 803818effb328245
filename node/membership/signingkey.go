package membership

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// SigningKey is the task that publishes Config.SigningKey, so that the other members accept this
// process's tokens. A starting member serves only afterwards (see Startup). One that serves while
// the format is upgraded may issue a token that the others refuse for a moment, and its client then
// logs in again.
type SigningKey struct {
	core.NopTask
	env     *core.Env
	propose func(core.Priority, *pb.InternalRaftRequest, func(core.Applied, error))

	published, proposing bool
	// failed delays the retry until the next tick.
	failed bool
}

// NewSigningKey returns the task that publishes a process's signing key.
func NewSigningKey(env *core.Env, p core.Proposer) *SigningKey {
	return &SigningKey{env: env, propose: p.Propose}
}

// Due reports whether the key can be published, and is not yet.
func (k *SigningKey) Due() bool {
	return !k.published && k.env.Config().SigningKey != logentry.SigningKey{} &&
		k.env.Machine().Format() >= format.SigningKeys
}

// Tick implements core.Task.
func (k *SigningKey) Tick(port.Instant) { k.failed = false }

// BeginTerm lets the key share an entry with the member's attributes.
func (k *SigningKey) BeginTerm(uint64) { k.maybePublish() }

// AfterApply publishes the key in the turn that upgrades the format.
func (k *SigningKey) AfterApply(uint64) { k.maybePublish() }

var markSigningKeyFailed = mark.Rare("publishing a signing key fails, or its outcome is unknown")

func (k *SigningKey) maybePublish() {
	if !k.Due() || k.proposing || k.failed || k.env.Leader() == 0 || k.env.Stopping() {
		return
	}
	request := logentry.NewSigningKeyRequest(uint64(k.env.ID()), k.env.Config().SigningKey)
	statemachine.MemberCaller.Sign(request)
	k.proposing = true
	k.propose(core.InternalPriority, request, func(_ core.Applied, err error) {
		markSigningKeyFailed.HitIf(err != nil)
		k.proposing = false
		k.published = err == nil
		k.failed = err != nil
		k.env.RequestTurn() // for Startup
	})
}
