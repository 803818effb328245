package stage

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
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/fault"
	"github.com/detcd/detcd/sim/scenario"
	"github.com/detcd/detcd/statemachine"
)

// wholeBackup is a call whose answer is a backup in one piece.
func wholeBackup(c *client.Connection) *client.Call {
	e := c.Prepare(stageLasts, &pb.SnapshotRequest{}, func(client.Reply) {})
	var whole []byte
	e.Hears = func(m proto.Message) { // the last message is the answer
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
	used := func(s *cluster.Seat) bool { return s.Process != nil || s.PutBack == nil && !s.Removed }
	switch {
	case used(one) || one.Removed:
		return fmt.Errorf("the data directory of %s is not empty: wipe it first", member)
	case !slices.ContainsFunc(s.run.Seats, used):
		if err := s.beginWith(file); err != nil {
			return err
		}
	case !bytes.Equal(file, s.restored) || fault.DisksOf(one).Known:
		return errors.New("a restore creates a new cluster: wipe all members, then restore each from the same backup")
	}
	s.camera.byHand("mend", member, member+" is restored from the backup.")
	fault.PutDisksBack(one)
	return nil
}

// beginWith makes each member's disks of a backup, and keeps them aside until it is restored.
func (s *Stage) beginWith(file []byte) error {
	r, log := s.run, s.jury.logs[string(file)]
	backup := offline.Backup{In: bytes.NewReader(file), Size: int64(len(file)), Path: "the backup"}
	if err := backup.Verify(); err != nil {
		return err
	}
	var upTo uint64
	if _, err := backup.State(func(state *statemachine.Imported) error {
		upTo = state.Index
		return nil
	}); err != nil {
		return err
	}
	s.judge()
	r.Setup.Node.ClusterID++
	var founders []node.Peer
	for _, seat := range r.Present() {
		founders = append(founders, seat.Peer)
	}
	var machine *statemachine.Machine
	for _, seat := range r.Seats {
		if seat.Removed {
			seat.Gone, seat.Absent = true, true
			continue
		}
		fault.RepairDisks(seat)
		seat.Host.Wipe() // of what a refused start has left
		var err error
		if machine, err = scenario.Restore(seat, file, founders, 0); err != nil {
			return err
		}
		seat.PutBack, fault.DisksOf(seat).Known = seat.Host.Wipe(), false
	}
	s.restored = file
	s.checkAnew(machine, slices.DeleteFunc(slices.Clone(log), func(a linearizability.Applied) bool { return a.Index > upTo }))
	return nil
}

// checkAnew begins the checks of a new cluster. All requests that the backup should hold count as
// its first entry, so later answers show whether it did.
func (s *Stage) checkAnew(begins *statemachine.Machine, held []linearizability.Applied) {
	r, j := s.run, &s.jury
	index, _ := begins.Applied()
	j.ops, j.watches, j.excuse = len(r.Clients.History), len(r.Clients.Watches), ""
	for i := range held {
		held[i].Index, held[i].Position = index, uint32(i)
		j.inherited[held[i].Request] = true
	}
	r.Checks.BeginAnew(begins.Published(), held)
}
