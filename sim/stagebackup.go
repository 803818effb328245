package sim

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/statemachine"
)

// wholeBackup is a call whose answer is a backup in one piece.
func wholeBackup(c *connection) *errand {
	e := c.visitor(stageLasts, &pb.SnapshotRequest{}, func(reply) {})
	var whole []byte
	e.hears = func(m proto.Message) { // the last message is the answer
		piece := m.(*pb.SnapshotResponse)
		whole = append(whole, piece.Blob...)
		piece.Blob = whole
	}
	return e
}

// Restore gives a wiped member the data of a backup. The first one begins a new cluster, so all
// must be down and wiped then. Its members have the names and addresses of the old ones.
func (s *Stage) Restore(member string, file []byte) error {
	one, err := s.seat(member)
	if err != nil {
		return err
	}
	used := func(s *seat) bool { return s.now != nil || s.restore == nil && !s.removed }
	switch {
	case used(one) || one.removed:
		return fmt.Errorf("the data directory of %s is not empty: wipe it first", member)
	case !slices.ContainsFunc(s.run.seats, used):
		if err := s.beginWith(file); err != nil {
			return err
		}
	case !bytes.Equal(file, s.restored) || one.known:
		return errors.New("a restore begins a new cluster: wipe all members first, and give each the same backup")
	}
	s.camera.byHand("mend", member, member+" gets a data directory that is made of the backup.")
	one.putDisksBack()
	return nil
}

// beginWith makes each member's disks of a backup, and keeps them aside until it is restored.
func (s *Stage) beginWith(file []byte) error {
	r, log := s.run, s.jury.logs[string(file)]
	backup := offline.Backup{In: bytes.NewReader(file), Size: int64(len(file)), Path: "the backup"}
	if err := backup.Verify(); err != nil {
		return err
	}
	cluster := offline.NewCluster{ID: r.setup.Node.ClusterID + 1}
	for _, seat := range r.present() {
		cluster.Members = append(cluster.Members, seat.peer)
	}
	var upTo uint64
	var machine *statemachine.Machine
	build := func(o statemachine.Outside) (_ *statemachine.Machine, err error) {
		machine, err = backup.State(func(state *statemachine.Imported) error {
			upTo = state.Index
			return cluster.Beginning(o).Change(state)
		})
		return machine, err
	}
	for _, seat := range r.seats {
		if seat.removed {
			seat.gone, seat.absent = true, true
		} else if err := seat.writeBeginning(cluster.ID, build); err != nil {
			return err
		}
	}
	s.judge()
	s.restored, r.setup.Node.ClusterID = file, cluster.ID
	s.checkAnew(machine, slices.DeleteFunc(slices.Clone(log), func(a linearizability.Applied) bool { return a.Index > upTo }))
	return nil
}

func (s *seat) writeBeginning(cluster uint64, build func(statemachine.Outside) (*statemachine.Machine, error)) error {
	config := s.run.setup.Node
	config.ID, config.ClusterID, config.Bootstrap = s.peer.ID, cluster, nil
	s.repairDisks()
	s.host.Wipe() // of what a refused start has left
	s.host.Begin()
	err := node.WriteBeginning(config, node.Ports{WALDisk: s.host.Disk("wal"), SnapshotDisk: s.host.Disk("snap")}, build)
	s.host.Crash(false)
	s.restore, s.known = s.host.Wipe(), false
	return err
}

// checkAnew begins the checks of a new cluster. All requests that the backup should hold count as
// its first entry, so later answers show whether it did.
func (s *Stage) checkAnew(begins *statemachine.Machine, held []linearizability.Applied) {
	r, j := s.run, &s.jury
	index, _ := begins.Applied()
	j.ops, j.watches, j.excuse = len(r.history), len(r.watches), ""
	for i := range held {
		held[i].Index, held[i].Position = index, uint32(i)
		j.inherited[held[i].Request] = true
	}
	c := newChecks(r)
	c.log, c.next, c.format, c.headers.Cluster = held, index+1, begins.Format(), r.setup.Node.ClusterID
	c.first, c.signed, c.turns.sizes = make([]linearizability.Moment, index), make([]bool, index), make([]int, index)
	r.checks = c
}
