package e2e

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/detcd/detcd/cmd/detcdctl/show"
	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
)

// The cluster view tells what has happened: netio/ui/page/test/cluster.mjs has the steps.
func TestUI_ClusterView(t *testing.T) {
	suite.Long(t, suite.RealTime)
	ownFiles(t)
	browser := browserBinary(t)
	c := startCluster(t, 3, "--ui", "--quota-backend-bytes=2000000")
	c.prepare = func(m *member) { m.flags = append(m.flags, "--ui") }
	runClusterSteps(t, browser, c, "recorded", "live")
}

// The clock of m2 is an hour ahead for its peers, and the browser's is days behind.
func TestUI_ClusterViewWithSkewedClocks(t *testing.T) {
	suite.Long(t, suite.RealTime)
	ownFiles(t)
	browser := browserBinary(t)
	c := newCluster(t, 3, "--ui")
	c.members[2].advertised = "http://" + proxyWithSkew(t, c.members[2].peer)
	for _, m := range c.members {
		m.flags = append(m.flags, c.identity(m)...)
	}
	c.startAll()
	runClusterSteps(t, browser, c, "skewed")
}

// m1 runs the previous release.
func TestUI_ClusterViewDuringAnUpgrade(t *testing.T) {
	suite.Long(t, suite.RealTime)
	ownFiles(t)
	browser := browserBinary(t)
	c := newCluster(t, 3, "--ui")
	for _, m := range c.members {
		m.runBuild(processtest.PreviousRelease.Binary(t, "detcd"))
	}
	c.startAll()
	c.members[0].change(serverBinary)
	c.members[2].change(serverBinary)
	runClusterSteps(t, browser, c, "mixed")
}

// runClusterSteps runs groups of steps, and performs the actions that they print.
func runClusterSteps(t *testing.T, browser string, c *cluster, groups ...string) {
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout())
	defer cancel()
	node := exec.CommandContext(ctx, "node", "test/cluster.mjs", browser)
	node.Args = append(node.Args, groups...)
	node.Dir = pageDir
	node.Stderr = os.Stderr
	processtest.KillOnParentExit(node)
	in, err := node.StdinPipe()
	noError(t, err)
	out, err := node.StdoutPipe()
	noError(t, err)
	noError(t, node.Start())
	for lines := bufio.NewScanner(out); lines.Scan(); {
		request, isAction := strings.CutPrefix(lines.Text(), "do ")
		if !isAction {
			t.Log(lines.Text())
			continue
		}
		var words []string
		noError(t, json.Unmarshal([]byte(request), &words))
		noError(t, json.NewEncoder(in).Encode(c.perform(t, words[0], words[1], words[2:])))
	}
	noError(t, node.Wait())
}

// perform performs an action of cluster.mjs on the member with a name, and returns its result.
func (c *cluster) perform(t *testing.T, action, name string, args []string) any {
	m := c.members[slices.IndexFunc(c.members, func(m *member) bool { return m.name == name })]
	switch action {
	case "url":
		return "http://" + m.client + "/ui/"
	case "detcdctl ui":
		return serveUI(t, "--endpoints", m.client)
	case "detcdctl":
		args = append(args, "--endpoints="+m.client)
		return string(must[[]byte](t)(exec.Command(ourEtcdctl(t), args...).Output()))
	case "top cells":
		return topCells(t, args[0])
	case "lead":
		c.moveLeaderTo(t, m)
	case "kill":
		m.kill()
	case "start":
		m.flags = append(m.flags, args...)
		m.start()
		m.awaitServing()
	case "add learner":
		learner, _ := c.addMember(m, true)
		learner.start()
		learner.awaitServing()
		return learner.name
	case "remove":
		c.removeMember(c.members[0], m)
	case "fill": // until the quota is exceeded
		client := newClient(t, m)
		for i := range 50 {
			_, _ = client.Put(t.Context(), fmt.Sprint("large", i), strings.Repeat("x", 50_000))
		}
	default:
		t.Fatalf("unknown action %q", action)
	}
	return nil
}

func (c *cluster) moveLeaderTo(t *testing.T, m *member) {
	status, err := m.status()
	noError(t, err)
	eventually(t, m.name+" leads", func() error {
		if leader := c.leader(); leader != m {
			_, err := newClient(t, leader).MoveLeader(t.Context(), status.Header.MemberId)
			return fmt.Errorf("%s leads: %v", leader.name, err)
		}
		return nil
	})
}

// topCells returns, by header, the cells that top shows for the newest values of a member's series.
func topCells(t *testing.T, numbers string) map[string]string {
	top := show.Top{Members: []show.TopMember{{Name: "m"}}}
	noError(t, json.Unmarshal([]byte(numbers), &top.Members[0].Numbers))
	lines := top.Lines(0, 0)
	separator := regexp.MustCompile(`  +`)
	// The first two columns are closer together.
	headers := separator.Split(lines[0].Text, -1)
	row := separator.Split(lines[1].Text, -1)
	cells := map[string]string{}
	for i := 1; i < len(headers); i++ {
		cells[headers[len(headers)-i]] = row[len(row)-i]
	}
	return cells
}
