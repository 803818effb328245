package main

import (
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// A person is shown fields, and told when nothing is found. A script gets bytes, unless it asks.
func TestView_OnATerminalOrByAFlag(t *testing.T) {
	suite.Long(t, suite.RealTime)
	address := startRecordingServer(t)
	u := undoing{t, address, connectAs(t, address, "")}
	u.do(clientv3.OpPut("app/k", `{"n": 1}`), clientv3.OpPut("a/secrets/s", "hunter2"))
	u.do(clientv3.OpPut("app/k", `{"n": 2}`))
	expect := func(terminal bool, line, out, said string) {
		t.Helper()
		a, stdout, stderr := inProcess("detcdctl", "ETCDCTL_ENDPOINTS="+address, "ETCDCTL_COMMAND_TIMEOUT=1m")
		a.terminal = terminal
		code := a.run(strings.Fields(line))
		if code != exitSuccess || !strings.Contains(stdout.String(), out) ||
			!strings.Contains(stderr.String(), said) || !terminal && stderr.Len() > 0 {
			t.Errorf("%s (on a terminal: %v): exit %d\n%s%s\nwant %q, %q", line, terminal, code, stdout, stderr, out, said)
		}
	}
	for _, line := range []string{"blame app/k", "history app/k --values", "restore app/k --to-revision=2 --dry-run"} {
		expect(true, line, " n: 2\n", "")
		expect(true, line+" --decode=false", `{"n": 2}`, "")
		expect(false, line, `{"n": 2}`, "")
		expect(false, line+" --decode", " n: 2\n", "")
	}
	expect(false, "history app/k --full", " n: 2\n", "")
	expect(true, "blame a/secrets/s", "+ (hidden)\n", "")
	expect(true, "blame a/secrets/s --show-secrets", "+ hunter2\n", "")
	expect(false, "blame a/secrets/s", "+ (hidden)\n", "")
	expect(false, "blame a/secrets/s --show-secrets --decode=false", "+ hunter2\n", "")
	expect(true, "history app/k --deleted", "", "None of these keys is currently deleted")
	for _, command := range []string{"blame", "history"} {
		expect(false, command+" nokey", "", "")
		expect(true, command+" nokey", "", "Nothing found: no such key was ever written.")
		expect(true, command+" app/", "", "but other keys have this prefix")
	}
	u.ctl("compaction", "3")
	expect(true, "blame nokey", "", "deleted before the compaction at revision 3")
	expect(true, "history nokey", "", "deleted before the compaction at revision 3")
}
