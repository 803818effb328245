package runbook_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/e2e/runbook"
	"github.com/detcd/detcd/statemachine/format"
)

// previousFormat is the newest data format of processtest.PreviousRelease.
const previousFormat = 14

func usesNewestFormat(m *runbook.Machine) bool {
	metric := m.Sh("curl -sSf --cacert $ETCDCTL_CACERT --cert $ETCDCTL_CERT --key $ETCDCTL_KEY " +
		"--noproxy 127.0.0.1 " + // a test bucket is also the machines' HTTPS proxy
		"https://127.0.0.1:2379/metrics | grep ^detcd_format_version")
	return strings.Fields(metric)[1] == fmt.Sprint(int(format.Newest))
}

// All members are upgraded, rolled back, and upgraded for good.
func TestRollingUpgrade(t *testing.T) {
	runbook.Long(t)
	t.Parallel()
	rollingUpgrade(t, runbook.Programs(t, processtest.OldFormat, "detcd", "detcdutl"), true)
}

func TestRollingUpgrade_FromThePreviousRelease(t *testing.T) {
	runbook.Long(t)
	t.Parallel()
	previous := runbook.Programs(t, processtest.PreviousRelease, "detcd", "detcdutl")
	rollingUpgrade(t, previous, previousFormat < format.Newest)
}

// An old cluster refuses a rolling upgrade. Its operator then stops all members, as the log says.
func TestUpgrade_FromAnOldRelease(t *testing.T) {
	runbook.Long(t)
	t.Parallel()
	for name, commit := range map[string]processtest.Version{
		"0.2.0": "126c0001", "format 12": "9bb790f",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			old := runbook.Programs(t, commit, "detcd")
			runbook.Run(t, func(s *runbook.Site) { upgradeAllAtOnce(s, old) })
		})
	}
}

func upgradeAllAtOnce(s *runbook.Site, old string) {
	const steps = "upgrading.md#from-020-or-older"
	s.Install(old)
	c, m := bootstrapDetcd(s)
	m[0].Sh("detcdctl downgrade enable 3.6")
	m[2].Install(s.Detcd())
	m[2].Sh("systemctl stop detcd && systemctl start --no-block detcd")
	awaitLogged(s, c[2], steps)
	s.Writer.Await(20) // these writes miss the upgraded member

	up := s.Open(steps)
	up.Step(1).On(m...)
	up.Step(2).Do(func() { s.Install(s.Detcd()) })
	up.Step(3).On(m...)
	up.Step(4).On(m...)
	awaitNewestFormat(s, m)
	repairWiped(s, c[1]) // from format 12, it has no disk id
}

func awaitNewestFormat(s *runbook.Site, machines []*runbook.Machine) {
	for _, m := range machines {
		s.Eventually("raise the format", func() error {
			if !usesNewestFormat(m) {
				return fmt.Errorf("%s uses the old one", m.Name)
			}
			return nil
		})
	}
}

// rollingUpgrade starts with the programs in the directory old.
func rollingUpgrade(t *testing.T, old string, raisesFormat bool) {
	runbook.Twice(t, func(s *runbook.Site, interrupted bool) {
		s.Install(old)
		startBucket(s)
		c, m := bootstrapDetcd(s, "ETCD_BACKUP_TO=s3://backups/prod")
		awaitUpload(s) // the first one comes seconds after the bootstrap
		restart := func(step *runbook.Step, v *runbook.Service) {
			if interrupted {
				step.InterruptAfter(1, v.Machine)
				v.Kill()
			}
			step.On(v.Machine)
			s.Writer.Await(20)
			if raisesFormat && usesNewestFormat(v.Machine) {
				s.T.Fatalf("the format is not held after %v", step)
			}
		}
		restartAll := func(step *runbook.Step) {
			leader := c.Leader()
			for _, v := range c {
				if v != leader {
					restart(step, v)
				}
			}
			restart(step, leader)
		}
		up := s.Open("upgrading.md#rolling-upgrade")
		ifFormatRises := func(step *runbook.Step) {
			if raisesFormat {
				step.On(m[0])
			} else {
				step.Skip()
			}
		}
		upgrade := func() {
			ifFormatRises(up.Step(1))
			if interrupted {
				ifFormatRises(up.Step(1))
			}
			up.Step(2).Do(func() { s.Install(s.Detcd()) })
			restartAll(up.Step(3))
		}
		upgrade()
		// the held format keeps the bucket readable for the old tools
		awaitUpload(s)
		m[0].Setenv("OLD_TOOLS", old)
		m[0].Sh("$OLD_TOOLS/detcdutl backup verify s3://backups/prod")

		back := s.Open("upgrading.md#roll-back")
		back.Step(1).Do(func() { s.Install(old) })
		restartAll(back.Step(2))
		ifFormatRises(back.Step(3))

		upgrade()
		ifFormatRises(up.Step(4))
		awaitNewestFormat(s, m)
		// both builds have extended each other's log
		verifyBackups(s, m[0])
		listing := m[0].Sh("detcdutl backup list s3://backups/prod")
		if strings.Count(listing, " span ") != 1 {
			s.T.Errorf("want one series without a gap:\n%s", listing)
		}
	})
}
