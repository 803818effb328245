package main

import (
	"context"
	"regexp"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// stamps are the times in what blame prints.
var stamps = regexp.MustCompile(`\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(Z|[+-]\d\d:\d\d)`)

// Who wrote what, when and from where, as a server tells it.
func TestBlame(t *testing.T) {
	suite.Long(t, suite.RealTime)
	address := startRecordingServer(t)
	u := undoing{t, address, connectAs(t, address, "")}
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout())
	defer cancel()
	u.do(clientv3.OpPut("k", "one\ntwo\n"))
	for _, err := range []error{
		failing(u.client.UserAdd(ctx, "root", "root")), failing(u.client.UserGrantRole(ctx, "root", "root")),
		failing(u.client.UserAdd(ctx, "ann", "ann")), failing(u.client.RoleAdd(ctx, "writer")), failing(u.client.UserGrantRole(ctx, "ann", "writer")),
		failing(u.client.RoleGrantPermission(ctx, "writer", "k", "", clientv3.PermissionType(clientv3.PermReadWrite))), failing(u.client.AuthEnable(ctx)),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	ann := undoing{t, address, connectAs(t, address, "ann")}
	ann.do(clientv3.OpPut("k", "one\n2\n"))
	ann.do(clientv3.OpDelete("k"))
	const want = "4 DELETE TIME by ann from 127.0.0.1\n    - one\n    - 2\n3 PUT TIME by ann from 127.0.0.1\n      one\n    - two\n    + 2\n2 PUT TIME from 127.0.0.1\n    + one\n    + two\n"
	if got := stamps.ReplaceAllString(u.ctl("blame", "k", "--user=root:root"), "TIME"); got != want {
		t.Errorf("root is shown\n%s\nwant\n%s", got, want)
	}
	cut, _, _ := strings.Cut(strings.ReplaceAll(want, " from 127.0.0.1", ""), "2 PUT")
	if got := stamps.ReplaceAllString(u.ctl("blame", "k", "--user=ann:ann", "--limit=2"), "TIME"); got != cut {
		t.Errorf("ann is shown\n%s\nwant\n%s", got, cut)
	}
	if got := u.ctl("blame", "k", "--user=root:root", "-w", "json"); !strings.Contains(got, `{"mod_revision":4,"deleted":true,"author":{"user":"ann","address":"127.0.0.1","unix_ms":`) {
		t.Errorf("as JSON: %s", got)
	}
	u.ctl("compaction", "--physical", "3", "--user=root:root")
	if got, want := stamps.ReplaceAllString(u.ctl("blame", "k", "--user=ann:ann"), "TIME"), "4 DELETE TIME by ann\n    - one\n    - 2\n3 PUT TIME by ann\n      one\n      2\n"; got != want {
		t.Errorf("after a compaction it prints\n%s\nwant\n%s", got, want)
	}
	if code, _, said := u.try("blame", "other", "--user=ann:ann"); code != exitError || !strings.Contains(said, "permission denied") {
		t.Errorf("who may not read a key: exit %d, %s", code, said)
	}
}

func failing[T any](_ T, err error) error { return err }

func TestAuthorsOfAPrefix(t *testing.T) {
	suite.Long(t, suite.RealTime)
	address := startRecordingServer(t)
	u := undoing{t, address, connectAs(t, address, "")}
	u.do(clientv3.OpPut("p/a", "1"))
	u.do(clientv3.OpPut("p/b", "2"))
	u.do(clientv3.OpPut("p/a", "3"), clientv3.OpPut("other", "4"))
	u.do(clientv3.OpDelete("p/b"))
	const by = "  TIME from 127.0.0.1\n"
	const newest = "5 DELETE p/b" + by + "    - 2\n4 PUT p/a" + by + "    - 1\n    + 3\n"
	for _, c := range [][2]string{
		{u.ctl("blame", "p/", "--prefix", "--limit=2"), newest},
		{u.ctl("blame", "p/", "--prefix"),
			newest + "3 PUT p/b" + by + "    + 2\n2 PUT p/a" + by + "    + 1\n"},
		{u.ctl("history", "p/b"), "3 PUT p/b\n5 DELETE p/b\n"},
		{terminalOutput(address, "history", "p/b"), "3 PUT p/b" + by + "5 DELETE p/b" + by},
	} {
		if got := stamps.ReplaceAllString(c[0], "TIME"); got != c[1] {
			t.Errorf("got\n%s\nwant\n%s", got, c[1])
		}
	}
	const more = 2*authorLookups + 1
	for i := range more {
		u.do(clientv3.OpPut("p/"+strings.Repeat("x", i), ""))
	}
	got := u.ctl("blame", "", "--prefix", "-w", "json")
	if strings.Count(got, "unix_ms") != 5+more ||
		!strings.Contains(got, `{"key":"cC9i","mod_revision":5,"deleted":true,"author":`) {
		t.Errorf("as JSON: %s", got)
	}
}
