package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/detcd/detcd/cmd/detcdctl/show"
	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/server"
)

// private is in all that users of a cluster store, and are called.
const private = "PRIVATE"

// logText is what the members of a cluster have logged.
type logText struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *logText) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *logText) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// startMembers starts a cluster of three within the test, which logs each request. It returns where clients reach it.
func startMembers(t *testing.T) (endpoints []string, log *logText) {
	t.Helper()
	servers, log := startServers(t)
	for _, s := range servers {
		endpoints = append(endpoints, s.ClientAddr().String())
	}
	return endpoints, log
}

func startServers(t *testing.T) (started []*server.Server, log *logText) {
	t.Helper()
	log = &logText{}
	logger := zap.New(zapcore.NewCore(zapcore.NewJSONEncoder(zap.NewProductionEncoderConfig()), zapcore.AddSync(log), zap.InfoLevel))
	var peers []url.URL
	var cluster []string
	for i := range 3 {
		peers = append(peers, url.URL{Scheme: "http", Host: processtest.Addresses(t, 1)[0]})
		cluster = append(cluster, fmt.Sprintf("%s-%d=%s", private, i, peers[i].String()))
	}
	for i := range 3 {
		c := config.Default()
		c.Name, c.DataDir, c.Logger = fmt.Sprintf("%s-%d", private, i), filepath.Join(t.TempDir(), private), logger
		c.ListenClientURLs = []url.URL{{Scheme: "http", Host: "127.0.0.1:0"}}
		c.ListenPeerURLs, c.AdvertisePeerURLs = peers[i:i+1], peers[i:i+1]
		c.InitialCluster, c.InitialClusterToken, c.BcryptCost = strings.Join(cluster, ","), private, 4
		c.WarnUnaryDuration = time.Nanosecond
		s, err := server.Start(c)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { s.Close(context.Background()) })
		started = append(started, s)
	}
	for _, s := range started {
		select {
		case <-s.Ready():
		case <-time.After(suite.Timeout()):
			t.Fatal("a member does not get ready")
		}
	}
	return started, log
}

// livelyCluster is one with users, where keys are written, read and refused.
func livelyCluster(t *testing.T) (endpoints string, log *logText) {
	t.Helper()
	all, log := startMembers(t)
	endpoints = strings.Join(all, ",")
	run := func(want int, args ...string) {
		t.Helper()
		a, stdout, stderr := inProcess("detcdctl")
		if code := a.run(append([]string{"--endpoints=" + endpoints}, args...)); code != want {
			t.Fatalf("%q: exit %d, %s%s", args, code, stdout, stderr)
		}
	}
	root := "--user=root:" + private
	run(0, "user", "add", "root:"+private)
	run(0, "user", "grant-role", "root", "root")
	run(0, "user", "add", private+"-user:"+private)
	run(0, "role", "add", private+"-role")
	run(0, "role", "grant-permission", private+"-role", "readwrite", "--prefix", private+"/mine/")
	run(0, "user", "grant-role", private+"-user", private+"-role")
	run(0, "auth", "enable")
	for i := range 5 {
		run(0, root, "put", fmt.Sprintf("%s/jobs/%d", private, i), private)
	}
	run(0, root, "lock", private+"-lock", "true")
	run(exitError, "--user="+private+"-user:"+private, "get", private+"/jobs/1")
	run(exitBadConnection, "--user="+private+":"+private, "get", private)
	return endpoints, log
}

// Nothing that users of a cluster store, and none of their names and secrets, gets into a report.
func TestReport_HasNothingPrivate(t *testing.T) {
	suite.Long(t, suite.RealTime)
	endpoints, log := livelyCluster(t)
	for _, format := range []string{"simple", "json"} {
		path := filepath.Join(t.TempDir(), "report")
		a, stdout, stderr := inProcess("detcdctl")
		if code := a.run([]string{"report", path, "--endpoints=" + endpoints, "--user=root:" + private, "-w", format}); code != exitSuccess || !strings.Contains(stdout.String(), "saved at") {
			t.Fatalf("exit %d: %s%s", code, stdout, stderr)
		}
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(text)) {
			if at := strings.Index(strings.ToUpper(line), private); at >= 0 {
				t.Errorf("the report has %q", line[max(0, at-100):min(len(line), at+100)])
			}
		}
		for _, want := range []string{"was elected leader in term", "request stats", "/etcdserverpb.KV/Put", "etcd_server_has_leader 1", "ElectionTimeout", "etcd_mvcc_put_total", "memory_bytes"} {
			if strings.Count(string(text), want) < 1 {
				t.Errorf("the report lacks %q", want)
			}
		}
		var r show.Report
		if format == "json" && (json.Unmarshal(text, &r) != nil || len(r.Members) != 3 || r.Members[2].Metrics == "") {
			t.Errorf("the report as JSON: %+v", r)
		}
	}
	if !strings.Contains(log.String(), private) {
		t.Error("the members' logs have nothing private either, so that this test proves nothing of them")
	}
	a, stdout, _ := inProcess("detcdctl")
	if code := a.run([]string{"report", "--endpoints=" + endpoints, "--user=" + private + "-user:" + private}); code != exitSuccess ||
		strings.Count(stdout.String(), "PermissionDenied") != 3 || strings.Contains(stdout.String(), "request stats") {
		t.Errorf("a user who is not root gets %d: %s", code, stdout)
	}
	testTop(t, endpoints)
}

// testTop belongs to the test above: a cluster takes its time to start.
func testTop(t *testing.T, endpoints string) {
	t.Helper()
	down := refusing(t)
	top := func(user string) (all show.Top) {
		a, stdout, stderr := inProcess("detcdctl")
		code := a.run([]string{"top", "--endpoints=" + endpoints + "," + down, "--user=" + user + ":" + private, "-w", "json", "--command-timeout=2s"})
		if err := json.Unmarshal(stdout.Bytes(), &all); code != exitSuccess || err != nil || len(all.Members) != 4 {
			t.Fatalf("exit %d, error %v: %s%s", code, err, stdout, stderr)
		}
		return all
	}
	counted := func(m show.TopMember) bool { return m.Error != "" || m.Numbers["keys"] == 5 }
	all := top("root")
	for end := time.Now().Add(suite.Timeout()); slices.ContainsFunc(all.Members, func(m show.TopMember) bool { return !counted(m) }) && time.Now().Before(end); {
		all = top("root") // numbers may be a second old
	}
	leaders, unreached := 0, 0
	for _, m := range all.Members {
		switch {
		case m.Error != "":
			unreached++
		case m.Leader:
			leaders++
			fallthrough
		default:
			if !counted(m) || m.Numbers["memory_bytes"] == 0 || !strings.HasPrefix(m.Name, private) {
				t.Errorf("member %+v", m)
			}
		}
	}
	if leaders != 1 || unreached != 1 {
		t.Errorf("%d leaders, and %d endpoints that don't answer", leaders, unreached)
	}
	found := false
	for _, w := range all.Written {
		found = found || strings.HasPrefix(string(w.Name), private+"/jobs/")
	}
	if !found {
		t.Errorf("written most: %+v", all.Written)
	}
	if all := top(private + "-user"); len(all.Written) > 0 {
		t.Errorf("a user is told of keys that it may not read: %+v", all.Written)
	}
	a, stdout, _ := inProcess("detcdctl")
	if code := a.run([]string{"top", "--endpoints=" + down, "--command-timeout=200ms"}); code != exitError || !strings.Contains(stdout.String(), "does not answer") {
		t.Errorf("nobody answers: exit %d, %s", code, stdout)
	}
	if haveTerminals {
		a, _, _ := inProcess("detcdctl")
		shown := a.live(t, []string{"top", "--endpoints=" + endpoints, "--user=root:" + private}, []keyPress{{"WRITES/S", ">"}, {"WRITES/S▼", "\x1b[C"}, {"READS/S▼", "q"}})
		if !strings.Contains(shown, "leader") || !strings.HasSuffix(shown, leaveScreen) {
			t.Errorf("the screen ends with %q", shown[max(0, len(shown)-300):])
		}
	}
}

// keyPress is a key that is pressed once a text shows.
type keyPress struct{ shows, key string }

// A script that collects reports goes on in an outage.
func TestReport_IsSavedWhereNobodyAnswers(t *testing.T) {
	t.Parallel()
	a, out, said := inProcess("detcdctl", "ETCDCTL_ENDPOINTS="+refusing(t))
	code := a.run([]string{"report", filepath.Join(t.TempDir(), "report")})
	if code != exitSuccess || !strings.Contains(out.String(), "Report saved") ||
		!strings.Contains(said.String(), "No member responded") {
		t.Errorf("exit %d, %s%s", code, out, said)
	}
}
