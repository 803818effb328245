package request

import (
	"slices"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/statemachine"
)

// needsLocalSync reports whether the response to an applied request waits for this member's own
// fsync. A member that restarts without quorum decides by its WAL whether anonymous clients may see
// its status, so it must not forget that it has enabled authentication.
func needsLocalSync(r *pendingProposal, result *statemachine.Result) bool {
	return r.Payload.request.GetAuthEnable() != nil && result.Err == nil
}

// respondAfterSync responds to a successful request once its entry is durable here.
func (p *Proposals) respondAfterSync(r pendingProposal, a core.Applied) {
	p.unsynced = append(p.unsynced, &r)
	p.log.AfterEntrySync(a.Index, func() {
		if i := slices.Index(p.unsynced, &r); i >= 0 {
			p.unsynced = slices.Delete(p.unsynced, i, i+1)
			p.env.AfterTurn(func() { r.Done(a, nil) })
		}
	})
}

// expireUnsynced times out the waits of respondAfterSync, as the disk may hang.
func (p *Proposals) expireUnsynced() {
	p.unsynced = slices.DeleteFunc(p.unsynced, func(r *pendingProposal) bool {
		expired := p.window.Expired(p.env.Now(), *r)
		if expired {
			p.env.AfterTurn(func() { r.Done(core.Applied{}, rpctypes.ErrGRPCTimeout) })
		}
		return expired
	})
}

// failUnsynced ends the waits of respondAfterSync, as the fsync may never finish.
func (p *Proposals) failUnsynced() {
	for _, r := range p.unsynced {
		p.env.AfterTurn(func() { r.Done(core.Applied{}, core.ErrStopped) })
	}
	p.unsynced = nil
}
