package e2e

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// awaitTop waits until `detcdctl top` at this member prints all texts.
func (m *member) awaitTop(texts ...string) {
	m.t.Helper()
	ctl := ourEtcdctl(m.t)
	eventually(m.t, "top at "+m.name, func() error {
		out, err := exec.Command(ctl, "--endpoints="+m.client, "top").CombinedOutput()
		for _, text := range texts {
			if !strings.Contains(string(out), text) {
				return fmt.Errorf("%q is missing; error %v:\n%s", text, err, out)
			}
		}
		return nil
	})
}

// awaitMetricLine waits for a line of /metrics that matches a pattern, and returns it.
func (m *member) awaitMetricLine(pattern string) (line string) {
	m.t.Helper()
	eventually(m.t, "a metric of "+m.name, func() error {
		client := &http.Client{Timeout: 10 * time.Second}
		response, err := client.Get("http://" + m.client + "/metrics")
		if err != nil {
			return err
		}
		defer response.Body.Close()
		text, err := io.ReadAll(response.Body)
		line = regexp.MustCompile(`(?m)^` + pattern + `$`).FindString(string(text))
		if line == "" {
			return fmt.Errorf("no line matches %s; error %v", pattern, err)
		}
		return nil
	})
	return line
}

// All members go down, and two lose their disks. They wait for the third, which then refuses them.
func TestWipedMajority_BootstrapsNoEmptyCluster(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	c := startCluster(t, 3)
	acked := putSome(t, c, "old", 50)
	equalMembers(t, c, acked)
	c.kill()
	survivor, wiped := c.members[0], c.members[1:]
	for _, m := range wiped {
		noError(t, os.RemoveAll(m.dir))
		m.start()
	}
	for _, m := range wiped {
		awaitLine(t, m, "waiting for m0 (") // after five election timeouts
	}
	survivor.start()
	for _, m := range wiped {
		m.awaitExit(suite.Timeout())
		awaitLine(t, m, "has already been bootstrapped")
	}
	survivor.kill()
	survivor.flags = append(survivor.flags, "--force-new-cluster")
	c.members = c.members[:1]
	c.startAll()
	equalMembers(t, c, acked)
}

// All members start with empty disks, and bootstrap an empty cluster with the same ids. Then one
// gets its disk back. It must keep its data, and the cluster is recovered from it.
func TestSecondBootstrap_LeavesTheSurvivorItsData(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	for _, repair := range []bool{false, true} {
		t.Run(fmt.Sprint("repair=", repair), func(t *testing.T) {
			t.Parallel()
			c := startCluster(t, 3, fmt.Sprint("--repair-from-peers=", repair))
			acked := putSome(t, c, "old", 300)
			equalMembers(t, c, acked)
			survivor := c.members[0]
			empty := &cluster{t: t, members: c.members[1:]}
			const history = `detcd_history_info\{history="\w+"\} 1`
			original := survivor.awaitMetricLine(history)
			survivor.awaitMetricLine("detcd_foreign_peers 0")
			survivor.kill()
			for _, m := range empty.members {
				m.kill()
				noError(t, os.RemoveAll(m.dir))
			}
			noError(t, os.Rename(survivor.dir, survivor.dir+".away"))
			c.startAll()
			survivor.kill()
			noError(t, os.RemoveAll(survivor.dir))
			noError(t, os.Rename(survivor.dir+".away", survivor.dir))
			empty.awaitServing()
			stray := putThrough(t, newClient(t, empty.members...), "new", 20)

			for range 2 { // a restart does not get past the check
				survivor.start()
				for _, m := range c.members {
					m.awaitTop("Split: ", "has a different history",
						"#members-have-different-histories")
					m.awaitMetricLine("detcd_foreign_peers [12]")
					if (m.awaitMetricLine(history) == original) != (m == survivor) {
						t.Errorf("only the survivor may have %s; %s differs", original, m.name)
					}
				}
				survivor.kill()
			}
			equalMembers(t, empty, stray)
			for _, m := range c.members {
				m.kill()
				if log := m.logText(); strings.Contains(log, "is corrupt") ||
					strings.Contains(log, "is repaired") {
					t.Errorf("%s was judged by another history:\n%s", m.name, log)
				}
			}
			utl := ownUtl(t)
			if out := runs(t, utl, "verify", "--data-dir", survivor.dir); !strings.Contains(out,
				"revision 301, 300 keys") {
				t.Fatalf("the survivor's data has changed:\n%s", out)
			}

			out := runs(t, utl, "recover", "--data-dir", survivor.dir, "--keep-members", "m1,m2")
			survivor.start()
			survivor.awaitServing()
			for _, m := range empty.members {
				noError(t, os.Rename(m.dir, m.dir+".other"))
				m.flags = append(m.flags, "--initial-cluster-state=existing")
				m.start()
			}
			for _, id := range regexp.MustCompile(`promote (\w+)`).FindAllStringSubmatch(out, -1) {
				eventually(t, "promote a member", func() error {
					_, err := output(etcdctlBinary, "--endpoints="+survivor.client,
						"member", "promote", id[1])
					return err
				})
			}
			c.awaitServing()
			equalMembers(t, c, acked)
		})
	}
}

// A voter is added, and an old member dies before the new one starts. Two of the three old members
// still have a quorum, as the new one does not count until it has caught up.
func TestPendingVoter_CostsNoQuorum(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	c := startCluster(t, 3)
	acked := putSome(t, c, "before", 20)
	dead := c.leader()
	left := c.others(dead)
	added, _ := c.addMember(left[0], false)
	dead.kill()
	maps.Copy(acked, putThrough(t, newClient(t, left...), "pending", 20))
	left[0].awaitTop("Degraded: ", "is a pending voter")

	added.start()
	added.awaitServing()
	maps.Copy(acked, putThrough(t, newClient(t, added), "joined", 20))
	c.removeMember(left[0], dead)

	// The new voter counts now: the quorum rests on it.
	left[0].kill()
	maps.Copy(acked, putThrough(t, newClient(t, left[1], added), "after", 20))
	left[0].start()
	c.awaitServing()
	equalMembers(t, c, acked)
}
