package etcddir

import (
	"encoding/json"
	"fmt"
	"hash/crc32"
	"path"
	"path/filepath"

	"go.etcd.io/etcd/server/v3/etcdserver/api/snap/snappb"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
)

// etcd's packages snap and v2store are not used here: they register process-wide metrics, and this
// package is linked into every program that embeds a member.

// snapshotName is the name of the file that a snapshot record of the WAL refers to.
func snapshotName(record *walpb.Snapshot) string {
	return fmt.Sprintf("%016x-%016x.snap", record.GetTerm(), record.GetIndex())
}

func snapshotChecksum(data []byte) uint32 {
	return crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli))
}

// snapshotRecord is the WAL record of a Raft snapshot of a single-member state.
func snapshotRecord(state *statemachine.View) *walpb.Snapshot {
	index, term := state.Applied()
	voters := &raftpb.ConfState{Voters: []uint64{state.Members()[0].ID}}
	return &walpb.Snapshot{Index: &index, Term: &term, ConfState: voters}
}

// writeSnapshot durably writes the file for snapshotRecord(state) into dir.
func writeSnapshot(dir string, state *statemachine.View) error {
	store, err := v2Membership(state.Members()[0])
	if err != nil {
		return err
	}
	r := snapshotRecord(state)
	data, err := proto.Marshal(&raftpb.Snapshot{
		Data:     store,
		Metadata: &raftpb.SnapshotMetadata{Index: r.Index, Term: r.Term, ConfState: r.ConfState},
	})
	if err != nil {
		return err
	}
	file, err := proto.Marshal(&snappb.Snapshot{Crc: new(snapshotChecksum(data)), Data: data})
	if err != nil {
		return err
	}
	return disk.System.Write(filepath.Join(dir, snapshotName(r)), string(file))
}

// v2Node is a node of etcd's v2 store: a directory, or a key if Children is nil.
type v2Node struct {
	Path     string
	Value    string
	Children map[string]v2Node
}

func v2Dir(name string, children ...v2Node) v2Node {
	dir := v2Node{Path: name, Children: map[string]v2Node{}}
	for _, child := range children {
		dir.Children[path.Base(child.Path)] = child
	}
	return dir
}

// v2Membership encodes a v2 store with one member and no keys. etcd 3.4 and 3.5 read the
// membership from there, not from the database.
func v2Membership(self logentry.MemberInfo) ([]byte, error) {
	urls, err := json.Marshal(map[string]any{"peerURLs": self.PeerURLs})
	if err != nil {
		return nil, err
	}
	name, err := json.Marshal(map[string]any{"name": self.Name})
	if err != nil {
		return nil, err
	}
	memberPath := fmt.Sprintf("/0/members/%x", self.ID)
	member := v2Dir(memberPath,
		v2Node{Path: memberPath + "/raftAttributes", Value: string(urls)},
		v2Node{Path: memberPath + "/attributes", Value: string(name)})
	root := v2Dir("/", v2Dir("/0", v2Dir("/0/members", member)), v2Dir("/1"))
	return json.Marshal(map[string]any{"Root": root})
}
