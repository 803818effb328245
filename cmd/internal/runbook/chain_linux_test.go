package runbook_test

import (
	"testing"

	"github.com/detcd/detcd/cmd/internal/runbook"
)

// Each runbook starts from the data, settings, files and shells that the earlier ones have left.
func TestChain(t *testing.T) {
	runbook.Long(t)
	t.Parallel()
	runbook.Run(t, func(site *runbook.Site) {
		s := bootstrapEtcd(site, "3.7", nil)
		startBucket(site)
		restore := func(bool) {
			enableBackups(site, s.machines)
			restoreFromBucket(site, s.machines, awaitUpload(site), nil)
		}
		quorumLoss := func(bool) {
			loseQuorum(site, s.detcd)
			recoverFromQuorumLoss(site, s.machines, false)
		}
		repair := func(bool) {
			s.detcd[1].Kill()
			s.machines[1].Sh("rm -r /var/lib/detcd")
			r := s.Open("disaster-recovery.md#replace-a-member")
			r.Step(1).On(s.machines[1])
			r.Step(2).Until(s.machines[1])
		}
		replace := func(bool) { replaceManually(site, s.detcd[0], false) }

		for i, link := range []func(interrupted bool){
			s.withShadow, s.rollBackBySnapshot, s.withShadow, restore, quorumLoss, repair, replace,
			// The second pass begins on etcd too. Its early repair leaves that flag set.
			s.rollBackByExport,
			s.withShadow, s.rollBackBySnapshot, s.withShadow, repair, restore, quorumLoss, replace,
			s.rollBackByExport, s.bySnapshot,
		} {
			t.Logf("link %d", i+1)
			link(false)
			s.Check()
		}
	})
}
