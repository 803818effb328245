package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/cmd/detcdctl/request"
	"github.com/detcd/detcd/internal/testutil/suite"
)

// The tests in this file hold for any server with the etcd API: DETCD_CTL_SERVER=/path/to/etcd runs them against that one.

// undoing is a test with a server, which it changes and restores with the command line.
type undoing struct {
	*testing.T
	address string
	client  *clientv3.Client
}

// TestUndo runs them, each with a server of its own.
func TestUndo(t *testing.T) {
	suite.Long(t, suite.RealTime)
	binary := serverBinary(t)
	for name, test := range map[string]func(undoing){
		"history":          testHistory,
		"deleted prefix":   testRestoreDeletedPrefix,
		"others meanwhile": testRestoreOthersMeanwhile,
		"leases":           testRestoreLeases,
		"large values":     testRestoreLargeValues,
		"pattern":          testRestorePattern,
		"nothing changes":  testRestoreSaysWhyNothingChanges,
		"compacted":        testRestoreCompacted,
		"kube revisions":   testRestoreKubeRevisions,
		"kube controllers": testRestoreKubeControllers,
		"kube takeover":    testRestoreKubeTakeover,
		"kube namespace":   testRestoreKubeNamespace,
		"kube rights":      testRestoreKubeRights,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			address := startServer(t, binary, "")
			test(undoing{t, address, connectAs(t, address, "")})
		})
	}
}

// ctl runs a command, which must succeed, and returns what it prints.
func (u undoing) ctl(args ...string) string {
	u.Helper()
	code, out, said := u.try(args...)
	if code != exitSuccess {
		u.Fatalf("%q: exit %d, %s", args, code, said)
	}
	return out
}

func (u undoing) try(args ...string) (code int, stdout, stderr string) {
	a, out, said := inProcess("detcdctl", "ETCDCTL_ENDPOINTS="+u.address, "ETCDCTL_COMMAND_TIMEOUT=1m")
	code = a.run(args)
	return code, out.String(), said.String()
}

func (u undoing) do(ops ...clientv3.Op) (revision int64) {
	u.Helper()
	ctx, cancel := context.WithTimeout(u.Context(), suite.Timeout())
	defer cancel()
	r, err := u.client.Txn(ctx).Then(ops...).Commit()
	if err != nil {
		u.Fatal(err)
	}
	return r.Header.Revision
}

// state is what the keys that begin with prefix are now: values and leases.
func (u undoing) state(prefix string) map[string]string {
	u.Helper()
	ctx, cancel := context.WithTimeout(u.Context(), suite.Timeout())
	defer cancel()
	r, err := u.client.Get(ctx, prefix, clientv3.WithPrefix())
	if err != nil {
		u.Fatal(err)
	}
	state := map[string]string{}
	for _, kv := range r.Kvs {
		state[string(kv.Key)] = fmt.Sprintf("%s %x", kv.Value, kv.Lease)
	}
	return state
}

func (u undoing) expect(prefix string, want map[string]string, when string) {
	u.Helper()
	if got := u.state(prefix); !maps.Equal(got, want) {
		u.Errorf("%s: %d keys, want %d: %.500s", when, len(got), len(want), fmt.Sprint(got))
	}
}

func testHistory(u undoing) {
	if out := u.ctl("history", "", "--prefix"); out != "" {
		u.Errorf("nothing has happened, and it prints %q", out)
	}
	u.do(clientv3.OpPut("a", "1"), clientv3.OpPut("gone", "g")) // revision 2
	u.do(clientv3.OpPut("b", "2"))
	u.do(clientv3.OpPut("a", "3"))
	u.do(clientv3.OpDelete("gone"))
	u.do(clientv3.OpDelete("a"))
	u.do(clientv3.OpPut("a", "4"))
	for _, c := range []struct{ args, want string }{
		{"--prefix", "2 PUT a\n2 PUT gone\n3 PUT b\n4 PUT a\n5 DELETE gone\n6 DELETE a\n7 PUT a\n"},
		{"--prefix --deleted", "2 PUT gone\n5 DELETE gone\n"},
		{"a", "2 PUT a\n4 PUT a\n6 DELETE a\n7 PUT a\n"},
		{"a --values", "2 PUT a\n1\n4 PUT a\n3\n6 DELETE a\n\n7 PUT a\n4\n"},
		{"a c", "2 PUT a\n3 PUT b\n4 PUT a\n6 DELETE a\n7 PUT a\n"},
	} {
		args := strings.Fields("history " + c.args)
		if args[1] == "--prefix" {
			args = append(args, "")
		}
		if out := u.ctl(args...); out != c.want {
			u.Errorf("%q prints %q, want %q", args, out, c.want)
		}
	}
	// A compaction leaves what there was at its revision, and all that came later.
	u.ctl("compaction", "--physical", "4")
	if out, want := u.ctl("history", "", "--prefix", "--values"), "2 PUT gone\ng\n3 PUT b\n2\n4 PUT a\n3\n5 DELETE gone\n\n6 DELETE a\n\n7 PUT a\n4\n"; out != want {
		u.Errorf("after a compaction it prints %q, want %q", out, want)
	}
	u.ctl("compaction", "--physical", "7")
	if out, want := u.ctl("history", "", "--prefix"), "3 PUT b\n7 PUT a\n"; out != want {
		u.Errorf("when all is compacted it prints %q, want %q", out, want)
	}
	if out := u.ctl("history", "a", "--values", "-w", "json"); !strings.Contains(out, `"compact_revision":7,"events":[{"kv":{"key":"YQ==","create_revision":7,"mod_revision":7,"version":1,"value":"NA=="}}]`) {
		u.Errorf("as JSON: %s", out)
	}
}

// One command brings back ten thousand keys. After an interruption the same command goes on.
func testRestoreDeletedPrefix(u undoing) {
	const keys = 10_000
	var ops []clientv3.Op
	for i := range keys {
		if ops = append(ops, clientv3.OpPut(fmt.Sprintf("app/%05d", i), strings.Repeat(fmt.Sprint(i), 10))); len(ops) == 100 {
			u.do(ops...)
			ops = nil
		}
	}
	before := u.do(clientv3.OpPut("apple", "not app/"))
	want := u.state("app")
	u.do(clientv3.OpDelete("app/", clientv3.WithPrefix()))
	u.do(clientv3.OpPut("app/later", "1"), clientv3.OpPut("app/00007", "changed"))
	revision := fmt.Sprintf("--to-revision=%d", before)

	gone := u.state("app")
	if out := u.ctl("restore", "app/", "--prefix", revision, "--dry-run", "--keys-only"); !strings.HasPrefix(out, "+ app/00000\n+ app/00001\n") || !strings.Contains(out, "\n~ app/00007\n+ app/00008\n") ||
		!strings.HasSuffix(out, "- app/later\nFrom revision "+fmt.Sprintf("%d back to %d. Keys that come back: 9999, change: 1, go: 1.\n", before+2, before)) {
		u.Errorf("%.200s ... %s", out, out[max(0, len(out)-200):])
	}
	u.expect("app", gone, "after a dry run")

	r := u.restoring(before, "app/")
	for part := range r.batches() {
		if _, err := r.applyBatch(part); err != nil {
			u.Fatal(err)
		}
		break // the command is interrupted
	}
	if now := len(u.state("app/")); now != 128+1 {
		u.Errorf("there are %d keys after the first transaction, want those, and one", now)
	}
	u.ctl("restore", "app/", "--prefix", revision)
	u.expect("app", want, "restored")
	if out := u.ctl("restore", "app/", "--prefix", revision); strings.Contains(out, "Done") {
		u.Errorf("there was nothing left to do, and it says %s", out)
	}
}

// restoring is the command restore after it has looked what is to change.
func (u undoing) restoring(revision int64, prefix string) *restorer {
	u.Helper()
	keys, err := newKeyScan([]string{prefix}, &request.RangeFlags{Prefix: true})
	if err != nil {
		u.Fatal(err)
	}
	keys.client, keys.timeout = u.client, time.Minute
	r := &restorer{restoreFlags: restoreFlags{revision: revision, maxTxnOps: 128}, keys: keys}
	if err := r.compare(); err != nil {
		u.Fatal(err)
	}
	return r
}

func testRestoreOthersMeanwhile(u undoing) {
	before := u.do(clientv3.OpPut("k/changed", "1"), clientv3.OpPut("k/deleted", "1"), clientv3.OpPut("k/gone", "1"))
	u.do(clientv3.OpPut("k/changed", "2"), clientv3.OpPut("k/deleted", "2"), clientv3.OpDelete("k/gone"), clientv3.OpPut("k/new", "2"))
	for key, op := range map[string]clientv3.Op{
		"k/changed": clientv3.OpPut("k/changed", "theirs"),
		"k/deleted": clientv3.OpDelete("k/deleted"),
		"k/gone":    clientv3.OpPut("k/gone", "theirs"),
		"k/new":     clientv3.OpPut("k/new", "theirs"),
	} {
		r := u.restoring(before, "k/")
		u.do(op)
		theirs := u.state("k/")
		for part := range r.batches() {
			if _, err := r.applyBatch(part); err == nil || !strings.Contains(err.Error(), fmt.Sprintf("%q", key)) {
				u.Errorf("somebody has changed %s, and the error is %v", key, err)
			}
		}
		u.expect("k/", theirs, "after "+key+" was changed")
	}
	u.ctl("restore", "k/", "--prefix", "--to-revision", fmt.Sprint(before), "--keep-new")
	u.expect("k/", map[string]string{"k/changed": "1 0", "k/deleted": "1 0", "k/gone": "1 0", "k/new": "theirs 0"}, "restored with --keep-new")
	u.ctl("restore", "k/", "--prefix", "--to-revision", fmt.Sprint(before))
	u.expect("k/", map[string]string{"k/changed": "1 0", "k/deleted": "1 0", "k/gone": "1 0"}, "restored")
}

func testRestoreLeases(u undoing) {
	grant := func() clientv3.LeaseID {
		l, err := u.client.Grant(u.Context(), 3600)
		if err != nil {
			u.Fatal(err)
		}
		return l.ID
	}
	lives, ends := grant(), grant()
	before := u.do(clientv3.OpPut("l/lives", "1", clientv3.WithLease(lives)), clientv3.OpPut("l/ends", "1", clientv3.WithLease(ends)),
		clientv3.OpPut("l/free", "1"), clientv3.OpPut("l/again", "1", clientv3.WithLease(ends)))
	if _, err := u.client.Revoke(u.Context(), ends); err != nil {
		u.Fatal(err)
	}
	u.do(clientv3.OpDelete("l/lives"), clientv3.OpPut("l/free", "1", clientv3.WithLease(lives)), clientv3.OpPut("l/again", "2", clientv3.WithLease(lives)))
	revision := fmt.Sprintf("--to-revision=%d", before)
	out := u.ctl("restore", "l/", "--prefix", revision, "--keys-only")
	want := fmt.Sprintf("~ l/free (without a lease)\n+ l/lives (with lease %016x)\n! l/again stays as it is: lease %016x has ended\n! l/ends stays as it is: lease %016x has ended\n", lives, ends, ends)
	if !strings.HasPrefix(out, want) {
		u.Errorf("it prints %s\nwant %s", out, want)
	}
	state := map[string]string{"l/lives": fmt.Sprintf("1 %x", lives), "l/free": "1 0", "l/again": fmt.Sprintf("2 %x", lives)}
	u.expect("l/", state, "restored")
	u.ctl("restore", "l/", "--prefix", revision, "--ended-leases")
	state["l/ends"] = "1 0"
	u.expect("l/", state, "restored with --ended-leases")
}

// A value as large as a server takes has a transaction of its own.
func testRestoreLargeValues(u undoing) {
	var before int64
	for i := range 4 {
		before = u.do(clientv3.OpPut(fmt.Sprint("v/", i), strings.Repeat("v", (i+1)*350_000)))
	}
	want := u.state("v/")
	u.do(clientv3.OpDelete("v/", clientv3.WithPrefix()))
	u.ctl("restore", "v/", "--prefix", "--keys-only", "--to-revision", fmt.Sprint(before))
	u.expect("v/", want, "restored")
}

func testRestorePattern(u undoing) {
	keys := []string{"a/1/mail", "a/1/name", "a/2/mail", "b/1/mail"}
	var before int64
	for _, key := range keys {
		before = u.do(clientv3.OpPut(key, "old"))
	}
	for args, want := range map[string]string{
		"--match=a/*/mail":            "a/1/mail a/2/mail a/3/name",
		"--match=?/1/*":               "a/1/mail a/1/name a/3/mail a/3/name b/1/mail",
		"--match=mail":                "a/1/mail a/2/mail a/3/name b/1/mail",
		"b/ --prefix --match=mail":    "a/3/mail a/3/name b/1/mail",
		"--match=a/*/mail --keep-new": "a/1/mail a/2/mail a/3/mail a/3/name",
	} {
		u.do(clientv3.OpDelete("", clientv3.WithPrefix()))
		u.do(clientv3.OpPut("a/3/mail", "new"), clientv3.OpPut("a/3/name", "new"))
		u.ctl(strings.Fields(fmt.Sprintf("restore %s --to-revision=%d", args, before))...)
		if got := strings.Join(slices.Sorted(maps.Keys(u.state(""))), " "); got != want {
			u.Errorf("%s leaves %s, want %s", args, got, want)
		}
	}
}

func testRestoreSaysWhyNothingChanges(u undoing) {
	u.do(clientv3.OpPut("app/a", "1"), clientv3.OpPut("same", "1")) // revision 2
	u.do(clientv3.OpDelete("app/a"))
	u.do(clientv3.OpPut("new", "1"))
	for args, want := range map[string]string{
		"app/ --to-revision=2":           "add --prefix",
		"app/ --prefix --to-revision=3":  "To undo a deletion, restore a revision before it",
		"app/* --to-revision=2":          "pass a pattern with --match",
		"--match=pp/* --to-revision=2":   "must match the whole key",
		"same --to-revision=2":           "the same as at revision 2",
		"new --keep-new --to-revision=2": "--keep-new keeps them",
	} {
		words := strings.Fields("restore " + args)
		a, _, said := inProcess("detcdctl", "ETCDCTL_ENDPOINTS="+u.address, "ETCDCTL_COMMAND_TIMEOUT=1m")
		a.terminal = true
		if code := a.run(words); code != exitSuccess || !strings.Contains(said.String(), want) {
			u.Errorf("%s: exit %d, %q; want %q", args, code, said, want)
		}
		if _, _, said := u.try(words...); said != "" {
			u.Errorf("%s tells a script %q", args, said)
		}
	}
}

// refused runs a command, which must fail with these words and change nothing.
func (u undoing) refused(want string, args ...string) {
	u.Helper()
	state := u.state("")
	code, out, said := u.try(args...)
	if code != exitError || !strings.Contains(said, want) || strings.Contains(out, "Done") {
		u.Errorf("%q: exit %d, %s%s\nwant %q", args, code, out, said, want)
	}
	u.expect("", state, "after a refusal")
}

func testRestoreCompacted(u undoing) {
	for range 3 {
		u.do(clientv3.OpPut("k", "1"))
	}
	u.ctl("compaction", "--physical", "3")
	u.refused("has been compacted: revision 2 is too old. The oldest available revision is 3. "+
		"For earlier data, run `detcdctl restore --from", "restore", "k", "--to-revision=2")
}

func TestRestore_WhatItRefuses(t *testing.T) {
	for _, c := range []struct{ args, want string }{
		{"restore a", "--to-time is required"},
		{"restore --to-revision=5", "expected a key"},
		{"restore a --to-revision=5 --max-txn-ops=0", "at least 1"},
		{"restore --match=a --from-key --to-revision=5", "needs a key"},
		{"restore a b --prefix --to-revision=5", "too many arguments"},
		{"restore --match= --to-revision=5", "needs a pattern"},
		{"restore a --to-revision=5 --to-time=1m", "either"},
		{"restore a --to-time=yesterday", "it takes 10m"},
		{"restore a --to-time=5", "it takes 10m"},
		{"restore a --to-time=-1m", "that long ago"},
		{"restore a --to-time=2999-01-01T00:00:00Z", "in the future"},
		{"restore a --to-time=2999-01-01T00:00:00Z", "in the future"},
		{"restore a --from= --to-revision=5", "needs a bucket or a snapshot file"},
		{"restore a --from=https://127.0.0.1/b", "takes an s3:// or file:// URL"},
		{"restore a --to-revision=5 --overwrite", "--overwrite needs --from"},
		{"restore a --to-revision=5 --series=1", "--series needs --from BUCKET"},
		{"restore a --from=a.db --identity=key", "--identity needs --from BUCKET"},
		{"restore a --from=file:///b --skip-hash-check", "--skip-hash-check needs --from FILE"},
		{"restore a --from=a.db --to-time=1m", "has no times"},
		{"restore a --from=a.db --to-revision=0", "not a valid target"},
		{"restore a --from=file:///b --to-time=", "not a valid target"},
		{"restore a --from=file:///b --to-entry=5 --to-revision=5", "only one of"},
		{"restore a --from=a.db --keep-new --delete-new", "either"},
		{"history a --since=1h", "--since needs --from BUCKET"},
		{"blame a --from=file:///b --since=yesterday", "it takes 10m"},
		{"history a b c", "expected a key"},
	} {
		a, _, said := inProcess("detcdctl", "ETCDCTL_ENDPOINTS=127.0.0.1:1")
		if code := a.run(strings.Fields(c.args)); code != exitBadArgs || !strings.Contains(said.String(), c.want) {
			t.Errorf("%s: exit %d, %s", c.args, code, said)
		}
	}
}
