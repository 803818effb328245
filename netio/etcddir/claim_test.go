package etcddir

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/statemachine/logentry"
)

// openedByEtcd opens the log of a directory as etcd does, with its locks.
func openedByEtcd(t *testing.T, dir string) *wal.WAL {
	t.Helper()
	w, err := wal.Open(zap.NewNop(), filepath.Join(dir, "member", "wal"), &walpb.Snapshot{})
	if err == nil {
		_, _, _, err = w.ReadAll()
	}
	if err != nil {
		t.Fatal(err)
	}
	return w
}

// The database has member 7 alone. The log has three entries, and then these changes about member 8.
func TestClaim_CountsMembersByTheWholeLog(t *testing.T) {
	const add, learn, remove = raftpb.ConfChangeAddNode, raftpb.ConfChangeAddLearnerNode,
		raftpb.ConfChangeRemoveNode
	for _, c := range []struct {
		changes   []raftpb.ConfChangeType
		committed uint64
		want      string
	}{
		{nil, 3, "[7]"},
		{[]raftpb.ConfChangeType{add}, 3, "[7 8]"},
		{[]raftpb.ConfChangeType{learn}, 4, "[7 8]"},
		{[]raftpb.ConfChangeType{add, remove}, 4, "[7 8]"},
		{[]raftpb.ConfChangeType{add, remove}, 5, "[7]"},
	} {
		dir := written(t)
		var entries []*raftpb.Entry
		for i, kind := range c.changes {
			data, _ := proto.Marshal(&raftpb.ConfChange{Type: &kind, NodeId: new(uint64(8))})
			entries = append(entries, &raftpb.Entry{Type: raftpb.EntryConfChange.Enum(),
				Index: new(uint64(4 + i)), Term: new(uint64(2)), Data: data})
		}
		w, state := openedByEtcd(t, dir), &raftpb.HardState{Term: new(uint64(2)), Commit: &c.committed}
		if err := errors.Join(w.Save(state, entries), w.Close()); err != nil {
			t.Fatal(err)
		}
		etcd, err := Claim(dir, "", core.Limits{})
		if err != nil {
			t.Fatal(err)
		}
		var ids []uint64
		for _, p := range etcd.Identity.InitialMembers {
			ids = append(ids, uint64(p.ID))
		}
		if fmt.Sprint(ids) != c.want || etcd.Restored || etcd.Identity.Cluster != 99 {
			t.Errorf("%v: members %v, restored %v, cluster %d", c, ids, etcd.Restored, etcd.Identity.Cluster)
		}
		if err := etcd.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestClaim_RefusesWhatItWouldGetWrong(t *testing.T) {
	logOf := func(dir string) string { return filepath.Join(dir, "member", "wal") }
	logged := func(data []byte) string {
		dir := written(t)
		w := openedByEtcd(t, dir)
		e := &raftpb.Entry{Index: new(uint64(4)), Term: new(uint64(2)), Data: data}
		if err := errors.Join(w.Save(&raftpb.HardState{}, []*raftpb.Entry{e}), w.Close()); err != nil {
			t.Fatal(err)
		}
		return dir
	}
	m := begun(t)
	m.RecoverAsNew([]logentry.MemberInfo{{ID: 8, PeerURLs: []string{"http://127.0.0.1:2"}}},
		m.Published().ConfState())
	m.Publish()
	within := written(t)
	below := filepath.Join(within, "member", "log")
	if err := disk.System.Move(logOf(within), below); err != nil {
		t.Fatal(err)
	}
	for why, dirs := range map[string][2]string{
		"which is not in the database": {written(t), logOf(writtenAfter(t, m))},
		"would be moved aside":         {within, below},
		"v2 API keys":                  {logged([]byte("\x08\x01\x12\x03PUT\x1a\x04/1/k")), ""},
	} {
		_, err := Claim(dirs[0], dirs[1], core.Limits{})
		if err == nil || !strings.Contains(err.Error(), why) {
			t.Errorf("error %v, want %q", err, why)
		}
	}
}

// While etcd defragments, it holds the lock of its log alone. A restore may be copied into the
// directory of a detcd that runs.
func TestClaim_RefusesWhileSomebodyWorksThere(t *testing.T) {
	dir := written(t)
	refused := func(who string) {
		t.Helper()
		if _, err := Claim(dir, "", core.Limits{}); !errors.Is(err, disk.ErrLocked) {
			t.Errorf("beside %s: error %v", who, err)
		}
	}
	w := openedByEtcd(t, dir)
	refused("etcd")
	err := w.Close()
	first, unclaimed := Claim(dir, "", core.Limits{})
	if err = errors.Join(err, unclaimed); err != nil {
		t.Fatal(err)
	}
	refused("another start")
	other := t.TempDir()
	running, err := disk.OpenDir(other, disk.DirOptions{})
	if err = errors.Join(err, first.Close()); err != nil {
		t.Fatal(err)
	}
	defer running.Close()
	if err := disk.System.Move(filepath.Join(other, "LOCK"), filepath.Join(dir, "LOCK")); err != nil {
		t.Fatal(err)
	}
	refused("detcd")
}
