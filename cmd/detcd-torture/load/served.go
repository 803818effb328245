package load

import (
	"context"
	"fmt"
)

// Each kind of client must reach its milestone. Otherwise its checks would pass on a server that
// always fails or never responds.
const (
	servedBurst    = "a burst succeeds in full"
	servedInformer = "an informer is compared with a list"
	servedLease    = "a lease is renewed"
	servedLock     = "a lock is held"
	servedElection = "an election is won"
	servedBackup   = "a backup is taken"
)

func (p *Phase) markServed(desc string) { p.served.Store(desc, true) }

// AwaitServed waits until each kind of client in the plan has reached its milestone.
func (p *Phase) AwaitServed() error {
	required := map[string]bool{servedBurst: p.Bursts, servedInformer: p.Kube, servedLease: p.Leases,
		servedLock: p.Locks, servedElection: p.Locks, servedBackup: p.Admin}
	return Eventually(p.ctx, "each kind of client is served", func(context.Context) error {
		for desc, planned := range required {
			if _, done := p.served.Load(desc); planned && !done {
				return fmt.Errorf("never reached: %s; client errors: %v", desc, p.Errors.Kinds())
			}
		}
		return nil
	})
}
