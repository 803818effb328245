package main

import (
	"crypto/tls"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/build"
	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/tls/tlstest"
	"github.com/detcd/detcd/statemachine/format"
)

// Tools, scripts and tests of etcd's users wait for these lines, to the letter. ("finished
// scheduled compaction" has a test in package node.)
func TestLog_LinesThatToolsWaitFor(t *testing.T) {
	a := tlstest.NewAuthority(t, "a")
	own := a.Issue("member", nil)
	ports := processtest.Addresses(t, 2)
	s, log := startLine(t, nil, "--cert-file="+own.CertFile, "--key-file="+own.KeyFile, "--trusted-ca-file="+a.File, "--peer-cert-file="+own.CertFile, "--peer-key-file="+own.KeyFile,
		"--peer-trusted-ca-file="+a.File, "--listen-client-urls=https://"+ports[0], "--advertise-client-urls=https://"+ports[0], "--listen-peer-urls=https://"+ports[1],
		"--initial-advertise-peer-urls=https://"+ports[1], "--initial-cluster=default=https://"+ports[1],
		"--bootstrap-defrag-threshold-megabytes=100", "--snapshot-catchup-entries=7", "--max-snapshots=3", "--v2-deprecation=gone")
	serves(t, s, log)
	for _, port := range ports { // strangers
		if conn, err := tls.Dial("tcp", port, &tls.Config{InsecureSkipVerify: true}); err == nil {
			_, _ = conn.Read(make([]byte, 1)) // until it is refused
			conn.Close()
		}
	}
	missing := []string{
		`"msg":"Skipping defragmentation"`,
		`"snapshot-catchup-entries":7`,
		`--max-snapshots is deprecated in 3.6 and will be decommissioned in 3.8`,
		`--v2-deprecation is deprecated and scheduled for removal in v3.8. The default value is enforced, ignoring user input`,
		`ready to serve client requests`,
		`serving client traffic`,
		`"serving peer traffic","address":"` + ports[1],
		`rejected connection on client endpoint`,
		`rejected connection on peer endpoint`,
	}
	var text []byte
	for range 1000 {
		var err error
		if text, err = os.ReadFile(log); err != nil {
			t.Fatal(err)
		}
		for len(missing) > 0 && strings.Contains(string(text), missing[0]) {
			missing = missing[1:]
		}
		if len(missing) == 0 {
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
	t.Errorf("nobody said %q:\n%s", missing, text)
}

func TestLog_AFailedStartIsFatalAtAnyLevel(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, level := range []string{"info", "error", "fatal"} {
		log := tempFile(t, "")
		args := append(quiet("."), "--data-dir="+log, "--log-outputs="+log, "--log-level="+level)
		code := run("detcd", args, nil, io.Discard, io.Discard)
		text, _ := os.ReadFile(log)
		_, last, _ := strings.Cut(string(text), `"level":"fatal"`)
		if code != exitFailed || !strings.Contains(last, `"failed to start","error":`) {
			t.Errorf("--log-level=%s: exit code %d, log:\n%s", level, code, text)
		}
	}
}

func TestLog_HasTheSettingsWithoutSecrets(t *testing.T) {
	text := input{environ: []string{"ETCD_LISTEN_PEER_URLS=http://127.0.0.1:12380",
		"ETCD_MAX_TXN_OPS=128", "ETCD_DISCOVERY_PASSWORD=HIDDEN", "ETCD_DISCOVERY_USER=u:HIDDEN",
		"ETCD_ROOT_PASSWORD=HIDDEN", "ETCD_ADVERTISE_CLIENT_URLS=http://u:HIDDEN@127.0.0.1:1",
	}}.log(t)
	if !strings.Contains(text, "--listen-peer-urls=http://127.0.0.1:12380") ||
		strings.Contains(text, "max-txn-ops") || strings.Contains(text, "HIDDEN") {
		t.Error(text)
	}
}

// log returns what load logs. The input must be accepted.
func (in input) log(t *testing.T) string {
	t.Helper()
	path := tempFile(t, "")
	in.args = append(in.args, "--log-level=info", "--log-outputs="+path)
	if in.file != "" {
		in.file += "\nlog-level: info\nlog-outputs: ['" + path + "']"
	}
	_, err := in.load(t)
	if err != nil {
		t.Errorf("%+v: %v", in, err)
	}
	text, _ := os.ReadFile(path)
	return string(text)
}

func TestLog_HasTheDataFormatAndRealCallers(t *testing.T) {
	s, log := startLine(t, nil, append(quiet(t.TempDir()), "--log-level=info")...)
	serves(t, s, log)
	version := fmt.Sprintf(`"detcd-version":%q,"data-format":%d`, build.Version, format.Newest)
	var text string
	for deadline := time.Now().Add(suite.Timeout()); !strings.Contains(text, version); {
		if time.Now().After(deadline) {
			t.Fatalf("the log lacks %s:\n%s", version, text)
		}
		time.Sleep(10 * time.Millisecond)
		content, _ := os.ReadFile(log)
		text = string(content)
	}
	if strings.Contains(text, "core/logging.go") || strings.Contains(text, "raftlogger.go") ||
		!strings.Contains(text, "/raft.go:") {
		t.Errorf("wrappers are logged as callers:\n%s", text)
	}
}
