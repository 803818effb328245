package runbook_test

import (
	"testing"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/e2e/runbook"
)

// replacement makes a member lose its data, and follows a runbook that replaces it.
type replacement func(*runbook.Site, *runbook.Service)

func repairDamaged(s *runbook.Site, v *runbook.Service) {
	v.Kill()
	v.Machine.Sh("echo damage | " +
		"dd of=$(ls /var/lib/detcd/member/wal/wal-* | tail -1) bs=1 seek=100 conv=notrunc")
	repair(s, v.Machine)
}

func repairWiped(s *runbook.Site, v *runbook.Service) {
	v.Kill()
	v.Machine.Sh("rm -r /var/lib/detcd")
	repair(s, v.Machine)
}

func removeAndAdd(s *runbook.Site, v *runbook.Service) {
	id := v.ID()
	v.Kill()
	removeMember(s, v.Machine, id)
	v.Machine.Sh("rm -r /var/lib/detcd")
	addMember(s, v.Machine, false)
}

// With m1 upgraded and m2 not, m3 is replaced under a leader of each build. Once the format is
// raised, m2 is replaced too.
func TestRollingUpgrade_WithAReplacedMember(t *testing.T) {
	runbook.Long(t)
	t.Parallel()
	old := runbook.Programs(t, processtest.OldFormat, "detcd")
	for name, replace := range map[string]replacement{
		"damaged": repairDamaged, "wiped": repairWiped, "manually": removeAndAdd,
	} {
		for _, build := range []string{"old", "new"} {
			t.Run(name+"/"+build, func(t *testing.T) {
				t.Parallel()
				runbook.Run(t, func(s *runbook.Site) {
					upgradeAndReplace(s, old, build == "old", replace)
				})
			})
		}
	}
}

func upgradeAndReplace(s *runbook.Site, old string, staysOld bool, replace replacement) {
	s.Install(old)
	c, m := bootstrapDetcd(s)
	replaceChecked := func(v *runbook.Service) {
		id := v.ID()
		replace(s, v)
		if v.ID() == id {
			s.T.Fatalf("%v has kept its ID", v)
		}
		s.Writer.Await(30)
	}

	up := s.Open("upgrading.md#rolling-upgrade")
	up.Step(1).On(m[0])
	up.Step(2).Do(func() { s.Install(s.Detcd()) })
	up.Step(3).On(m[0])
	if staysOld {
		m[2].Install(old)
	}
	for _, leader := range c[:2] {
		s.Eventually("move the leader", func() error {
			if c.Leader() == leader {
				return nil
			}
			_, err := m[0].Try("detcdctl move-leader " + leader.ID())
			return err
		})
		replaceChecked(c[2])
	}

	m[2].Install(s.Detcd())
	up.Step(3).On(m[2])
	up.Step(3).On(m[1])
	up.Step(4).On(m[0])
	awaitNewestFormat(s, m)
	replaceChecked(c[1])
}
