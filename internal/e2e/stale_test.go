package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// isRefused starts a member, which must exit with an error that contains the text.
func (m *member) isRefused(text string) {
	m.t.Helper()
	before := len(m.logText())
	m.start()
	code := m.awaitExit(suite.Timeout()).ExitCode()
	if log := m.logText()[before:]; code != 1 || !strings.Contains(log, text) {
		m.t.Fatalf("%s exits with %d, want 1 and %q:\n%s", m.name, code, text, log)
	}
}

// Two of three members lose their disks and meet the survivor, which is then stopped for the
// recovery. Restarted meanwhile, they must not bootstrap an empty cluster.
func TestWipedMajority_StaysRefusedWhileTheSurvivorIsDown(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	for _, repair := range []bool{false, true} {
		t.Run(fmt.Sprint("repair=", repair), func(t *testing.T) {
			t.Parallel()
			c := startCluster(t, 3, fmt.Sprint("--repair-from-peers=", repair))
			acked := putSome(t, c, "old", 30)
			equalMembers(t, c, acked)
			survivor, wiped := c.members[0], c.members[1:]
			for _, m := range wiped {
				m.kill()
				if err := os.RemoveAll(m.dir); err != nil {
					t.Fatal(err)
				}
			}
			for _, m := range wiped {
				m.start()
				eventually(t, "it learns that it had data", func() error {
					_, err := os.Stat(filepath.Join(m.dir, "member", "STALE"))
					return err
				})
				m.kill()
			}
			survivor.kill()
			for _, m := range wiped {
				// An interrupted repair request is repeated for ever, which is as safe.
				_ = os.Remove(filepath.Join(m.dir, "member", "REPAIR"))
				m.isRefused("has already been bootstrapped")
			}

			survivor.flags = append(survivor.flags, "--force-new-cluster")
			survivor.start()
			survivor.awaitServing()
			c.members = c.members[:1]
			equalMembers(t, c, acked)
		})
	}
}

// Members a and b acknowledge writes while the third is down. Then a stops, and b starts from an
// older copy. It must never form a quorum with the lagging member.
func TestOldCopy_StaysRefusedAndLosesNoWrite(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	c := startCluster(t, 3)
	a, b, lagging := c.members[0], c.members[1], c.members[2]
	b.kill()
	old := b.dir + ".copy"
	if err := os.CopyFS(old, os.DirFS(b.dir)); err != nil {
		t.Fatal(err)
	}
	b.start()
	b.awaitServing()
	equalMembers(t, c, putThrough(t, newClient(t, b), "before", 1))
	lagging.kill()
	acked := putThrough(t, newClient(t, a, b), "acknowledged", 50)
	a.kill()
	b.kill()

	if err := os.RemoveAll(filepath.Join(b.dir, "member", "wal")); err != nil {
		t.Fatal(err)
	}
	b.isRefused("Do not start it with empty directories or from an older copy")
	if strings.Contains(b.logText(), "put back a copy") {
		t.Errorf("it advises a copy:\n%s", b.logTail())
	}

	if err := errors.Join(os.RemoveAll(b.dir), os.Rename(old, b.dir)); err != nil {
		t.Fatal(err)
	}
	lagging.start()
	b.isRefused("old copy")
	b.flags = append(b.flags, "--repair-from-peers")
	for range 5 {
		b.isRefused("An earlier start recorded this")
	}

	// As the refusal advises.
	if err := os.Rename(b.dir, old); err != nil {
		t.Fatal(err)
	}
	a.start()
	a.awaitServing()
	b.start()
	eventually(t, "b is replaced", func() error {
		if !strings.Contains(b.logText(), "this member is repaired") {
			return errors.New("not in its log")
		}
		return nil
	})
	c.awaitServing()
	equalMembers(t, c, acked)
}

// wipeAndRefuse leaves a member with an empty WAL and a verdict.
func (m *member) wipeAndRefuse() {
	m.t.Helper()
	m.kill()
	noError(m.t, os.RemoveAll(m.dir))
	m.isRefused("has already been bootstrapped")
}

// The operator looks for the lost WAL, as the refusal advises, and tries the wrong one.
func TestVerdict_SurvivesAStartWithTheWrongWAL(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	c := startCluster(t, 3)
	equalMembers(t, c, putSome(t, c, "old", 3))
	wiped := c.members[2]
	wiped.wipeAndRefuse()
	c.kill()
	flags := wiped.flags
	wiped.flags = append(wiped.flags, "--wal-dir", c.members[1].walDir())
	wiped.isRefused("of the same member")
	wiped.flags = flags
	wiped.isRefused("An earlier start recorded this")
}

// After a restore no peer remembers that the refused member has ever run.
func TestVerdict_IsRepairedAfterThePeersWereRestored(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	c := startCluster(t, 3)
	acked := putSome(t, c, "old", 30)
	equalMembers(t, c, acked)
	file := filepath.Join(t.TempDir(), "backup")
	c.members[0].saveTo(etcdctlBinary, file)
	wiped := c.members[2]
	wiped.wipeAndRefuse()

	c.kill()
	for _, m := range c.others(wiped) {
		noError(t, os.RemoveAll(m.dir))
		runs(t, ownUtl(t), "snapshot", "restore", file, "--data-dir", m.dir, "--name", m.name,
			"--initial-cluster", initialCluster(c.members), "--initial-cluster-token", "e2e",
			"--initial-advertise-peer-urls", m.peerURL())
		m.start()
	}
	c.members[0].awaitServing()
	wiped.flags = append(wiped.flags, "--repair-from-peers")
	wiped.start()
	c.awaitServing()
	awaitReplaced(t, wiped, 0)
	equalMembers(t, c, acked)
}
