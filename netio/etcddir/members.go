package etcddir

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"go.etcd.io/etcd/server/v3/etcdserver/api/snap/snappb"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine/logentry"
)

// Restored reports whether the directory is fresh from `etcdutl snapshot restore` or Write. Both
// write an entry of term 1 for each member, and a snapshot at the last entry.
func (d *Dir) Restored() bool {
	return d.End.Term == 1 && d.End.Index > 0 && d.startSnapshot.GetIndex() == d.End.Index
}

// Members returns all possible voters and learners according to the whole WAL, sorted by id. An
// addition counts at once, a removal once it is committed. It starts from Raft's own records, as
// the database of etcd 3.4 may list members from before a restore.
func (d *Dir) Members() ([]core.Peer, error) {
	log, members := d.log, map[uint64]core.Peer{}
	if d.Restored() { // the entries before the snapshot have names and URLs
		var err error
		if log, _, err = openWAL(d.walDir, nil); err != nil {
			return nil, err
		}
	} else if err := d.addSnapshotMembers(members); err != nil {
		return nil, err
	}
	err := log.visitEntries(log.startIndex, func(e *raftpb.Entry) error {
		if e.GetType() == raftpb.EntryNormal {
			return nil
		}
		change := &raftpb.ConfChange{}
		if e.GetType() != raftpb.EntryConfChange || proto.Unmarshal(e.GetData(), change) != nil {
			return fmt.Errorf("entry %d has an unknown type of membership change", e.GetIndex())
		}
		switch id := change.GetNodeId(); change.GetType() {
		case raftpb.ConfChangeAddNode, raftpb.ConfChangeAddLearnerNode:
			// If an applied addition is not in the database, etcd rejected it or removed the
			// member.
			if e.GetIndex() > d.Stored || d.Restored() || d.hasMember(id) {
				members[id] = peerOf(change)
			}
		case raftpb.ConfChangeRemoveNode:
			if e.GetIndex() <= max(d.Stored, log.committed) {
				delete(members, id)
			}
		}
		return nil
	})
	if self, ok := members[d.Self.ID]; ok && !d.Restored() && len(d.Self.PeerURLs) > 0 {
		self.Name, self.PeerURLs = d.Self.Name, d.Self.PeerURLs // they may have been changed
		members[d.Self.ID] = self
	}
	var peers []core.Peer
	for _, id := range slices.Sorted(maps.Keys(members)) {
		peers = append(peers, members[id])
	}
	return peers, err
}

// hasMember reports whether the database lists a member.
func (d *Dir) hasMember(id uint64) bool {
	return slices.ContainsFunc(d.members, func(m logentry.MemberInfo) bool { return m.ID == id })
}

// peerOf returns the member of a configuration change, with its name and URLs if the change has
// them.
func peerOf(change *raftpb.ConfChange) core.Peer {
	var m struct {
		Name     string   `json:"name"`
		PeerURLs []string `json:"peerURLs"`
	}
	_ = json.Unmarshal(change.GetContext(), &m) // a removal has no context
	return core.Peer{ID: port.MemberID(change.GetNodeId()), Name: m.Name, PeerURLs: m.PeerURLs}
}

// addSnapshotMembers adds the members as of the start snapshot.
func (d *Dir) addSnapshotMembers(members map[uint64]core.Peer) error {
	state := d.startSnapshot.GetConfState()
	if state == nil && d.startSnapshot.GetIndex() > 0 { // the WAL of 3.4 has no ConfState
		snapshot, err := d.readStartSnapshot()
		if err != nil {
			return fmt.Errorf("read the cluster membership: %w", err)
		}
		state = snapshot.GetMetadata().GetConfState()
	}
	for _, id := range slices.Concat(state.GetVoters(), state.GetLearners()) {
		members[id] = core.Peer{ID: port.MemberID(id)}
	}
	return nil
}

// readStartSnapshot reads the start snapshot's *.snap file.
func (d *Dir) readStartSnapshot() (*raftpb.Snapshot, error) {
	path := filepath.Join(d.snapDir, snapshotName(d.startSnapshot))
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	file, snapshot := &snappb.Snapshot{}, &raftpb.Snapshot{}
	if proto.Unmarshal(content, file) != nil ||
		snapshotChecksum(file.GetData()) != file.GetCrc() ||
		proto.Unmarshal(file.GetData(), snapshot) != nil {
		return nil, fmt.Errorf("%s is damaged", path)
	}
	return snapshot, nil
}
