package e2e

import (
	"io"
	"net/http"
	"net/http/cookiejar"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// A member that serves no page names a command that shows it. That needs none of the member's
// flags, not even its routes for JSON.
func TestAdvice_OfAMemberWithoutThePage(t *testing.T) {
	suite.Long(t, suite.RealTime)
	ownFiles(t)
	t.Parallel()
	m := startCluster(t, 1, "--enable-grpc-gateway=false").members[0]
	if _, err := newClient(t, m).Put(t.Context(), "k", "v"); err != nil {
		t.Fatal(err)
	}
	browser := &http.Client{Jar: must[*cookiejar.Jar](t)(cookiejar.New(nil))}
	expect := func(method, address, body string, code int, want string) (redirected string) {
		t.Helper()
		r, err := http.NewRequestWithContext(t.Context(), method, address, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Origin", "http://"+r.Host)
		answer, err := browser.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer answer.Body.Close()
		text, err := io.ReadAll(answer.Body)
		if err != nil || answer.StatusCode != code || !strings.Contains(string(text), want) {
			t.Fatalf("%s: %s, error %v, %s\nwant %d %s", address, answer.Status, err, text, code, want)
		}
		return answer.Request.URL.String()
	}
	expect("GET", "http://"+m.client+"/ui/", "", http.StatusNotFound, "`detcdctl ui`")
	page := serveUI(t, "--endpoints", m.client)
	page = expect("GET", page, "", http.StatusOK, "<!doctype html>")
	root, _, _ := strings.Cut(page, "/ui/")
	expect("POST", root+"/v3/kv/range", `{"key":"aw=="}`, http.StatusOK, `"dg=="`)
}

// For a revision that is compacted, restore names a command that still finds it.
func TestAdvice_OfARestoreThatComesTooLate(t *testing.T) {
	suite.Long(t, suite.RealTime)
	ownFiles(t)
	t.Parallel()
	c := startCluster(t, 1)
	m := c.members[0]
	for _, command := range []string{"put k lost", "del k", "put other v", "compaction --physical 4"} {
		toolSays(t, endpoints(c.members), command)
	}
	said, err := exec.Command(ourEtcdctl(t), "--endpoints="+m.client, "--command-timeout=1m",
		"restore", "k", "--to-revision=2").CombinedOutput()
	if err == nil || !strings.Contains(string(said), "`detcdutl restore --from DIR`") {
		t.Fatalf("restore ends with %v, and says: %s", err, said)
	}
	then := newCluster(t, 1)
	back := then.members[0]
	if err := os.RemoveAll(back.dir); err != nil {
		t.Fatal(err)
	}
	if said, err := exec.Command(ownUtl(t), "restore", "--from", m.dir, "--data-dir", back.dir,
		"--to-revision=2", "--initial-advertise-peer-urls", back.peerURL()).CombinedOutput(); err != nil {
		t.Fatalf("detcdutl restore ends with %v, and says: %s", err, said)
	}
	back.start()
	then.awaitServing()
	toolSays(t, endpoints(then.members), "get k", "lost")
}

// Who takes member/snap/db for a backup is told how to get one. A member that takes over what
// etcd's tool has made of that names the way back, which keeps later writes.
func TestAdvice_OfTheGuardAndOfATakeover(t *testing.T) {
	suite.Long(t, suite.RealTime)
	ownFiles(t)
	t.Parallel()
	from := startCluster(t, 1).members[0]
	hosted{member: from}.put("saved")
	said, err := output(ownUtl(t), "snapshot", "status", filepath.Join(from.dir, "member", "snap", "db"))
	if err == nil || !strings.Contains(said+err.Error(), "`detcdctl snapshot save`") {
		t.Fatalf("the status of the guard is %q, %v", said, err)
	}
	file := filepath.Join(t.TempDir(), "backup.db")
	runs(t, ourEtcdctl(t), "--endpoints="+from.client, "snapshot", "save", file)

	m := newCluster(t, 1).members[0]
	runs(t, stockUtl(t), "snapshot", "restore", file, "--data-dir", m.dir, "--name", m.name,
		"--initial-cluster", m.name+"="+m.peerURL(), "--initial-advertise-peer-urls", m.peerURL())
	m.start()
	m.awaitServing()
	hosted{member: m}.holds("saved")
	if !strings.Contains(m.logText(), "`detcdutl export`") {
		t.Fatalf("the member names no way back:\n%s", m.logTail())
	}
	hosted{member: m}.put("later")
	m.stop()
	back := filepath.Join(t.TempDir(), "etcd")
	runs(t, ownUtl(t), "export", "--data-dir", m.dir, "--to", back)
	runs(t, stockUtl(t), "snapshot", "status", filepath.Join(back, "member", "snap", "db"))
	m.runBuild(stockServer(t))
	m.flags = append(m.flags, "--data-dir", back)
	m.start()
	m.awaitServing()
	hosted{member: m}.holds("later")
}
