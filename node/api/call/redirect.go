package call

import (
	"hash/crc32"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/health"
)

var (
	markRedirected = mark.New("an unhealthy member redirects a call")
	markRecovered  = mark.Rare("a member recovers while it delays a redirect")

	markHealthRechecked = mark.Staged("stale auth state makes a call wait for an unhealthy member")
)

// checkHealth sends a call to another member if it would be slow here. The call has had no effect
// yet, so clientv3 may repeat it even if it is a write.
//
// Other clients take ErrNotProposable for a failure, so they wait here in case the member recovers.
// If it is full or stuck, package frontend refuses the call in a way that their libraries
// understand.
func (p *Pending[Req, Resp]) checkHealth(waited bool) error {
	if !p.unhealthy {
		return nil
	}
	h := p.member.Status().Health
	renews := p.step.Kind == Renew
	sheds := h.Cause == node.DiskFull && (!renews || p.catchesUp) ||
		h.Stuck && !p.caller.Retries && !renews
	if h.Wait == 0 || !p.caller.Retries && !sheds || !p.affectedBy(h) {
		markRecovered.HitIf(waited && h.Wait == 0)
		return nil
	}
	redirect := h.Redirects(p.timeLeft())
	if !redirect && renews {
		return nil // each redirect would cost its client a new stream
	}
	if !sheds && !waited {
		p.need = Need{Kind: Backoff, Digest: p.digest(), MeetsDeadline: !redirect}
		return nil
	}
	if !redirect {
		return nil
	}
	markRedirected.Hit()
	return core.ErrNotProposable
}

// digest is equal for all attempts of a call, and for other calls with the same request.
func (p *Pending[Req, Resp]) digest() uint32 {
	b := []byte(p.caller.Address + p.method.Method)
	if request, ok := any(p.request).(proto.Message); ok {
		b, _ = proto.MarshalOptions{}.MarshalAppend(b, request) // a partial result is good enough
	}
	return crc32.ChecksumIEEE(b)
}

// timeLeft returns the time until the client's deadline, or 0.
func (p *Pending[Req, Resp]) timeLeft() time.Duration {
	if p.caller.Context != nil {
		return p.caller.Context.TimeLeft()
	}
	return 0
}

// usuallyIgnoresLag reports whether the call needs no current state, and another member could serve
// it too. If its token or permissions are newer than the state, its health check is repeated.
func (p *Pending[Req, Resp]) usuallyIgnoresLag() bool {
	return (p.step.Kind == Renew || p.step.Kind == Work) && p.method.scopeOf(p.request) == scopeData
}

// affectedBy reports whether the member's health would delay or mislead the call.
func (p *Pending[Req, Resp]) affectedBy(h health.Verdict) bool {
	kind, cause := p.step.Kind, h.Cause
	switch {
	case kind == Renew && !p.catchesUp:
		// It needs only the leader. On a slow link, package frontend decides for the whole stream.
		return h.Has(node.NoQuorum) && !(h.SlowLink && p.timeLeft() == 0)
	case p.caller.nested:
		return false // an earlier part of the call may have had an effect
	case cause == node.DiskFull && kind == Work:
		// Its state is frozen for as long as the disk is full, so a read or a backup would mislead.
		return p.method.scopeOf(p.request) == scopeData || p.step.Effort == Backup
	case cause == node.ReadStalled:
		hasWeight := p.method.EstimateCost != nil && (kind != Propose || p.step.loadsManyValues)
		return p.step.loadsValues || hasWeight && p.estimateEffort() != Inline
	}
	return p.catchesUp ||
		kind == Propose || kind == Linearize || kind == TimeToLive || kind == ChangeMembers
}
