package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/netio/disk/offlinedir"
	"github.com/detcd/detcd/netio/server"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
)

// noise is a value that does not compress, and is the same for the same name.
func noise(name string, bytes int) string {
	var seed [32]byte
	copy(seed[:], name)
	value := make([]byte, bytes)
	_, _ = rand.NewChaCha8(seed).Read(value) // never fails
	return string(value)
}

func large(name string) string { return noise(name, 3000) }

// save writes a backup.
func save(ctx context.Context, c *clientv3.Client, path string) error {
	from, err := c.Snapshot(ctx)
	if err != nil {
		return err
	}
	to, err := os.Create(path)
	if err == nil {
		_, err = io.Copy(to, from)
	}
	return errors.Join(err, to.Close(), from.Close())
}

// inFiles returns a data directory at revision 6 whose values are nowhere but in a file of values:
// a, b twice, c and d.
func inFiles(t *testing.T) string {
	t.Helper()
	s, _ := running(t)
	backup, dir := filepath.Join(t.TempDir(), "backup"), filepath.Join(t.TempDir(), "data")
	during(t, s, func(ctx context.Context, c *clientv3.Client) error {
		for _, name := range []string{"a", "b1", "b2", "c", "d"} {
			if _, err := c.Put(ctx, name[:1], large(name)); err != nil {
				return err
			}
		}
		return save(ctx, c, backup)
	})
	if out, err := run("snapshot", "restore", backup, "--data-dir", dir); err != nil {
		t.Fatal(err, out)
	}
	return dir
}

// valueFile returns the only file of values in a directory.
func valueFile(t *testing.T, dir string) string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "member", "snapshot", "*.val"))
	if err != nil || len(files) != 1 {
		t.Fatalf("the files of values are %v, error %v", files, err)
	}
	return files[0]
}

// flip damages values in their file.
func flip(t *testing.T, dir string, names ...string) {
	t.Helper()
	path := valueFile(t, dir)
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		at := bytes.Index(content, []byte(large(name)))
		if at < 0 {
			t.Fatalf("value %s is not in %s", name, path)
		}
		content[at] ^= 1
	}
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
}

// holds checks that a directory is in order, and has just these values, at a revision.
func holds(t *testing.T, dir string, revision, compacted int64, names ...string) {
	t.Helper()
	if out, err := run("verify", "--data-dir", dir); err != nil {
		t.Errorf("verify: %v, printed %s", err, out)
	}
	during(t, restarted(t, dir), func(ctx context.Context, c *clientv3.Client) error {
		got, err := c.Get(ctx, "", clientv3.WithPrefix())
		if err != nil {
			return err
		}
		var has []string
		for i, kv := range got.Kvs {
			if has = append(has, string(kv.Key)); i < len(names) && string(kv.Value) == large(names[i]) {
				has[i] = names[i]
			}
		}
		hash, err := c.HashKV(ctx, c.Endpoints()[0], 0)
		if err == nil && (!slices.Equal(has, names) || !isAt(ctx, c, got.Header.Revision, revision) ||
			hash.CompactRevision != compacted) {
			t.Errorf("it has %v at revision %d, compacted up to %d; want %v, %d, %d",
				has, got.Header.Revision, hash.CompactRevision, names, revision, compacted)
		}
		return err
	})
}

// Each command names the keys whose values are lost, and makes nothing of the data until it is told to
// do without them. Then all else is there.
func TestLostValues_AreNamedAndDroppedWhenToldTo(t *testing.T) {
	suite.Long(t, suite.RealTime)
	sound := inFiles(t)
	hash, err := run("hashkv", sound)
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		harm                func(dir string)
		refusal, line       string
		revision, compacted int64
		left                []string
	}{
		"present values": {
			func(dir string) { flip(t, dir, "a", "c") },
			`the values of these keys are lost: "a", "c"`, `key "c", written at revision 5`, 7, 7, []string{"b2", "d"},
		},
		"an older value": {
			func(dir string) { flip(t, dir, "b1") },
			`older values of these keys are lost: "b"`, `an older value of key "b", written at revision 3`, 6, 4, []string{"a", "b2", "c", "d"},
		},
		"a byte less": {
			func(dir string) {
				info, err := os.Stat(valueFile(t, dir))
				if err != nil || os.Truncate(valueFile(t, dir), info.Size()-1) != nil {
					t.Fatal(err)
				}
			},
			`the values of these keys are lost: "d"`, `key "d", written at revision 6`, 7, 7, []string{"a", "b2", "c"},
		},
		"no file": {
			func(dir string) { _ = os.Remove(valueFile(t, dir)) },
			`the values of these keys are lost: "a", "b", "c", "d"`, `key "b", written at revision 4`, 7, 7, nil,
		},
	} {
		damaged := copyOf(t, sound)
		c.harm(damaged)
		if out, err := run("verify", "--data-dir", damaged); exitCode(err) != exitDamaged || !strings.Contains(out, "LOST: "+c.line) {
			t.Errorf("%s: verify: error %v, printed %s", name, err, out)
		}
		if out, err := run("hashkv", damaged); err != nil || !strings.Contains(out, "LOST: "+c.line) || !strings.HasSuffix(out, hash) {
			t.Errorf("%s: hashkv: error %v, printed %s", name, err, out)
		}
		hashed, err := run("hashkv", damaged, "--drop-lost-keys")
		if err != nil || !strings.Contains(hashed, "DROPPED: "+c.line) {
			t.Errorf("%s: hashkv without them: error %v, printed %s", name, err, hashed)
		}
		for command, made := range map[string]string{
			"recover --data-dir DIR":                                "DIR",
			"restore --from DIR --data-dir DIR.new --to-revision 6": "DIR.new",
			"export --data-dir DIR --to DIR.etcd":                   "DIR.new",
		} {
			dir := copyOf(t, damaged)
			words, made := strings.Fields(strings.ReplaceAll(command, "DIR", dir)), strings.ReplaceAll(made, "DIR", dir)
			_, err := run(words...)
			if err == nil || !strings.Contains(err.Error(), c.refusal) || !strings.Contains(err.Error(), "--drop-lost-keys") {
				t.Fatalf("%s: %s: error %v", name, command, err)
			}
			out, err := run(append(words, "--drop-lost-keys")...)
			if err != nil || !strings.Contains(out, "DROPPED: "+c.line) {
				t.Fatalf("%s: %s without them: error %v, printed %s", name, command, err, out)
			}
			if words[0] == "export" {
				if out, err := run("import", "--from", dir+".etcd", "--data-dir", made); err != nil {
					t.Fatal(err, out)
				}
			}
			if its, err := run("hashkv", made); err != nil || !strings.HasSuffix(hashed, its) {
				t.Errorf("%s: %s: the hash is %s, and hashkv has foretold %s; error %v", name, command, its, hashed, err)
			}
			holds(t, made, c.revision, c.compacted, c.left...)
		}
	}
}

// appendRequests appends an entry of the oldest format version for each request, as committed.
func appendRequests(t *testing.T, dir string, requests ...*pb.InternalRaftRequest) {
	t.Helper()
	d, err := disk.OpenDir(dir, disk.DirOptions{})
	if err != nil {
		t.Fatal(err)
	}
	id, _, _, err := wal.ReadIdentity(d.WAL())
	if err != nil {
		t.Fatal(err)
	}
	log, found, err := wal.Open(d.WAL(), id, wal.Options{})
	if err != nil {
		t.Fatal(err)
	}
	batch, last := wal.Batch{HardState: found.HardState}, found.Snapshot.Index
	for i, r := range requests {
		last++
		origin := logentry.Origin{Proposer: id.Member, Incarnation: found.Incarnation, Sequence: uint64(i + 1)}
		batch.Entries = append(batch.Entries, &raftpb.Entry{
			Index: new(last), Term: found.HardState.Term, Type: raftpb.EntryNormal.Enum(),
			Data: logentry.NewBatch(origin, []*pb.InternalRaftRequest{r}).Encode(format.Oldest),
		})
	}
	batch.HardState.Commit = &last
	if err := errors.Join(log.Write(batch), log.Close(), d.Close()); err != nil {
		t.Fatal(err)
	}
}

func putOf(name string) *pb.InternalRaftRequest {
	return &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte(name), Value: []byte(large(name))}}
}

// failureOf starts a member that can't go on, and returns what it says, with its paths put in.
func failureOf(t *testing.T, dir string) string {
	t.Helper()
	s, err := server.Start(configFor(dir))
	if err == nil {
		select {
		case err = <-s.Failed():
		case <-time.After(suite.Timeout()):
			t.Error("the member goes on")
		}
		_ = s.Close(context.Background()) // says the same
	}
	return strings.NewReplacer("DATA-DIR", dir, "NEW-DIR", dir+".new").Replace(fmt.Sprint(err))
}

// An old entry compares or keeps a value that is lost. Nobody can tell what it has done, so no
// member and no command goes beyond it, and each names the command that saves all before it.
func TestLostValues_NoCommandGuessesWhatAnEntryHasDone(t *testing.T) {
	suite.Long(t, suite.RealTime)
	sound := inFiles(t)
	for name, depends := range map[string]*pb.InternalRaftRequest{
		"a compare": {Txn: &pb.TxnRequest{
			Compare: []*pb.Compare{{Key: []byte("a"), Target: pb.Compare_VALUE, TargetUnion: &pb.Compare_Value{Value: []byte(large("a"))}}},
			Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{RequestPut: putOf("won").Put}}},
		}},
		"ignore_value": {Put: &pb.PutRequest{Key: []byte("a"), IgnoreValue: true}},
	} {
		dir := copyOf(t, sound)
		appendRequests(t, dir, putOf("e"), &pb.InternalRaftRequest{LeaseGrant: &pb.LeaseGrantRequest{ID: 5, TTL: 3600}}, depends, putOf("later"))
		flip(t, dir, "a")
		var said string
		for _, command := range []string{
			"verify --data-dir DIR", "hashkv DIR", "recover --data-dir DIR --drop-lost-keys", "export --data-dir DIR --to DIR.etcd --drop-lost-keys",
			"restore --from DIR --data-dir DIR.new --to-revision 8 --drop-lost-keys",
		} {
			out, err := run(strings.Fields(strings.ReplaceAll(command, "DIR", dir))...)
			if said = fmt.Sprint(out, err); err == nil || !strings.Contains(said, `All data up to revision 7 is intact, but the values of these keys are lost: "a"`) {
				t.Fatalf("%s: %s: %s", name, command, said)
			}
		}
		holds(t, follow(t, failureOf(t, copyOf(t, dir))), 8, 8, "b2", "c", "d", "e")
		made := follow(t, said)
		saved, err := offlinedir.ReadDataDir(made, "", true)
		if err != nil {
			t.Fatal(err)
		}
		if _, leased := saved.State.Lease(5); !leased {
			t.Errorf("%s: the lease is lost, which was granted before that entry", name)
		}
		saved.Close()
		holds(t, made, 8, 8, "b2", "c", "d", "e")
	}
}

// A file of values is lost, and the log still has the puts. Then nothing needs to be dropped.
func TestLostValues_ThatTheLogStillHasAreSaved(t *testing.T) {
	suite.Long(t, suite.RealTime)
	s, dir := running(t)
	var names []string
	during(t, s, func(ctx context.Context, c *clientv3.Client) error {
		for i := range 100 {
			names = append(names, fmt.Sprintf("k%02d", i))
			if _, err := c.Put(ctx, names[i], large(names[i])); err != nil {
				return err
			}
		}
		return nil
	})
	during(t, restarted(t, dir), func(ctx context.Context, c *clientv3.Client) error { // a start moves them out
		small := map[string]bool{} // snapshots without the values
		for ctx.Err() == nil {
			_, err := c.Defragment(ctx, c.Endpoints()[0])
			if err != nil && status.Code(err) != codes.Unavailable { // a busy disk counts as stalled
				return err
			}
			snapshots, _ := filepath.Glob(filepath.Join(dir, "member", "snapshot", "*.snap"))
			for _, path := range snapshots {
				if info, err := os.Stat(path); err == nil && info.Size() < 100_000 {
					small[path] = true
				}
			}
			if len(small) > 1 { // a snapshot is in the log before the next one is taken
				return nil
			}
			if _, err := c.Grant(ctx, 3600); err != nil { // the next snapshot needs an entry
				return err
			}
		}
		return ctx.Err()
	})
	if err := os.Remove(valueFile(t, dir)); err != nil {
		t.Fatal(err)
	}
	_, err := run("recover", "--data-dir", dir)
	if err == nil || !strings.Contains(err.Error(), `"k19", and 80 more`) || strings.Contains(err.Error(), "--drop-lost-keys") {
		t.Fatalf("error %v", err)
	}
	holds(t, follow(t, err.Error()), 101, -1, names...)
}
