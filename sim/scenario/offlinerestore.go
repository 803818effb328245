package scenario

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/snapshot"
	"github.com/detcd/detcd/node/storage/values"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/sim/check/skips"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/sim/world/prng"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/store"
)

// At the end of a run, the offline tools create new clusters from one member's data: from a backup,
// and from its disks, where a byte of a value file may be corrupt. The tools get the members'
// memory limits.

// offlineRestore is the input of the offline tools.
type offlineRestore struct {
	config   core.Config
	disks    node.Ports
	original *statemachine.View
	// bump and start are RevisionBump and StartRevision.
	bump, start int64
}

// OfflineRestore restores and recovers new clusters offline, and checks their data.
func OfflineRestore(r *Run) {
	rng := r.World.Stream("anew")
	if !r.begin(r.Setup.Node.Limits.ValuesFrom > 0) {
		return
	}
	s := shuffled(r.Present(), rng)[0]
	restore := &offlineRestore{config: r.Setup.Node, bump: int64(rng.Below(2))}
	restore.config.ID = s.Peer.ID
	restore.disks = node.Ports{
		WALDisk: s.Host.Disk("wal").Durable(), SnapshotDisk: s.Host.Disk("snap").Durable(),
		Scratch: func() (port.File, error) { return world.NewDisk().Create("scratch", 0) },
	}
	data, err := offline.Read(restore.config, restore.disks, false)
	if err != nil {
		r.Failf("recoverability", "the disks of %s cannot be read: %v", s.Name, err)
		return
	}
	defer data.Close()
	_, isMember := data.State.Member(uint64(s.Peer.ID))
	if r.skipIf(!isMember || data.CheckComplete(false) != nil, skips.NotReached) {
		return
	}
	restore.original = data.State
	if r.World.Stream("start revision").Permille(400) {
		restore.start = 1<<53 - 1e6
	}
	if err = restore.checkRestore(rng); err == nil {
		err = restore.checkRecover(rng)
	}
	if err != nil {
		r.Fail(&cluster.Failure{
			Invariant: "a new cluster has all but what it names as lost, with its values in files",
			Message: fmt.Sprintf("from %s, with a revision bump of %d and a start at %d: %v",
				s.Name, restore.bump, restore.start, err),
		})
	}
}

// checkRestore restores a backup, and checks that a damaged copy fails verification.
func (r *offlineRestore) checkRestore(rng *prng.Source) error {
	file, err := backupOf(r.original)
	if errors.Is(err, errNoBackup) {
		return nil
	}
	saved := offline.Backup{In: bytes.NewReader(file), Size: int64(len(file)), Path: "the backup"}
	cluster := offline.NewCluster{
		ID: r.config.ClusterID, Members: []core.Peer{{ID: r.config.ID}}, RevisionBump: r.bump,
		StartRevision: r.start,
	}
	to := node.Ports{WALDisk: world.NewDisk(), SnapshotDisk: world.NewDisk()}
	err = offline.WriteInitialData(r.config, to, func(o store.External) (*statemachine.Machine, error) {
		return saved.State(cluster.RestoreHooks(o).Change)
	})
	if err == nil {
		err = r.checkState(to, statemachine.Loss{})
	}
	if err != nil {
		return fmt.Errorf("a restore: %w", err)
	}
	offset := rng.Intn(len(file))
	file[offset] ^= 1
	if rng.Permille(500) {
		saved.Size = int64(offset)
	}
	if saved.Verify() == nil {
		return fmt.Errorf("a backup verifies although it is damaged at byte %d", offset)
	}
	return nil
}

// checkRecover recovers from the disks, dropping the values that a corrupt byte has destroyed.
func (r *offlineRestore) checkRecover(rng *prng.Source) error {
	from, badFile, maxLost := r.disks, "", 0
	files, err := values.Open(from.SnapshotDisk, wal.Identity{}, values.Options{})
	if err != nil {
		return err
	}
	if all := files.List(); len(all) > 0 && rng.Permille(700) {
		f := all[rng.Intn(len(all))]
		badFile, maxLost = values.Name(f.Number), len(r.original.Extents(f.Number))
		from.SnapshotDisk = corruptDisk{Disk: from.SnapshotDisk, name: badFile, offset: rng.Between(0, f.Bytes)}
	}
	to := node.Ports{WALDisk: world.NewDisk(), SnapshotDisk: world.NewDisk()}
	opts := offline.NewClusterOptions{Cluster: r.config.ClusterID, RevisionBump: r.bump,
		StartRevision: r.start, DropLost: true}
	result, err := offline.RecoverAsNew(r.config, from, opts, to)
	switch {
	case badFile != "" && errors.As(err, new(*store.ValueError)) && result.Index == 0:
		err = nil // an entry depends on the value
	case err == nil && (len(result.Dropped.Values) > maxLost || badFile == "" && result.Dropped.Any()):
		err = fmt.Errorf("at most %d values are damaged, but it reports that %v",
			maxLost, &result.Dropped)
	case err == nil:
		err = r.checkState(to, result.Dropped)
	}
	if err != nil {
		err = fmt.Errorf("a recovery, with a bad byte in %q: %w", badFile, err)
	}
	return errors.Join(err, files.Close())
}

// checkState compares a new cluster's data with the old state.
func (r *offlineRestore) checkState(to node.Ports, dropped statemachine.Loss) error {
	data, err := offline.Read(r.config, to, false)
	if err != nil {
		return err
	}
	defer data.Close()
	if err := errors.Join(data.CheckComplete(false), data.Check()); err != nil {
		return err
	}
	want, err := liveKeys(r.original)
	got, readErr := liveKeys(data.State)
	if err = errors.Join(err, readErr); err != nil {
		return err
	}
	want = slices.DeleteFunc(want, func(kv *mvccpb.KeyValue) bool {
		return slices.ContainsFunc(dropped.Values, func(v statemachine.LostValue) bool {
			return v.Present && bytes.Equal(v.Key, kv.GetKey()) && v.Revision.Main == kv.GetModRevision()
		})
	})
	if !slices.EqualFunc(got, want, func(a, b *mvccpb.KeyValue) bool { return proto.Equal(a, b) }) {
		return fmt.Errorf("it has %v, and should have %v", got, want)
	}
	if v := data.State; r.start > 0 && (v.CompactRevision() < r.start ||
		v.Revision() != r.start && !dropped.Any()) {
		return fmt.Errorf("it begins at revision %d, compacted at %d",
			v.Revision(), v.CompactRevision())
	}
	if r.bump == 0 && r.start == 0 && !dropped.Any() {
		wantHash, _, _ := r.original.HashKV(0) // cannot fail at the current revision
		if gotHash, _, _ := data.State.HashKV(0); gotHash != wantHash {
			return errors.New("its revision history has another hash")
		}
	}
	return r.checkSnapshotLayout(to.SnapshotDisk, data.Index, data.Term)
}

func liveKeys(v *statemachine.View) ([]*mvccpb.KeyValue, error) {
	all, err := v.Range(&pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}})
	if err == nil {
		err = all.Load()
	}
	if err != nil {
		return nil, err
	}
	return all.Response().GetKvs(), nil
}

// checkSnapshotLayout checks that the snapshot loads, and has no large values inline.
func (r *offlineRestore) checkSnapshotLayout(d port.Disk, index, term uint64) error {
	files, err := values.Open(d, wal.Identity{}, values.Options{})
	if err != nil {
		return err
	}
	outside := store.External{From: r.config.Limits.ValuesFrom, Files: files}
	machine, _, err := snapshot.LoadWith(d, wal.SnapshotMark{Index: index, Term: term}, format.Newest, outside)
	if err == nil && machine.ValuesInMemory() > 0 {
		err = fmt.Errorf("its snapshot has %d bytes of large values inline", machine.ValuesInMemory())
	}
	return errors.Join(err, files.Close())
}
