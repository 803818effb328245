package e2e

import (
	"fmt"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// toolSays runs detcdctl until it succeeds, and has said all these texts. It returns what it said.
// A busy machine may make any member seem to hang.
func toolSays(t *testing.T, endpoints []string, command string, texts ...string) (said string) {
	t.Helper()
	args := append(strings.Fields(command), "--endpoints="+strings.Join(endpoints, ","))
	eventually(t, command, func() error {
		out, err := exec.Command(ourEtcdctl(t), args...).CombinedOutput()
		said = string(out)
		for _, text := range texts {
			if err != nil || !strings.Contains(said, text) {
				return fmt.Errorf("want %q; it ends with %v, and says:\n%.3000s", text, err, said)
			}
		}
		return nil
	})
	return said
}

// One member of three is killed, and one hangs. top and report say so, and show the third.
func TestOutage_TopAndReport(t *testing.T) {
	suite.Long(t, suite.RealTime)
	ownFiles(t)
	t.Parallel()
	c := startCluster(t, 3)
	left, killed, hanging := c.members[0], c.members[1], c.members[2]
	all := endpoints([]*member{hanging, killed, left})
	toolSays(t, all[2:], "put private "+strings.Repeat("v", 4704), "OK")
	toolSays(t, all, "top --cluster", "\n"+killed.name+" ", "\n"+hanging.name+" ")
	killed.kill()
	hanging.signal(syscall.SIGSTOP)
	wrong := []string{
		killed.name + " at http://" + killed.client + " does not answer: connection refused",
		hanging.name + " at http://" + hanging.client + " does not answer: timed out after 1.5s",
		"No response from 2 of 3 voting members",
	}
	toolSays(t, all, "top --cluster", append(wrong, "\n"+left.name+" ")...)
	said := toolSays(t, all, "report --cluster",
		append(wrong, "No leader: writes", "## Recent event loop turns", " 4711 ", "# Member 3 of 3")...)
	report, _, _ := strings.Cut(said, " at http://") // the rest is standard error
	if strings.Contains(report, "private") || strings.Contains(report, "127.0.0.") {
		t.Errorf("the report has a key or an address:\n%s", report)
	}
	// Without --cluster, too, a member that is gone has its name.
	toolSays(t, all[1:], "top", killed.name+" at ")
}

// A login needs a majority. Without one there is what needs no user, and a token from before works.
func TestOutage_WithAuthentication(t *testing.T) {
	suite.Long(t, suite.RealTime)
	ownFiles(t)
	t.Parallel()
	c := startCluster(t, 3, "--bcrypt-cost=4")
	left := endpoints(c.members[:1])
	for _, command := range []string{"user add root:pw", "user grant-role root root", "auth enable"} {
		toolSays(t, left, command)
	}
	for _, command := range []string{"top", "report"} {
		out, err := exec.Command(ourEtcdctl(t), command, "--cluster", "--endpoints="+left[0],
			"--command-timeout=1m").CombinedOutput()
		// A report is made whoever answers, so that a script that collects reports goes on.
		if (err == nil) != (command == "report") || !strings.Contains(string(out), "pass --user") {
			t.Errorf("%s without a user ends with %v, and says:\n%s", command, err, out)
		}
	}
	login, err := newClient(t, c.members[0]).Authenticate(t.Context(), "root", "pw")
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range c.members[1:] {
		m.kill()
	}
	const why = "login needs quorum, and there is no leader"
	toolSays(t, left, "top --cluster --user=root:pw", why, "follower", "Quorum lost: ")
	toolSays(t, left, "report --cluster --user=root:pw", why, "etcd_server_has_leader 0")
	toolSays(t, left, "report --cluster --auth-jwt-token="+login.Token,
		"# Member 3 of 3", "No leader: writes", "## Recent event loop turns")
}

// A restart is what operators try first. The member can be inspected, but does not pass for ready.
func TestOutage_RestartedMember(t *testing.T) {
	suite.Long(t, suite.RealTime)
	ownFiles(t)
	t.Parallel()
	c := startCluster(t, 3)
	left := endpoints(c.members[:1])
	toolSays(t, left, "put key value", "OK")
	c.kill()
	c.members[0].start()
	toolSays(t, left, "top --cluster", "\n"+c.members[0].name+" ", "serves only diagnostics",
		"Quorum lost: "+c.members[1].name+" and "+c.members[2].name+" are down")
	toolSays(t, left, "report", "etcd_server_has_leader 0", "## Recent event loop turns")
	eventually(t, "endpoint status", func() error {
		var stderr strings.Builder
		status := exec.Command(ourEtcdctl(t), "endpoint", "status", "--command-timeout=500ms",
			"--endpoints="+left[0])
		status.Stderr = &stderr
		out, err := status.Output()
		if err == nil || len(out) > 0 || !strings.Contains(stderr.String(), "etcdserver: no leader") {
			return fmt.Errorf("%v, stdout %q, stderr %q", err, out, &stderr)
		}
		return nil
	})
	c.members[1].start()
	toolSays(t, left, "get key", "value")
}
