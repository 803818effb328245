package main

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/build"
	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
)

// terminalOutput returns what a person sees of a command.
func terminalOutput(endpoint string, args ...string) string {
	a, stdout, stderr := inProcess("detcdctl")
	a.terminal = true
	a.run(append(args, "--endpoints="+endpoint))
	return stdout.String() + stderr.String()
}

// awaitOutput repeats a command until it prints want.
func awaitOutput(t *testing.T, want, endpoint string, args ...string) string {
	t.Helper()
	var got string
	printed := func() bool {
		got = terminalOutput(endpoint, args...)
		return strings.Contains(got, want)
	}
	if !processtest.Poll(suite.Timeout(), 100*time.Millisecond, printed) {
		t.Fatalf("%q: want %q, got\n%s", args, want, got)
	}
	return got
}

func TestQuorumLoss_IsDiagnosedAndReportedOnce(t *testing.T) {
	suite.Long(t, suite.RealTime)
	servers, _ := startServers(t)
	left := servers[0].ClientAddr().String()
	awaitOutput(t, "use http://", "https://"+left, "get", "k", "--command-timeout=200ms")
	awaitOutput(t, "success", left, "downgrade", "enable", "3.6")
	awaitOutput(t, "held for a rollback (downgrade target 3.6.0)", left, "top")
	awaitOutput(t, "success", left, "downgrade", "cancel")
	for _, s := range servers[1:] {
		if err := s.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	got := awaitOutput(t, "quorum is lost", left, "get", "k", "--command-timeout=200ms")
	if strings.Contains(got, "TLS") {
		t.Errorf("quorum loss is blamed on TLS:\n%s", got)
	}
	got = awaitOutput(t, "Quorum lost: PRIVATE-1 and PRIVATE-2 are", left, "top")
	if !strings.HasPrefix(got, "Quorum lost") || strings.Count(strings.ToLower(got), "start") != 1 ||
		strings.Contains(got, "downgrade") {
		t.Errorf("want the verdict first, and its advice once:\n%s", got)
	}
	_, piped, stderr := undoing{t, left, nil}.try("top")
	if !strings.HasPrefix(piped, "MEMBER") || !strings.HasPrefix(stderr, "Quorum lost") {
		t.Errorf("piped: stdout %q, stderr %q", piped, stderr)
	}
}

func TestTop_NamesMembersWithoutQuorumForALogin(t *testing.T) {
	suite.Long(t, suite.RealTime)
	servers, _ := startServers(t)
	left := servers[0].ClientAddr().String()
	awaitOutput(t, " "+build.Version+" ", left, "top")
	u := undoing{t, left, nil}
	u.ctl("user", "add", "root:pw")
	u.ctl("user", "grant-role", "root", "root")
	u.ctl("auth", "enable")
	for _, s := range servers[1:] {
		if err := s.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	got := awaitOutput(t, "Quorum lost: PRIVATE-1 and PRIVATE-2 are unreachable from PRIVATE-0",
		left, "top", "--user=root:pw")
	if !strings.Contains(got, "Only /metrics") || !strings.Contains(got, " "+build.Version+" ") {
		t.Errorf("want the version from /metrics:\n%s", got)
	}
}

func TestTop_AHungUnlistedEndpointDelaysNoRefresh(t *testing.T) {
	suite.Long(t, suite.RealTime)
	servers, _ := startServers(t)
	hung, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer hung.Close()
	a, _, _ := inProcess("detcdctl")
	a.global.commandTimeout = time.Minute
	pr := &prober{app: a, config: &clientv3.Config{}, timeout: defaultProbeTimeout}
	pr.ctx, pr.cancel = context.WithCancel(t.Context())
	defer pr.close()
	pr.members = []*probedMember{
		{endpoint: servers[0].ClientAddr().String()}, {endpoint: hung.Addr().String()},
	}
	pr.unlisted = pr.without(pr.members[:1])
	pr.members = pr.members[:1]
	refreshesAtOnce := func() bool {
		start := time.Now()
		pr.top()
		return time.Since(start) < pr.timeout/2
	}
	if !processtest.Poll(suite.Timeout(), time.Millisecond, refreshesAtOnce) {
		t.Error("each refresh waits for the hung endpoint")
	}
}
