package runbook_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/e2e/runbook"
	"github.com/detcd/detcd/statemachine/format"
)

const (
	// previousFormat is the newest data format of processtest.PreviousRelease.
	previousFormat = 14
	// lastWithFormat13 is release 0.2.0.
	lastWithFormat13 = "126c0001"
)

// olderDetcd returns a directory with the server that DETCD_E2E_OLD names, or else with a build
// that lacks the newest data format.
func olderDetcd(t *testing.T) string {
	old := os.Getenv("DETCD_E2E_OLD")
	if old == "" {
		return runbook.Programs(t, processtest.OldFormat, "detcd")
	}
	dir := t.TempDir()
	if err := os.Symlink(old, filepath.Join(dir, "detcd")); err != nil {
		t.Fatal(err)
	}
	return dir
}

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
	rollingUpgrade(t, olderDetcd(t), true, false)
}

func TestRollingUpgrade_FromThePreviousRelease(t *testing.T) {
	runbook.Long(t)
	t.Parallel()
	previous := runbook.Programs(t, processtest.PreviousRelease, "detcd", "detcdutl")
	rollingUpgrade(t, previous, previousFormat < format.Newest, true)
}

// The previous release may have this build's format, so this test keeps a real format upgrade.
func TestRollingUpgrade_FromAnOlderFormat(t *testing.T) {
	runbook.Long(t)
	t.Parallel()
	rollingUpgrade(t, runbook.Programs(t, lastWithFormat13, "detcd", "detcdutl"), true, true)
}

// rollingUpgrade starts with the programs in the directory old. Backups need its detcdutl.
func rollingUpgrade(t *testing.T, old string, raisesFormat, backups bool) {
	runbook.Twice(t, func(s *runbook.Site, interrupted bool) {
		s.Install(old)
		var settings []string
		if backups {
			startBucket(s)
			settings = []string{"ETCD_BACKUP_TO=s3://backups/prod"}
		}
		c, m := bootstrapDetcd(s, settings...)
		if backups {
			awaitUpload(s) // the first one comes seconds after the bootstrap
		}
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
		if backups { // the held format keeps the bucket readable for the old tools
			awaitUpload(s)
			m[0].Setenv("OLD_TOOLS", old)
			m[0].Sh("$OLD_TOOLS/detcdutl backup verify s3://backups/prod")
		}

		back := s.Open("upgrading.md#roll-back")
		back.Step(1).Do(func() { s.Install(old) })
		restartAll(back.Step(2))
		ifFormatRises(back.Step(3))

		upgrade()
		ifFormatRises(up.Step(4))
		for _, machine := range m {
			s.Eventually("raise the format", func() error {
				if !usesNewestFormat(machine) {
					return fmt.Errorf("%s uses the old one", machine.Name)
				}
				return nil
			})
		}
		if backups { // both builds have extended each other's log
			verifyBackups(s, m[0])
			listing := m[0].Sh("detcdutl backup list s3://backups/prod")
			if strings.Count(listing, " span ") != 1 {
				s.T.Errorf("want one series without a gap:\n%s", listing)
			}
		}
	})
}
