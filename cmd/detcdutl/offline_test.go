package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/embed"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/disk/disktest"
)

// stopped returns the data directory of a member that has stopped, with a short history.
func stopped(t *testing.T) string {
	t.Helper()
	s, dir := running(t)
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{s.ClientAddr().String()}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout())
	defer cancel()
	do := func(op clientv3.Op) {
		t.Helper()
		if _, err := c.Do(ctx, op); err != nil {
			t.Fatal(err)
		}
	}
	for i := 1; i < 10; i++ {
		do(clientv3.OpPut(fmt.Sprint("k", i), fmt.Sprint("v", i)))
	}
	do(clientv3.OpPut("k1", "again"))
	do(clientv3.OpDelete("k2", clientv3.WithRange("k4")))
	do(clientv3.OpPut("a/b", "x"))
	if _, err := c.Compact(ctx, 8); err != nil {
		t.Fatal(err)
	}
	do(clientv3.OpPut("k7", "z"))
	do(clientv3.OpTxn([]clientv3.Cmp{clientv3.Compare(clientv3.Value("k1"), "=", "again")},
		[]clientv3.Op{clientv3.OpPut("t1", "1"), clientv3.OpDelete("k8")}, []clientv3.Op{clientv3.OpPut("t2", "2")}))
	if _, err := c.UserAdd(ctx, "bob", "secret"); err != nil {
		t.Fatal(err)
	}
	if _, err := run("verify", "--data-dir", dir); err == nil || !strings.Contains(err.Error(), "in use by another process: stop the member first") {
		t.Errorf("while the member runs: error %v", err)
	}
	if err := s.Close(context.Background()); err != nil {
		t.Fatal(err)
	}
	return dir
}

// Stock etcdutl 3.7.3 printed the same of stock etcd's file after the same requests.
const (
	stockJSON   = `{"hash":2103796361,"hashRevision":15,"compactRevision":8}` + "\n"
	stockFields = `"Hash" : 2103796361
"Hash revision" : 15
"Compact revision" : 8
`
	stockTable = `┌────────────┬───────────────┬──────────────────┐
│    HASH    │ HASH REVISION │ COMPACT REVISION │
├────────────┼───────────────┼──────────────────┤
│ 2103796361 │            15 │                8 │
└────────────┴───────────────┴──────────────────┘
`
)

func TestOffline(t *testing.T) {
	suite.Long(t, suite.RealTime)
	dir := stopped(t)
	t.Run("hashkv is etcdutl's", func(t *testing.T) {
		for _, one := range []struct{ flag, want string }{
			{"-w=simple", "2103796361, 15, 8\n"}, {"-w=json", stockJSON}, {"-w=fields", stockFields}, {"-w=table", stockTable},
			{"--rev=9", "3371714956, 9, 8\n"}, {"--rev=8", "625665420, 8, 8\n"},
		} {
			if out, err := run("hashkv", dir, one.flag); err != nil || out != one.want {
				t.Errorf("%s: error %v, printed\n%s\nwant\n%s", one.flag, err, out, one.want)
			}
		}
		for flag, want := range map[string]string{
			"--rev=7": "mvcc: required revision has been compacted", "--rev=99": "mvcc: required revision is a future revision",
			"-w=protobuf": "protobuf not supported as output format", "-w=x": "unsupported output format",
		} {
			if _, err := run("hashkv", dir, flag); err == nil || err.Error() != want {
				t.Errorf("%s: error %v, want %s", flag, err, want)
			}
		}
	})
	t.Run("what is needless says so", func(t *testing.T) {
		if out, err := run("defrag", "--data-dir", dir); err != nil || !strings.Contains(out, "nothing to defragment") {
			t.Errorf("printed %q, error %v", out, err)
		}
		if out, err := run("migrate", "--data-dir", dir, "--target-version", "3.6"); err != nil || !strings.Contains(out, "nothing to migrate") {
			t.Errorf("printed %q, error %v", out, err)
		}
		if _, err := run("migrate", "--data-dir", dir, "--target-version", "3.4"); exitCode(err) != exitBadArgs || err.Error() != `target version "3.4" not supported. Minimal "3.5"` {
			t.Errorf("error %v", err)
		}
		if _, err := run("defrag", "--data-dir", t.TempDir()); err == nil {
			t.Error("an empty directory is taken for a data directory")
		}
	})
	t.Run("wal dump", func(t *testing.T) { dumps(t, dir) })
	t.Run("export and import", func(t *testing.T) { goesThereAndBack(t, dir) })
	t.Run("verify", func(t *testing.T) { verifies(t, dir) })
}

func TestEmbed_OpensRestoredAndEtcdDirectories(t *testing.T) {
	suite.Long(t, suite.RealTime)
	etcd, restored := filepath.Join(t.TempDir(), "etcd"), filepath.Join(t.TempDir(), "restored")
	database := filepath.Join(etcd, "member", "snap", "db")
	for _, args := range [][]string{
		{"export", "--data-dir", stopped(t), "--to", etcd},
		{"snapshot", "restore", database, "--skip-hash-check", "--data-dir", restored},
	} {
		if out, err := run(args...); err != nil {
			t.Fatalf("%v: error %v, printed %s", args, err, out)
		}
	}
	for _, dir := range []string{restored, etcd, etcd} { // again after the takeover
		m, err := embed.Start(t.Context(), embed.Config{Dir: dir})
		if err != nil {
			t.Fatal(err)
		}
		got, err := m.Client().Get(t.Context(), "k1")
		if err != nil || got.Count != 1 {
			t.Errorf("%s: got %v, error %v", dir, got, err)
		}
		if err := m.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// goesThereAndBack makes a data directory of etcd's, and one of detcd's of that.
func goesThereAndBack(t *testing.T, dir string) {
	before := disktest.Tree(t, dir)
	theirs, ours := filepath.Join(t.TempDir(), "etcd"), filepath.Join(t.TempDir(), "detcd")
	if out, err := run("export", "--data-dir", dir, "--to", theirs); err != nil || !strings.Contains(out, "revision 15. Start etcd with --name=default and --data-dir="+theirs+".") {
		t.Fatalf("error %v, printed %s", err, out)
	}
	if out, err := run("hashkv", filepath.Join(theirs, "member", "snap", "db"), "-w=json"); err != nil || out != stockJSON {
		t.Errorf("of etcd's file: error %v, printed %s", err, out)
	}
	if _, err := run("verify", "--data-dir", theirs); err == nil || !strings.Contains(err.Error(), "detcdutl import --from "+theirs) {
		t.Errorf("error %v", err)
	}
	if out, err := run("import", "--from", theirs, "--data-dir", ours, "--compare-with", theirs); err != nil || !strings.HasSuffix(out, "at revision 15.\n") {
		t.Fatalf("error %v, printed %s", err, out)
	}
	if out, err := run("hashkv", ours, "-w=json"); err != nil || out != stockJSON {
		t.Errorf("after the way back: error %v, printed %s", err, out)
	}
	if out, err := run("verify", "--data-dir", ours); err != nil || !strings.HasSuffix(out, "is in order.\n") {
		t.Errorf("error %v, printed %s", err, out)
	}
	if _, err := run("import", "--from", theirs, "--data-dir", ours); err == nil || !strings.Contains(err.Error(), "not empty") {
		t.Errorf("imported over a data directory: error %v", err)
	}
	disktest.SameTree(t, before, disktest.Tree(t, dir))
}

func dumps(t *testing.T, dir string) {
	whole, err := run("wal", "dump", "--data-dir", dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"put k1=v1\n", "delete k2..k4\n", "compact 8\n", "txn if [value(k1)=again] then [put t1=1; delete k8] else [put t2=2]\n", "AuthUserAddRequest name=bob", "add member",
		"raise the format version", "nothing was written after it.\n",
	} {
		if !strings.Contains(whole, want) {
			t.Errorf("it does not say %q:\n%s", want, whole)
		}
	}
	if strings.Contains(whole, "$2a$") {
		t.Errorf("it shows the hash of a password:\n%s", whole)
	}
	disk := regexp.MustCompile(`bootstrap member 8e9e05c52164694d on disk \w+`).FindString(whole)
	if disk == "" {
		t.Errorf("it does not show the member's disk:\n%s", whole)
	}
	for _, one := range []struct {
		flags []string
		want  []string // what the lines end with
	}{
		{[]string{"--key=k3"}, []string{"put k3=v3", "delete k2..k4"}},
		{[]string{"--key=t2"}, []string{"else [put t2=2]"}},
		{[]string{"--prefix=a/"}, []string{"put a/b=x"}},
		{[]string{"--key=k7", "--type=put"}, []string{"put k7=v7", "put k7=z"}},
		{[]string{"--type=compaction,member"}, []string{"http://localhost:2380", disk, "compact 8"}},
	} {
		out, err := run(append([]string{"wal", "dump", "--data-dir", dir}, one.flags...)...)
		if err != nil {
			t.Fatal(err)
		}
		lines := strings.Split(strings.TrimSpace(out), "\n")
		lines = lines[1 : len(lines)-1] // without the name of the file, and the end
		ok := len(lines) == len(one.want)
		for i := range one.want {
			ok = ok && strings.HasSuffix(lines[i], one.want[i])
		}
		if !ok {
			t.Errorf("%v: printed\n%s\nwant %q", one.flags, out, one.want)
		}
	}
	if _, err := run("wal", "dump", "--data-dir", dir, "--type=putt"); exitCode(err) != exitBadArgs {
		t.Errorf("an unknown type: error %v", err)
	}

	out, err := run("wal", "dump", "--data-dir", dir, "-w=json", "--key=a/b")
	if err != nil {
		t.Fatal(err)
	}
	var put, end dumpRecord
	d := json.NewDecoder(strings.NewReader(out))
	if err := errors.Join(d.Decode(&put), d.Decode(&end)); err != nil || d.More() {
		t.Fatalf("error %v, printed\n%s", err, out)
	}
	if put.Type != "put" || string(put.Request) != `{"key":"YS9i","value":"eA=="}` || put.Proposer == "" || end.Type != "end" || end.Index < put.Index || end.Offset < put.Offset {
		t.Errorf("printed\n%s", out)
	}
	only, err := run("wal", "dump", "--data-dir", dir, "-w=json", fmt.Sprint("--from=", put.Index), fmt.Sprint("--to=", put.Index))
	if err != nil || only != out {
		t.Errorf("entry %d alone: error %v, printed\n%s", put.Index, err, only)
	}
}

func verifies(t *testing.T, dir string) {
	before := disktest.Tree(t, dir)
	out, err := run("verify", "--data-dir", dir)
	if err != nil || !strings.Contains(out, "revision 15, 8 keys, 1 members\n") || !strings.HasSuffix(out, "is in order.\n") {
		t.Errorf("error %v, printed\n%s", err, out)
	}
	disktest.SameTree(t, before, disktest.Tree(t, dir))

	text, err := run("wal", "dump", "--data-dir", dir, "-w=json", "--key=k5")
	if err != nil {
		t.Fatal(err)
	}
	var put dumpRecord
	if err := json.NewDecoder(strings.NewReader(text)).Decode(&put); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "member", "wal", put.File)
	log, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	log[put.Offset+30] ^= 4
	if err := os.WriteFile(path, log, 0o600); err != nil {
		t.Fatal(err)
	}
	out, err = run("verify", "--data-dir", dir)
	if want := fmt.Sprintf("DAMAGED: %s at offset %d: ", path, put.Offset); exitCode(err) != exitDamaged || !strings.Contains(out, want) {
		t.Errorf("error %v, want %q, printed\n%s", err, want, out)
	}
	out, err = run("verify", "--data-dir", dir, "-w=json")
	var told struct {
		OK      bool
		Damages []struct {
			File   string
			Offset int64
		}
	}
	if json.Unmarshal([]byte(out), &told) != nil || exitCode(err) != exitDamaged || told.OK || len(told.Damages) != 1 || told.Damages[0].File != path || told.Damages[0].Offset != put.Offset {
		t.Errorf("error %v, printed\n%s", err, out)
	}
	out, err = run("wal", "dump", "--data-dir", dir, "--type=put")
	if exitCode(err) != exitDamaged || !strings.Contains(out, "put k4=v4\n") || !strings.Contains(out, fmt.Sprintf("DAMAGED: %s at offset %d: ", put.File, put.Offset)) {
		t.Errorf("error %v, printed\n%s", err, out)
	}
	if err := os.RemoveAll(filepath.Dir(path)); err != nil {
		t.Fatal(err)
	}
	if out, err := run("verify", "--data-dir", dir); exitCode(err) != exitDamaged || !strings.Contains(out, "WAL of this member is missing") {
		t.Errorf("without a log: error %v, printed\n%s", err, out)
	}
}
