package playground

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/fault"
	"github.com/detcd/detcd/sim/scenario"
	"github.com/detcd/detcd/statemachine"
)

// prepareSnapshotCall prepares a Snapshot call that returns the backup in one response.
func prepareSnapshotCall(c *client.Connection) *client.Call {
	call := c.Prepare(maxDuration, &pb.SnapshotRequest{}, func(client.Reply) {})
	var blob []byte
	call.Hears = func(m proto.Message) { // the last message becomes the response
		chunk := m.(*pb.SnapshotResponse)
		blob = append(blob, chunk.Blob...)
		chunk.Blob = blob
	}
	return call
}

// Restore restores a wiped member from a backup. The first restore creates a new cluster, so all
// members must be down and wiped. They keep their names and addresses.
func (s *Session) Restore(member string, file []byte) error {
	target, err := s.replica(member)
	if err != nil {
		return err
	}
	hasData := func(s *cluster.Replica) bool { return s.Process != nil || s.Reverted == nil && !s.Removed }
	switch {
	case hasData(target) || target.Removed:
		return fmt.Errorf("the data directory of %s is not empty: wipe it first", member)
	case !slices.ContainsFunc(s.run.Replicas, hasData):
		if err := s.prepareRestore(file); err != nil {
			return err
		}
	case !bytes.Equal(file, s.restoredBackup) || fault.DisksOf(target).Known:
		return errors.New("a restore creates a new cluster: wipe all members, then restore each from the same backup")
	}
	s.recorder.recordManual("mend", member, member+" is restored from the backup.")
	fault.RevertDisks(target)
	return nil
}

// prepareRestore builds every member's disks from a backup, and keeps them aside for Restore.
func (s *Session) prepareRestore(file []byte) error {
	r, log := s.run, s.checker.backupLogs[string(file)]
	backup := offline.Backup{In: bytes.NewReader(file), Size: int64(len(file)), Path: "the backup"}
	if err := backup.Verify(); err != nil {
		return err
	}
	var backupIndex uint64
	if _, err := backup.State(func(state *statemachine.Imported) error {
		backupIndex = state.Index
		return nil
	}); err != nil {
		return err
	}
	s.checkHistory()
	r.Setup.Node.ClusterID++
	var founders []core.Peer
	for _, replica := range r.Present() {
		founders = append(founders, replica.Peer)
	}
	var machine *statemachine.Machine
	for _, replica := range r.Replicas {
		if replica.Removed {
			replica.Gone = true
			replica.Absent = true
			continue
		}
		fault.RepairDisks(replica)
		replica.Host.Wipe() // a refused start may have left files
		var err error
		machine, err = scenario.Restore(replica, file, founders, offline.Revisions{})
		if err != nil {
			return err
		}
		fault.DisksOf(replica).Known = false
		replica.Reverted = replica.Host.Wipe()
	}
	s.restoredBackup = file
	afterBackup := func(a observed.Applied) bool { return a.Index > backupIndex }
	s.resetChecks(machine, slices.DeleteFunc(slices.Clone(log), afterBackup))
	return nil
}

// resetChecks restarts the checks for a restored cluster. The requests that the backup should
// contain count as its first entry, so later responses verify the backup.
func (s *Session) resetChecks(initial *statemachine.Machine, restored []observed.Applied) {
	r, h := s.run, &s.checker
	index, _ := initial.Applied()
	h.firstOp = len(r.Clients.History)
	h.firstWatch = len(r.Clients.Watches)
	h.explanation = ""
	for i := range restored {
		restored[i].Index = index
		restored[i].Position = uint32(i)
		h.restored[restored[i].Request] = true
	}
	r.Checks.Reset(initial.Published(), restored)
}
