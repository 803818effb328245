package offline

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/snapshot"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/store"
)

// Salvage is the intact part of damaged member data: the newest readable snapshot, and the WAL
// after it up to the first damage. As in quorumloss.go, it includes entries that the member did not
// know to be committed.
type Salvage struct {
	DataSummary
	Member  port.MemberID
	Cluster uint64
	// Damage is why the replay stopped, or nil if it read the whole WAL.
	Damage error
	// Loss lists the state's unreadable values.
	Loss statemachine.Loss

	state       *replay
	term        uint64 // highest term that the member is known to have seen
	incarnation uint64
}

// ReadIntact reads the salvageable data without modifying it, or returns ErrNothingLeft. It uses
// the disks and Scratch of ports, and KnownFormat and Limits of config.
func ReadIntact(config core.Config, ports node.Ports) (*Salvage, error) {
	re, err := newReplayer(config, ports)
	if err != nil {
		return nil, err
	}
	snapshots, err := snapshot.List(ports.SnapshotDisk)
	if err != nil {
		return nil, err
	}
	var damage error
	var lossy *snapshot.Info   // newest usable start, if it has lost values
	var lossyIndex uint64      // index that it reached
	var loss statemachine.Loss // of the last attempt
	for _, start := range slices.Backward(append([]snapshot.Info{{}}, snapshots...)) {
		if re.likelyReferencesLoss(start, loss) {
			continue
		}
		s, err := re.salvageFrom(start, newestSnapshotEnd(snapshots), nil)
		switch {
		case errors.Is(err, core.ErrOutdated) || errors.Is(err, wal.ErrIdentity):
			return nil, err // not damage: this needs a newer build, or another WAL
		case err != nil && lossy == nil:
			damage = errors.Join(damage, err)
			continue
		case err != nil:
			continue
		case s.Index > 0 && s.Index >= lossyIndex && !s.Loss.Any():
			s.Damage = errors.Join(damage, s.Damage)
			return s, nil
		case s.Index > 0 && lossy == nil:
			// the WAL after an older snapshot may have these values
			lossy, lossyIndex = &start, s.Index
		case lossy == nil:
			damage = errors.Join(damage, s.Damage)
		}
		loss = s.Loss
		s.Close() // two states may not fit in memory
	}
	if lossy == nil {
		return nil, errors.Join(ErrNothingLeft, damage)
	}
	s, err := re.salvageFrom(*lossy, newestSnapshotEnd(snapshots), nil)
	if err == nil {
		s.Damage = errors.Join(damage, s.Damage)
	}
	return s, err
}

// unreplayableEntry is an entry whose effect depends on a lost value.
type unreplayableEntry struct {
	index uint64
	err   error
}

var markSalvageStopsEarly = mark.Staged("a salvage stops before an entry that depends on a lost value")

// salvageFrom replays from a snapshot, or from the start of the WAL if start is zero. It stops
// before end, unless that is nil.
func (re *replayer) salvageFrom(
	start snapshot.Info, newest wal.LogEnd, end *unreplayableEntry,
) (_ *Salvage, err error) {
	s := &Salvage{}
	if start.Index > 0 {
		id, err := re.snapshotIdentity(start)
		if err != nil {
			return nil, err
		}
		s.Member = port.MemberID(id.Member)
		s.Cluster = id.Cluster
	}
	s.state, err = re.replayFrom(start)
	if err != nil {
		return nil, err
	}
	machine := s.state.machine
	var lastAttempted uint64
	log, err := wal.SalvageAfter(re.ports.WALDisk, start.Index, newest, func(e *raftpb.Entry) error {
		if end != nil && e.GetIndex() >= end.index {
			return nil // keep reading, to find the highest term
		}
		if last, _ := machine.Applied(); e.GetIndex() != last+1 {
			return fmt.Errorf("%w: entries %d to %d are missing", wal.ErrCorrupt, last+1, e.GetIndex()-1)
		}
		if err := re.config.CheckReadable([]*raftpb.Entry{e}); err != nil {
			return err
		}
		lastAttempted = e.GetIndex()
		return s.state.apply(e, math.MaxInt64)
	})
	s.Index, s.Term = machine.Applied()
	if readErr := s.state.readErr; readErr != nil {
		s.Close()
		return nil, readErr
	}
	if errors.As(err, new(*store.ValueError)) {
		markSalvageStopsEarly.Hit()
		s.Close()
		return re.salvageFrom(start, newest, &unreplayableEntry{lastAttempted, err})
	}
	s.Damage = errors.Join(err, log.Damage) // entries applied before an error are intact
	if end != nil {
		s.Damage = end.err
	}
	if !errors.Is(err, core.ErrOutdated) {
		s.Loss, err = s.state.findLostValues()
	}
	if err != nil {
		s.Close()
		return nil, err
	}
	if log.Identity != (wal.Identity{}) {
		s.Member = port.MemberID(log.Identity.Member)
		s.Cluster = log.Identity.Cluster
	}
	s.Revision, s.Members = machine.Revision(), machine.Members()
	s.Committed = min(max(start.Index, log.Commit), s.Index)
	s.term = max(log.Term, s.Term)
	s.incarnation = log.Incarnation
	return s, nil
}

// Close closes the value files, and releases the state.
func (s *Salvage) Close() {
	s.state.close()
	s.state.machine = nil
}

// RecoverAsNew writes the salvaged state as a new cluster, like the function RecoverAsNew. The
// Salvage must not be used afterwards.
func (s *Salvage) RecoverAsNew(opts NewClusterOptions, to node.Ports) (DataSummary, error) {
	config := s.state.config
	config.ID = s.Member
	config.ClusterID = s.Cluster
	config, err := config.WithDefaults()
	if err != nil {
		return s.DataSummary, err
	}
	err = s.writeNewCluster(config, s.state, s.term, s.incarnation+1, opts, to)
	return s.DataSummary, err
}

// StateHash returns the hash of the salvaged state.
func (s *Salvage) StateHash() uint64 { return s.state.machine.StateHash() }
