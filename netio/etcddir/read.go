package etcddir

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/netio/disk"
	"github.com/detcd/detcd/node/backup/etcddb"
	"github.com/detcd/detcd/node/storage/datadir"
	detcdwal "github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
)

// Dir is an open data directory of a stopped etcd.
type Dir struct {
	// Self is the directory's member, as far as its own data shows.
	Self logentry.MemberInfo
	// Stored is the index of the last entry applied to the database.
	Stored uint64
	// End is the WAL's last entry. In a cluster, the directory with the latest one has all
	// acknowledged writes.
	End             detcdwal.LogEnd
	clusterID       uint64
	members         []logentry.MemberInfo // from the database
	snapDir, walDir string
	startSnapshot   *walpb.Snapshot // the WAL is read from here
	file            *os.File
	database        *etcddb.File
	log             *etcdWAL
	lock            io.Closer
}

// ErrNoDir is returned for a path that is not an etcd data directory.
var ErrNoDir = errors.New("not an etcd data directory")

// Open opens a data directory of etcd 3.4 to 3.7. walDir is its separate WAL directory, if any.
// etcd cannot start there until Close.
func Open(dataDir, walDir string) (_ *Dir, err error) {
	snap := filepath.Join(dataDir, "member", "snap")
	if walDir == "" {
		walDir = filepath.Join(dataDir, "member", "wal")
	}
	path := filepath.Join(snap, "db")
	if _, err := os.Stat(path); err != nil {
		return nil, fmt.Errorf("%s: %w: %w", dataDir, ErrNoDir, err)
	}
	if datadir.IsGuard(disk.System, path) {
		return nil, fmt.Errorf("%s: %w, but a detcd one", dataDir, ErrNoDir)
	}
	d := &Dir{snapDir: snap, walDir: walDir}
	d.lock, err = disk.OpenShared(path)
	if errors.Is(err, disk.ErrLocked) {
		return nil, fmt.Errorf("%s: %w: stop etcd first", dataDir, disk.ErrLocked)
	} else if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, d.Close())
		}
	}()
	snapshots, err := wal.ValidSnapshotEntries(zap.NewNop(), walDir)
	if err != nil {
		return nil, fmt.Errorf("read etcd's WAL in %s: %w", walDir, err)
	}
	summary, err := d.openDatabase(path)
	if err == nil && len(snapshots) > 0 && snapshots[len(snapshots)-1].GetIndex() > summary.Index {
		// etcd exited before it replaced the database with its leader's snapshot.
		summary, err = d.openDatabase(filepath.Join(snap, fmt.Sprintf("%016x.snap.db", snapshots[len(snapshots)-1].GetIndex())))
	}
	if err != nil {
		return nil, err
	}
	d.Stored = summary.Index
	d.members = summary.Members
	for _, snapshot := range snapshots {
		if snapshot.GetIndex() <= d.Stored {
			d.startSnapshot = snapshot
		}
	}
	if err := d.readWAL(); err != nil {
		return nil, fmt.Errorf("read etcd's WAL in %s: %w", walDir, err)
	}
	return d, nil
}

// openDatabase opens a database file, and closes the previous one.
func (d *Dir) openDatabase(path string) (summary *statemachine.Imported, err error) {
	if d.file != nil {
		_ = d.file.Close() // read-only
	}
	d.file, err = os.Open(path)
	if err != nil {
		return nil, err
	}
	info, err := d.file.Stat()
	if err != nil {
		return nil, err
	}
	d.database, err = etcddb.Open(d.file, info.Size())
	if err == nil {
		summary, err = d.database.Metadata()
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return summary, nil
}

// readWAL reads the WAL from the start snapshot, which is not later than the database.
func (d *Dir) readWAL() error {
	log, metadata, err := openWAL(d.walDir, d.startSnapshot)
	if err != nil {
		return err
	}
	d.log = log
	d.End = log.end
	var walMetadata pb.Metadata
	if err := proto.Unmarshal(metadata, &walMetadata); err != nil {
		return fmt.Errorf("invalid WAL metadata: %w", err)
	}
	d.Self.ID, d.clusterID = walMetadata.GetNodeID(), walMetadata.GetClusterID()
	if i := slices.IndexFunc(d.members, func(m logentry.MemberInfo) bool { return m.ID == d.Self.ID }); i >= 0 {
		d.Self = d.members[i]
	}
	if d.End.Index < d.Stored {
		return fmt.Errorf("it ends with entry %d, and the database has entry %d", d.End.Index, d.Stored)
	}
	return log.visitEntries(d.Stored, func(e *raftpb.Entry) error {
		d.updateSelf(e)
		return nil
	})
}

// updateSelf applies an entry's changes to this member's name and peer URLs.
func (d *Dir) updateSelf(e *raftpb.Entry) {
	if e.GetType() == raftpb.EntryNormal {
		r := &pb.InternalRaftRequest{}
		if proto.Unmarshal(e.GetData(), r) == nil && r.GetClusterMemberAttrSet().GetMember_ID() == d.Self.ID {
			d.Self.Name = r.GetClusterMemberAttrSet().GetMemberAttributes().GetName()
		}
		return
	}
	change := &raftpb.ConfChange{}
	if proto.Unmarshal(e.GetData(), change) != nil || change.GetNodeId() != d.Self.ID {
		return
	}
	if m := peerOf(change); len(m.PeerURLs) > 0 {
		d.Self.PeerURLs = m.PeerURLs
		if m.Name != "" {
			d.Self.Name = m.Name
		}
	}
}

// Close releases the lock, so that etcd can start again.
func (d *Dir) Close() error {
	if d.file != nil {
		_ = d.file.Close() // read-only
	}
	return d.lock.Close()
}

// importDatabase builds a state from the database alone.
func (d *Dir) importDatabase(change func(*statemachine.Imported) error) (*statemachine.Machine, error) {
	m, err := d.database.Import(change)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", d.file.Name(), err)
	}
	return m, nil
}

// State builds a state from the database and the WAL. change is passed to etcddb.File.Import, and
// must set the new cluster's members.
//
// All entries are applied, even those not marked as committed. etcd records the commit index
// shortly after it acknowledges a write, so they may have been acknowledged. The others belong to
// requests whose clients do not know the outcome.
func (d *Dir) State(change func(*statemachine.Imported) error) (*statemachine.Machine, error) {
	m, err := d.importDatabase(change)
	if err != nil {
		return nil, err
	}
	initial := m.Published()
	index, term := initial.Applied()
	members, confState := initial.Members(), initial.ConfState()
	re := newReplayer(m, members[0].ID)
	if err := d.log.visitEntries(d.Stored, func(e *raftpb.Entry) error {
		if e.GetType() != raftpb.EntryNormal {
			return nil
		}
		if err := re.apply(e); err != nil {
			return fmt.Errorf("only etcd can apply entry %d of its WAL, because %w. Restart "+
				"etcd, and migrate with a snapshot: see docs/migration.md",
				e.GetIndex(), err)
		}
		return errors.Join(m.Undecided(), m.Shrink())
	}); err != nil {
		return nil, err
	}
	// Remove all traces of the replay.
	m.RecoverAsNew(members, confState)
	m.Rebase(index, term)
	m.Publish()
	return m, nil
}
