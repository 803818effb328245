package etcddir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/node/backup/etcddb"
	"github.com/detcd/detcd/node/storage/datadir"
	"github.com/detcd/detcd/statemachine"
)

// ErrNotEmpty is returned by Write for a directory that is not empty.
var ErrNotEmpty = errors.New("the directory is not empty")

// partialDirName is the name of member/ until it is complete.
const partialDirName = "member.part"

// writeChunkBytes is the size of one database write.
const writeChunkBytes = 1 << 20

// Write durably creates an etcd data directory. state must be that of a single-member cluster after
// its first entry: see offline.ReplayedState.Alone. After an error nothing is left.
//
// As after `etcdutl snapshot restore`, a Raft snapshot covers that entry. Without it etcd would
// send new members only its log, and never the database.
//
// etcd continues above clientTerm, the last term that clients saw. Patroni treats a lower term
// under the same cluster id as a stale member.
func Write(dataDir string, state *statemachine.View, clusterID, clientTerm uint64) (err error) {
	entries, err := os.ReadDir(dataDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	setAside := disk.System.Exists(filepath.Join(dataDir, datadir.SetAsideName))
	for _, entry := range entries {
		switch name := entry.Name(); {
		case name == "lost+found": // the root of a new volume
		case setAside && name != datadir.MemberName && name != partialDirName:
		case name == partialDirName:
			return fmt.Errorf("%s: %w: another export is running or was interrupted. If none is "+
				"running, remove %s and retry", dataDir, ErrNotEmpty, filepath.Join(dataDir, partialDirName))
		default:
			return fmt.Errorf("%s: %w: it contains %s. Check that this path is exactly etcd's "+
				"--data-dir, move the old data aside, and retry", dataDir, ErrNotEmpty, entry.Name())
		}
	}
	// member/ appears atomically, so that etcd never finds an incomplete one after an interruption.
	partialDir, member := filepath.Join(dataDir, partialDirName), filepath.Join(dataDir, "member")
	defer func() {
		if err != nil { // the first error is the one that matters
			_ = os.RemoveAll(partialDir)
			_ = os.RemoveAll(member)
		}
	}()
	if err := disk.System.MakeDir(partialDir); err != nil {
		return err
	}
	database := filepath.Join(partialDir, "db")
	if err := writeDatabase(database, state); err != nil {
		return fmt.Errorf("write the database: %w", err)
	}
	if err := writeWAL(filepath.Join(partialDir, "wal"), state, clusterID, clientTerm); err != nil {
		return fmt.Errorf("write the WAL: %w", err)
	}
	// Move makes the names durable, too.
	if err := disk.System.Move(database, filepath.Join(partialDir, "snap", "db")); err != nil {
		return err
	}
	if err := writeSnapshot(filepath.Join(partialDir, "snap"), state); err != nil {
		return fmt.Errorf("write the Raft snapshot: %w", err)
	}
	return disk.System.Move(partialDir, member)
}

func writeDatabase(path string, state *statemachine.View) error {
	w, err := etcddb.NewWriter(state)
	if err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	for w.Remaining() > 0 && err == nil { // omits the trailing hash, which only backups have
		chunk := w.Next(writeChunkBytes)
		if err = w.Err(); err == nil {
			_, err = f.Write(chunk)
		}
	}
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// writeWAL writes a WAL with the entry that adds the only member, and its snapshot record.
func writeWAL(dir string, state *statemachine.View, clusterID, clientTerm uint64) error {
	self := state.Members()[0]
	metadata, err := proto.Marshal(&pb.Metadata{NodeID: &self.ID, ClusterID: &clusterID})
	if err != nil {
		return err
	}
	memberJSON, err := json.Marshal(map[string]any{"id": self.ID, "peerURLs": self.PeerURLs, "name": self.Name})
	if err != nil {
		return err
	}
	change, err := proto.Marshal(&raftpb.ConfChange{Type: raftpb.ConfChangeAddNode.Enum(), NodeId: &self.ID, Context: memberJSON})
	if err != nil {
		return err
	}
	index, term := state.Applied()
	w, err := wal.Create(zap.NewNop(), dir, metadata)
	if err != nil {
		return err
	}
	err = w.Save(&raftpb.HardState{Term: &clientTerm, Vote: &self.ID, Commit: &index}, []*raftpb.Entry{{Type: raftpb.EntryConfChange.Enum(), Term: &term, Index: &index, Data: change}})
	if err == nil {
		err = w.SaveSnapshot(snapshotRecord(state))
	}
	return errors.Join(err, w.Close())
}
