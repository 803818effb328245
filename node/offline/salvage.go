package offline

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/snapshot"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/statemachine"
)

// Salvage is what is intact on a member's disks, where a start refuses them as damaged: the newest
// snapshot that can be read, and the log after it up to the first damage. As in all of surgery.go,
// the entries of which the member did not know that they are committed count.
type Salvage struct {
	Remains
	Member  port.MemberID
	Cluster uint64
	// Damage is why there is no more. Nil: the log was read to its end.
	Damage error
	// Loss are the values of that state that can't be read.
	Loss statemachine.Loss

	state       *replay
	term        uint64 // the highest that the member is known to have heard of
	incarnation uint64
}

// ReadIntact reads what is intact, and changes nothing. Of ports it uses the disks and the scratch, of
// config the format version that is known and the limits. ErrNothingLeft: there is nothing.
func ReadIntact(config node.Config, ports node.Ports) (*Salvage, error) {
	c, err := newReplayer(config, ports)
	if err != nil {
		return nil, err
	}
	snapshots, err := snapshot.List(ports.SnapshotDisk)
	if err != nil {
		return nil, err
	}
	var damage error
	var lossy *snapshot.Info   // the newest beginning that leads anywhere, if it has lost values
	var lossyIndex uint64      // by it
	var loss statemachine.Loss // of the last one that was tried
	for _, start := range slices.Backward(append([]snapshot.Info{{}}, snapshots...)) {
		if c.likelyReferencesLoss(start, loss) {
			continue
		}
		s, err := c.salvageFrom(start, newestSnapshotEnd(snapshots), nil)
		switch {
		case errors.Is(err, node.ErrOutdated) || errors.Is(err, wal.ErrIdentity):
			return nil, err // nothing is damaged: it takes a newer build, or another log
		case err != nil && lossy == nil:
			damage = errors.Join(damage, err)
			continue
		case err != nil:
			continue
		case s.Index > 0 && s.Index >= lossyIndex && !s.Loss.Any():
			s.Damage = errors.Join(damage, s.Damage)
			return s, nil
		case s.Index > 0 && lossy == nil:
			lossy, lossyIndex = &start, s.Index // the log after an older one may have these values
		case lossy == nil:
			damage = errors.Join(damage, s.Damage)
		}
		loss = s.Loss
		s.Close() // there may be no memory for two states
	}
	if lossy == nil {
		return nil, errors.Join(ErrNothingLeft, damage)
	}
	s, err := c.salvageFrom(*lossy, newestSnapshotEnd(snapshots), nil)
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

var markSalvageStopsEarly = mark.Staged("what is intact ends before an entry that depends on a lost value")

// salvageFrom begins with a snapshot, or with the beginning of the log. It ends before end, unless
// that is nil.
func (c *replayer) salvageFrom(
	start snapshot.Info, newest wal.LogEnd, end *unreplayableEntry,
) (_ *Salvage, err error) {
	s := &Salvage{}
	if start.Index > 0 {
		id, err := c.snapshotIdentity(start)
		if err != nil {
			return nil, err
		}
		s.Member, s.Cluster = port.MemberID(id.Member), id.Cluster
	}
	if s.state, err = c.replayFrom(start); err != nil {
		return nil, err
	}
	machine := s.state.machine
	var lastAttempted uint64 // the last entry that was
	log, err := wal.SalvageAfter(c.ports.WALDisk, start.Index, newest, func(e *raftpb.Entry) error {
		if end != nil && e.GetIndex() >= end.index {
			return nil // the rest of the log still tells terms
		}
		if last, _ := machine.Applied(); e.GetIndex() != last+1 {
			return fmt.Errorf("%w: entries %d to %d are missing", wal.ErrCorrupt, last+1, e.GetIndex()-1)
		}
		if err := c.config.CheckReadable([]*raftpb.Entry{e}); err != nil {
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
	if errors.As(err, new(*statemachine.ValueError)) {
		markSalvageStopsEarly.Hit()
		s.Close()
		return c.salvageFrom(start, newest, &unreplayableEntry{lastAttempted, err})
	}
	s.Damage = errors.Join(err, log.Damage) // what was applied before an error is intact
	if end != nil {
		s.Damage = end.err
	}
	if !errors.Is(err, node.ErrOutdated) {
		s.Loss, err = s.state.findLostValues()
	}
	if err != nil {
		s.Close()
		return nil, err
	}
	if log.Identity != (wal.Identity{}) {
		s.Member, s.Cluster = port.MemberID(log.Identity.Member), log.Identity.Cluster
	}
	s.Revision, s.Members = machine.Revision(), machine.Members()
	s.Committed = min(max(start.Index, log.Commit), s.Index)
	s.term, s.incarnation = max(log.Term, s.Term), log.Incarnation
	return s, nil
}

// Close closes the files in which the state has values, and lets go of it.
func (s *Salvage) Close() {
	s.state.close()
	s.state.machine = nil
}

// Refound writes what is intact as the beginning of a new cluster, as the function Refound does
// with all that a member has. Salvage must not be used after that.
func (s *Salvage) Refound(opts Refounding, to node.Ports) (Remains, error) {
	config := s.state.config
	config.ID, config.ClusterID = s.Member, s.Cluster
	config, err := config.WithDefaults()
	if err != nil {
		return s.Remains, err
	}
	err = s.writeNewCluster(config, s.state, s.term, s.incarnation+1, opts, to)
	return s.Remains, err
}

// StateHash is the hash of the state that is intact.
func (s *Salvage) StateHash() uint64 { return s.state.machine.StateHash() }
