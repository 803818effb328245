package e2e

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// A member of a running cluster whose data directory is gone must not start as if it were new: it has promised things that it can't remember.
func TestWipedMember_IsRefusedAndComesBackWithItsData(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	c := startCluster(t, 3)
	acked := putSome(t, c, "before", 20)
	leader := c.leader()
	wiped, other := c.others(leader)[0], c.others(leader)[1]
	wiped.kill()
	kept := wiped.dir + ".kept"
	if err := os.Rename(wiped.dir, kept); err != nil {
		t.Fatal(err)
	}
	for range 2 { // what the first start has left behind changes nothing
		wiped.start()
		state := wiped.awaitExit(suite.Timeout())
		if state.ExitCode() != 1 {
			t.Errorf("it ended with %v, want exit code 1", state)
		}
	}
	text := wiped.logText()
	if !strings.Contains(text, "has already been bootstrapped") || !strings.Contains(text, "Put its data directory back") {
		t.Errorf("it does not say what is wrong and what to do:\n%s", text)
	}
	if strings.Contains(text, "goroutine ") {
		t.Errorf("a stack is in the log:\n%s", text)
	}
	// The others go on.
	maps.Copy(acked, putThrough(t, newClient(t, leader, other), "meanwhile", 20))
	if err := os.RemoveAll(wiped.dir); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(kept, wiped.dir); err != nil {
		t.Fatal(err)
	}
	wiped.start()
	wiped.awaitServing()
	// A majority rests on it.
	leader.kill()
	c.leader()
	maps.Copy(acked, putThrough(t, newClient(t, wiped, other), "after", 20))
	leader.start()
	c.awaitServing()
	equalMembers(t, c, acked)
}

// A data directory that was put back from an old copy lacks what the member had acknowledged since. Its leader knows.
func TestOldCopy_EndsTheMemberWithWords(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	c := startCluster(t, 3)
	acked := putSome(t, c, "before", 20)
	leader := c.leader()
	old := c.others(leader)[0]
	old.kill()
	copied, kept := old.dir+".copy", old.dir+".kept"
	if err := os.CopyFS(copied, os.DirFS(old.dir)); err != nil {
		t.Fatal(err)
	}
	old.start()
	old.awaitServing()
	maps.Copy(acked, putSome(t, c, "since", 20))
	equalMembers(t, c, acked)
	swap := func(in, out string) {
		t.Helper()
		old.kill()
		if err := os.Rename(old.dir, out); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(in, old.dir); err != nil {
			t.Fatal(err)
		}
	}
	term := func() uint64 {
		s, err := leader.status()
		if err != nil {
			return 0
		}
		return s.RaftTerm
	}
	before := term()
	swap(copied, kept)
	old.start()
	for ended := false; !ended; {
		select {
		case <-old.process.Process().Exited:
			ended = true
		case <-time.After(10 * time.Millisecond):
			if term() != before {
				t.Skip("the machine is so busy that there was an election: a new leader does not know what the member had acknowledged")
			}
		}
	}
	if state := old.awaitExit(suite.Timeout()); state.ExitCode() != 1 {
		t.Errorf("it ended with %v, want exit code 1", state)
	}
	if text := old.logText(); !strings.Contains(text, "acknowledged data is missing") || !strings.Contains(text, "put the right data directory back") ||
		strings.Contains(text, "goroutine ") {
		t.Errorf("it does not say what is wrong and what to do, or shows a stack:\n%s", text)
	}
	swap(kept, copied)
	old.start()
	c.awaitServing()
	equalMembers(t, c, acked)
}

// The third machine of a new cluster starts late. etcd serves meanwhile. detcd waits, and names it.
func TestLateMember_JoinsAndIsWorthAsMuchAsTheOthers(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	clusterBesideEtcd(t, 3, startOneLate)
}

func startOneLate(t *testing.T, c *cluster, isEtcd bool) {
	early, late := c.members[:2], c.members[2]
	probes := "http://" + freeAddress(t)
	early[0].flags = append(early[0].flags, "--listen-metrics-urls", probes)
	for _, m := range early {
		m.start()
	}
	if isEtcd {
		early[0].awaitServing()
	} else {
		const awaited, wayOut = "waiting for m2", "#if-an-initial-member-is-missing"
		awaitLine(t, early[1], awaited+" ("+late.peerURL(), wayOut)
		early[0].awaitTop(awaited, wayOut)
		for _, path := range []string{"/readyz", "/health"} {
			response := must[*http.Response](t)(http.Get(probes + path))
			body := string(must[[]byte](t)(io.ReadAll(response.Body)))
			noError(t, response.Body.Close())
			if response.StatusCode == http.StatusOK || !strings.Contains(body, awaited) ||
				!strings.Contains(body, wayOut) {
				t.Errorf("%s responds %s: %s", path, response.Status, body)
			}
		}
	}
	late.start()
	c.awaitServing()
	acked := putThrough(t, newClient(t, early...), "early", 50)
	c.members[0].kill()
	maps.Copy(acked, putThrough(t, newClient(t, c.members[1:]...), "later", 20))
	late.kill()
	late.start()
	c.members[0].start()
	c.awaitServing()
	equalMembers(t, c, acked)
}

// The third machine never comes. The operator follows "If an initial member is missing".
func TestMissingInitialMember_IsLeftOutAndAddedLater(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	c := newCluster(t, 3)
	c.members = c.members[:2]
	for _, m := range c.members {
		m.start()
	}
	for _, m := range c.members {
		awaitLine(t, m, "#if-an-initial-member-is-missing")
	}
	c.kill()
	for _, m := range c.members {
		noError(t, os.RemoveAll(m.dir))
		m.flags = append(m.flags, "--initial-cluster", initialCluster(c.members))
	}
	c.startAll()
	acked := putSome(t, c, "k", 5)
	added, _ := c.addMember(c.members[0], false)
	added.start()
	c.awaitServing()
	equalMembers(t, c, acked)
}

// A member that waits for the others says so, and is stopped like any other.
func TestLoneInitialMember_WaitsAndSaysWhatFor(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	ownFiles(t)
	c := newCluster(t, 3)
	lone := c.members[0]
	lone.start()
	eventually(t, "it says what it waits for", func() error {
		if !strings.Contains(lone.logText(), "an empty cluster needs all its initial members") {
			return fmt.Errorf("not in its log:\n%s", lone.logTail())
		}
		return nil
	})
	lone.signal(os.Interrupt)
	if state := lone.awaitExit(suite.Timeout()); state.ExitCode() != 0 {
		t.Errorf("asked to stop, it ended with %v", state)
	}
	if _, err := os.Stat(filepath.Join(lone.dir, "member")); err != nil {
		t.Error(err)
	}
	for _, m := range c.members {
		m.start()
	}
	c.awaitServing()
}

// putThrough puts n keys through a client and returns them.
func putThrough(t *testing.T, client *clientv3.Client, prefix string, n int) map[string]string {
	t.Helper()
	acked := map[string]string{}
	for i := range n {
		k, v := fmt.Sprintf("%s/%04d", prefix, i), fmt.Sprintf("value of %d", i)
		eventually(t, "a put is acknowledged", func() error {
			ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
			defer cancel()
			_, err := client.Put(ctx, k, v)
			return err
		})
		acked[k] = v
	}
	return acked
}
