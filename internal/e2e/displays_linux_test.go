package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/cmd/detcdctl/show"
	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
)

// clusterState is a state of three members, and its verdict. m0 leads if any member can.
type clusterState struct {
	name string
	// produce starts the members, and brings the state about.
	produce func(*testing.T, *cluster)
	// state is the verdict's class, and text a pattern for its text.
	state, text string
	alerts      []string
	// behind is the least BEHIND of m2.
	behind uint64
}

var clusterStates = []clusterState{
	{name: "healthy", produce: startWithStrayDialer, state: "healthy"},
	{
		name: "member down", produce: startAndKill(2),
		state: "degraded", text: `Degraded: m2 is (down|unreachable)`,
		alerts: []string{"MemberDown"},
	},
	{
		name: "lagging", produce: startLagging, // a slow link gives either cause
		state: "degraded", text: `Degraded: m2 \((lagging|no_quorum)\) is unhealthy`,
		alerts: []string{"MemberUnhealthy"}, behind: 1,
	},
	{
		name: "full", produce: startFull,
		state: "degraded", text: `Degraded: m2 \(disk_full\) is unhealthy`,
		alerts: []string{"MemberUnhealthy", "DiskFull", "DiskLow"}, behind: missedPuts,
	},
	{
		name: "no quorum", produce: startAndKill(1, 2),
		state: "no_quorum", text: `Quorum lost: m1 and m2 are (down|unreachable)`,
		alerts: []string{"MajorityLost", "NoLeader", "MemberDown", "MemberUnhealthy"},
	},
	{
		name: "split", produce: startSplit,
		state: "split", text: `Split: members belong to different clusters`,
		alerts: []string{"DifferentHistories"},
	},
}

// top, report, the web UI and the alerts give one verdict for one state.
func TestDisplays_Agree(t *testing.T) {
	suite.Long(t, suite.RealTime)
	ownFiles(t)
	for _, s := range clusterStates {
		t.Run(s.name, func(t *testing.T) {
			c := newCluster(t, 3, "--ui")
			for _, m := range c.members[1:] {
				m.flags = append(m.flags, "--avoid-leadership")
			}
			s.produce(t, c)
			for _, command := range []string{"top", "top --cluster", "report"} {
				eventually(t, command, func() error { return s.checkTool(t, c, command) })
			}
			t.Run("web UI", func(t *testing.T) { s.checkUI(t, c) })
			t.Run("alerts", func(t *testing.T) {
				promtool := os.Getenv("DETCD_PROMTOOL")
				if promtool == "" {
					t.Skip("needs promtool: make displays-test")
				}
				eventually(t, "the alerts", func() error {
					return checkAlerts(t, promtool, c.members, s.alerts)
				})
			})
		})
	}
}

func (s clusterState) checkTool(t *testing.T, c *cluster, command string) error {
	args := append(strings.Fields(command), "--endpoints="+strings.Join(endpoints(c.members), ","))
	text, err := exec.Command(ourEtcdctl(t), args...).CombinedOutput()
	if err != nil || !regexp.MustCompile(s.text).Match(text) {
		return fmt.Errorf("want %q; error %v:\n%.3000s", s.text, err, text)
	}
	text, _ = exec.Command(ourEtcdctl(t), append(args, "-w=json")...).Output()
	var got struct {
		State   string
		Members json.RawMessage
	}
	err = json.Unmarshal(text, &got)
	if err != nil || got.State != s.state {
		return fmt.Errorf("got state %q, want %s; error %v:\n%.3000s", got.State, s.state, err, text)
	}
	if s.state == "split" && strings.Contains(string(text), "Start it") {
		return fmt.Errorf("harmful advice:\n%.3000s", text)
	}
	if command == "report" || s.behind == 0 {
		return nil
	}
	var rows []show.TopMember
	noError(t, json.Unmarshal(got.Members, &rows))
	if lag := rows[2].LagEntries; lag == nil || *lag < s.behind {
		return fmt.Errorf("want m2 at least %d entries behind:\n%s", s.behind, text)
	}
	return nil
}

// checkUI opens the web UI of each running member.
func (s clusterState) checkUI(t *testing.T, c *cluster) {
	var pages []map[string]string
	for _, m := range c.members {
		url := "http://" + m.client + "/ui/"
		page := map[string]string{"url": url, "state": s.state, "text": s.text}
		if m.process.IsRunning() {
			pages = append(pages, page)
		}
	}
	plan := must[[]byte](t)(json.Marshal(pages))
	node := exec.Command("node", "test/verdict.mjs", browserBinary(t), string(plan))
	node.Dir = pageDir
	processtest.KillOnParentExit(node)
	out, err := node.CombinedOutput()
	t.Logf("the pages show:\n%s", out)
	noError(t, err)
}

// --cluster keeps one member list, which must not hide the endpoints of another cluster.
func TestDisplays_EndpointsOfTwoClusters(t *testing.T) {
	suite.Long(t, suite.RealTime)
	ownFiles(t)
	t.Parallel()
	both := endpoints(slices.Concat(startCluster(t, 1).members, startCluster(t, 1).members))
	for _, command := range []string{"top", "top --cluster", "report --cluster"} {
		toolSays(t, both, command, "Split: members belong to different clusters")
	}
}

func startLedByFirst(t *testing.T, c *cluster) {
	c.startAll()
	eventually(t, "m0 leads", func() error {
		if leader := c.leader(); leader != c.members[0] {
			return fmt.Errorf("%s leads", leader.name)
		}
		return nil
	})
	putSome(t, c, "first", 1)
}

// startWithStrayDialer adds another cluster that dials m0 by mistake, which must raise no alarm.
func startWithStrayDialer(t *testing.T, c *cluster) {
	startLedByFirst(t, c)
	stray := endpoints(startCluster(t, 1).members)
	toolSays(t, stray, "member add typo --learner --peer-urls="+c.members[0].peerURL())
	awaitLine(t, c.members[0], "different clusters")
}

func startAndKill(indexes ...int) func(*testing.T, *cluster) {
	return func(t *testing.T, c *cluster) {
		startLedByFirst(t, c)
		for _, i := range indexes {
			c.members[i].kill()
		}
	}
}

// startLagging delays all messages to m2, while a client writes.
func startLagging(t *testing.T, c *cluster) {
	slow := c.members[2]
	proxy, address := processtest.ProxyTo(t, slow.peer)
	slow.advertised = "http://" + address
	for _, m := range c.members {
		m.flags = append(m.flags, c.identity(m)...)
	}
	startLedByFirst(t, c)
	proxy.Set(processtest.Fault{Delay: 2 * time.Second})
	client := newClient(t, c.members[0])
	go func() {
		for ; t.Context().Err() == nil; time.Sleep(100 * time.Millisecond) {
			_, _ = client.Put(t.Context(), "k", "") // without writes, the check of BEHIND fails
		}
	}()
}

const missedPuts = 100

func startFull(t *testing.T, c *cluster) {
	m := c.members[2]
	m.dir = filepath.Join(mountSmall(t, smallDisk), "data")
	m.flags = append(m.flags, "--data-dir", m.dir)
	t.Cleanup(m.kill) // before the unmount
	startLedByFirst(t, c)
	m.leaveFree(fullDisk)
	awaitLine(t, m, `"cause":"disk_full"`)
	client := newClient(t, c.members[0])
	for range missedPuts {
		put(t, client, "k", "")
	}
}

// startSplit recovers m0 from quorum loss. Then the lost members return with their old data.
func startSplit(t *testing.T, c *cluster) {
	startLedByFirst(t, c)
	c.kill()
	runs(t, processtest.ThisBuild.Binary(t, "detcdutl"), "recover", "--data-dir", c.members[0].dir,
		"--bump-revision=1000000000", "--mark-compacted",
		"--keep-members", initialCluster(c.members[1:]))
	c.startAll()
}
