package e2e

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/disk/disktest"
	"github.com/detcd/detcd/statemachine/format"
)

// newestFormat is the format version that this build brings.
var newestFormat = fmt.Sprint(int(format.Newest))

// A cluster of a build that reads one format version less is upgraded, and nothing is lost.
func TestUpgrade_FromOneFormatVersionLess(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	old := processtest.OldFormat.Binary(t, "detcd")
	upgrade(t, old)
}

// The format is held, so all members can go back to the previous release, whatever its format.
func TestUpgrade_FromThePreviousRelease(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	previous := os.Getenv("DETCD_E2E_PREVIOUS")
	if previous == "" {
		t.Skip("DETCD_E2E_PREVIOUS names no release of detcd")
	}
	c := newCluster(t, 3)
	for _, m := range c.members {
		m.runBuild(previous)
		m.start()
	}
	c.awaitServing()
	if c.members[0].formatVersion() != newestFormat { // the same format needs no hold
		asUser(t, etcdctlBinary, "", c.members, "success", "downgrade", "enable", "3.6")
	}
	s, counters := startStorm(t, c, 3), startCounters(t, c)
	for _, build := range []string{serverBinary, previous, serverBinary} {
		for _, m := range c.members {
			m.change(build)
			s.awaitAcks(100)
		}
	}
	counters.check()
	s.check(c)
}

// upgrade bootstraps a cluster of an older build and upgrades it under writes, one member at a
// time, with a step back between. A member that steps back too late must say why it ends.
func upgrade(t *testing.T, old string) {
	c := newCluster(t, 3)
	walDir := t.TempDir()
	c.members[1].flags = append(c.members[1].flags, "--wal-dir", walDir)
	for _, m := range c.members {
		m.runBuild(old)
		m.start()
	}
	c.awaitServing()
	s, counters := startStorm(t, c, 3), startCounters(t, c)
	a, b, last := c.members[0], c.members[1], c.members[2]
	for _, step := range []struct {
		m     *member
		build string
	}{
		{a, serverBinary}, {b, serverBinary}, {b, old}, {b, serverBinary},
		{last, old}, // so that one of the others leads, which could raise the version
	} {
		step.m.change(step.build)
		s.awaitAcks(100)
		if v := a.formatVersion(); v == "" || v == newestFormat {
			t.Fatalf("with %s still of the older build, the cluster is at format version %s", last.name, v)
		}
	}
	holdBack(c, last, old)
	last.change(serverBinary)
	for _, m := range c.members {
		m.awaitRaised()
	}
	s.awaitAcks(20)
	if text := c.leader().logText(); !strings.Contains(text, "the cluster's format version was raised") {
		t.Errorf("the leader's log does not tell of the raise:\n%s", text)
	}
	b.stop()
	data := disktest.Tree(t, b.dir)
	wal := disktest.Tree(t, walDir)
	b.runBuild(old)
	b.start()
	if state := b.awaitExit(suite.Timeout()); state.ExitCode() != 1 {
		t.Errorf("it ended with %v, want exit code 1", state)
	}
	if text := b.logText(); !strings.Contains(text, "this build is too old for the cluster") ||
		!strings.Contains(text, "Start a newer build of detcd on this data directory") ||
		strings.Contains(text, "goroutine ") {
		t.Errorf("it does not say what is wrong and what to do, or shows a stack:\n%s", b.logTail())
	}
	disktest.SameTree(t, data, disktest.Tree(t, b.dir))
	disktest.SameTree(t, wal, disktest.Tree(t, walDir))
	s.awaitAcks(20)
	b.runBuild(serverBinary)
	b.start()
	b.awaitServing()
	b.awaitRaised()
	counters.check()
	s.check(c)
}

// holdBack enables a downgrade with stock etcdctl. Then the last member can be upgraded, and step back: the cluster's format version waits until the downgrade is cancelled.
func holdBack(c *cluster, last *member, old string) {
	c.t.Helper()
	asked := c.members[0]
	ask := func(want string, args ...string) {
		c.t.Helper()
		text, err := exec.Command(etcdctlBinary, append([]string{"--endpoints", asked.client, "downgrade"}, args...)...).CombinedOutput()
		if !strings.Contains(string(text), want) || (err == nil) != strings.HasPrefix(want, "Downgrade") {
			c.t.Errorf("etcdctl downgrade %s: %v, %s; want %q", strings.Join(args, " "), err, text, want)
		}
	}
	ask("Downgrade validate success, cluster version 3.7", "validate", "3.6")
	ask("etcdserver: invalid downgrade target version", "validate", "3.5")
	ask("etcdserver: wrong downgrade target version format", "enable", "older")
	ask("Downgrade enable success, cluster version 3.7", "enable", "3.6")
	ask("etcdserver: cluster has a downgrade job in progress", "enable", "3.6")
	ask("etcdserver: cluster has a downgrade job in progress", "validate", "3.6")
	if s, err := asked.status(); err != nil || !s.DowngradeInfo.GetEnabled() || s.DowngradeInfo.GetTargetVersion() != "3.6.0" {
		c.t.Errorf("the member says of the downgrade: %v, %v", s, err)
	}
	for _, build := range []string{serverBinary, old} {
		last.change(build)
		if v := asked.formatVersion(); v == "" || v == newestFormat {
			c.t.Fatalf("the cluster is at format version %s, though a downgrade is enabled", v)
		}
	}
	ask("Downgrade cancel success, cluster version 3.7", "cancel")
	ask("Downgrade cancel success, cluster version 3.7", "cancel")
}

// runBuild has the member run a binary from its next start on.
func (m *member) runBuild(binary string) {
	m.command = func(_ string, args ...string) *exec.Cmd { return exec.Command(binary, args...) }
}

// change stops the member, and starts it with another binary.
func (m *member) change(binary string) {
	m.t.Helper()
	m.stop()
	m.runBuild(binary)
	m.start()
	m.awaitServing()
}

// awaitRaised waits until the member is at a later format version than the first.
func (m *member) awaitRaised() {
	m.t.Helper()
	eventually(m.t, m.name+" is at the newest format version", func() error {
		if v := m.formatVersion(); v != newestFormat {
			return fmt.Errorf("it is at %q", v)
		}
		return nil
	})
}

// formatVersion is the cluster's format version as the member's metrics tell it; empty: they do not.
func (m *member) formatVersion() string {
	m.t.Helper()
	answer, err := http.Get("http://" + m.client + "/metrics")
	if err != nil {
		m.t.Fatal(err)
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err != nil {
		m.t.Fatal(err)
	}
	_, after, _ := strings.Cut(string(text), "\ndetcd_format_version ")
	version, _, _ := strings.Cut(after, "\n")
	return version
}

// awaitRaised waits until a new cluster has come to the newest format version. A member that is lost before that holds it up.
func awaitRaised(t *testing.T, c *cluster) {
	t.Helper()
	for _, m := range c.members {
		m.awaitRaised()
	}
}
