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
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/snapshot"
	"github.com/detcd/detcd/node/values"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/internal/verdict"
	"github.com/detcd/detcd/sim/prng"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// At the end of a run, tools begin new clusters with one member's data: with a backup of it, and
// with its disks, on which a byte of a file of values may have gone bad. They have as little memory
// as the members.

// anew is the data that the tools begin with.
type anew struct {
	config node.Config
	from   node.Ports
	was    *statemachine.View
	bump   int64
}

// BeginsAnew begins the new clusters, and looks at what they have.
func BeginsAnew(r *Run) {
	chance := r.World.Stream("anew")
	if !r.begin(r.Setup.Node.Limits.ValuesFrom > 0) {
		return
	}
	s := shuffled(r.Present(), chance)[0]
	a := &anew{config: r.Setup.Node, bump: int64(chance.Below(2))}
	a.config.ID = s.Peer.ID
	a.from = node.Ports{
		WALDisk: s.Host.Disk("wal").Durable(), SnapshotDisk: s.Host.Disk("snap").Durable(),
		Scratch: func() (port.File, error) { return world.NewDisk().Create("scratch", 0) },
	}
	held, err := offline.Read(a.config, a.from, false)
	if err != nil {
		r.Failf("recoverability", "the disks of %s cannot be read: %v", s.Name, err)
		return
	}
	defer held.Close()
	_, member := held.State.Member(uint64(s.Peer.ID))
	if r.skipIf(!member || held.Whole(false) != nil, verdict.NotReached) {
		return
	}
	a.was = held.State
	if err = a.restore(chance); err == nil {
		err = a.recover(chance)
	}
	if err != nil {
		r.Fail(&cluster.Failure{
			Promise: "a new cluster has all but what it names as lost, with its values in files",
			Story:   fmt.Sprintf("of %s, %d revisions later: %v", s.Name, a.bump, err),
		})
	}
}

// restore restores a backup, and a damaged copy of it, which must be refused.
func (a *anew) restore(chance *prng.Source) error {
	file, err := backupOf(a.was)
	if errors.Is(err, errNoBackup) {
		return nil
	}
	saved := offline.Backup{In: bytes.NewReader(file), Size: int64(len(file)), Path: "the backup"}
	cluster := offline.NewCluster{
		ID: a.config.ClusterID, Members: []node.Peer{{ID: a.config.ID}}, RevisionBump: uint64(a.bump),
	}
	to := node.Ports{WALDisk: world.NewDisk(), SnapshotDisk: world.NewDisk()}
	err = offline.WriteBeginning(a.config, to, func(o statemachine.Outside) (*statemachine.Machine, error) {
		return saved.State(cluster.Beginning(o).Change)
	})
	if err == nil {
		err = a.check(to, statemachine.Loss{}, true)
	}
	if err != nil {
		return fmt.Errorf("a restore: %w", err)
	}
	at := chance.Intn(len(file))
	file[at] ^= 1
	if chance.Permille(500) {
		saved.Size = int64(at)
	}
	if saved.Verify() == nil {
		return fmt.Errorf("a backup verifies although it is damaged at byte %d", at)
	}
	return nil
}

// recover does without what a bad byte has cost.
func (a *anew) recover(chance *prng.Source) error {
	from, bad, exposed := a.from, "", 0
	files, err := values.Open(from.SnapshotDisk, wal.Identity{}, values.Options{})
	if err != nil {
		return err
	}
	if all := files.List(); len(all) > 0 && chance.Permille(700) {
		f := all[chance.Intn(len(all))]
		bad, exposed = values.Name(f.Number), len(a.was.Pieces(f.Number))
		from.SnapshotDisk = rotten{Disk: from.SnapshotDisk, name: bad, at: chance.Between(0, f.Bytes)}
	}
	to := node.Ports{WALDisk: world.NewDisk(), SnapshotDisk: world.NewDisk()}
	how := offline.Refounding{Cluster: a.config.ClusterID, RevisionBump: a.bump, DropLost: true}
	left, err := offline.Refound(a.config, from, how, to)
	switch {
	case bad != "" && errors.As(err, new(*statemachine.ValueError)) && left.Index == 0:
		err = nil // an entry depends on the value
	case err == nil && (len(left.Dropped.Values) > exposed || bad == "" && left.Dropped.Any()):
		err = fmt.Errorf("at most %d values are damaged, and it says that %v",
			exposed, &left.Dropped)
	case err == nil:
		err = a.check(to, left.Dropped, a.was.Format() >= format.ValueFiles)
	}
	if err != nil {
		err = fmt.Errorf("a recovery, with a bad byte in %q: %w", bad, err)
	}
	return errors.Join(err, files.Close())
}

// check compares a new cluster's data with the old state.
func (a *anew) check(to node.Ports, dropped statemachine.Loss, filed bool) error {
	held, err := offline.Read(a.config, to, false)
	if err != nil {
		return err
	}
	defer held.Close()
	if err := errors.Join(held.Whole(false), held.Check()); err != nil {
		return err
	}
	want, err := presentKeys(a.was)
	has, unread := presentKeys(held.State)
	if err = errors.Join(err, unread); err != nil {
		return err
	}
	want = slices.DeleteFunc(want, func(kv *mvccpb.KeyValue) bool {
		return slices.ContainsFunc(dropped.Values, func(v statemachine.LostValue) bool {
			return v.Present && bytes.Equal(v.Key, kv.GetKey()) && v.Revision.Main == kv.GetModRevision()
		})
	})
	if !slices.EqualFunc(has, want, func(a, b *mvccpb.KeyValue) bool { return proto.Equal(a, b) }) {
		return fmt.Errorf("it has %v, and should have %v", has, want)
	}
	if a.bump == 0 && !dropped.Any() {
		was, _, _ := a.was.HashKV(0) // that of the head never fails
		if is, _, _ := held.State.HashKV(0); is != was {
			return errors.New("it has another history")
		}
	}
	return a.checkForm(to.SnapshotDisk, held.Index, held.Term, filed)
}

func presentKeys(v *statemachine.View) ([]*mvccpb.KeyValue, error) {
	all, err := v.Range(&pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}})
	if err == nil {
		err = all.Load()
	}
	if err != nil {
		return nil, err
	}
	return all.Response().GetKvs(), nil
}

// checkForm refuses a snapshot that has large values whole, where they should be in files.
func (a *anew) checkForm(d port.Disk, index, term uint64, filed bool) error {
	files, err := values.Open(d, wal.Identity{}, values.Options{})
	if err != nil {
		return err
	}
	outside := statemachine.Outside{From: a.config.Limits.ValuesFrom, Files: files}
	machine, _, err := snapshot.LoadWith(d, wal.SnapshotMark{Index: index, Term: term}, format.Newest, outside)
	if err == nil && filed && machine.ValuesInMemory() > 0 {
		err = fmt.Errorf("its snapshot has %d bytes of large values whole", machine.ValuesInMemory())
	}
	return errors.Join(err, files.Close())
}
