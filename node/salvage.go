package node

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/snapshot"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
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

	config      Config
	machine     *statemachine.Machine
	term        uint64 // the highest that the member is known to have heard of
	incarnation uint64
}

// CheckStart returns the error with which Open would refuse a member's disks, and changes nothing.
// Like Open, it applies no entry. Of ports it uses the disks.
func CheckStart(config Config, ports Ports) error {
	config, err := config.WithDefaults()
	if err != nil {
		return err
	}
	found, err := readLog(config, ports)
	if err != nil {
		return err
	}
	_, err = (&core{config: config, ports: ports}).loadRecovered(found.Recovered())
	return errors.Join(err, found.Close())
}

// ReadIntact reads what is intact, and changes nothing. Of ports it uses the disks, of config the
// format version that is known. ErrNothingLeft: there is nothing.
func ReadIntact(config Config, ports Ports) (*Salvage, error) {
	defaulted(&config.KnownFormat, format.Newest)
	c := &core{config: config, ports: ports}
	snapshots, err := snapshot.List(ports.SnapshotDisk)
	if err != nil {
		return nil, err
	}
	var damage error
	for _, begin := range slices.Backward(append([]snapshot.Info{{}}, snapshots...)) {
		s, err := c.salvageFrom(begin)
		if errors.Is(err, ErrOutdated) || errors.Is(err, wal.ErrIdentity) {
			return nil, err // nothing is damaged: it takes a newer build, or another log
		}
		if err == nil {
			if err = s.Damage; s.Index > 0 {
				s.Damage = errors.Join(damage, err)
				return s, nil
			}
		}
		damage = errors.Join(damage, err)
	}
	return nil, errors.Join(ErrNothingLeft, damage)
}

// salvageFrom begins with a snapshot, or with the beginning of the log.
func (c *core) salvageFrom(begin snapshot.Info) (*Salvage, error) {
	s := &Salvage{machine: statemachine.New(), config: c.config}
	if begin.Index > 0 {
		id, err := c.ownerOf(begin)
		if err != nil {
			return nil, err
		}
		s.Member, s.Cluster = port.MemberID(id.Member), id.Cluster
		if s.machine, err = c.loadSnapshot(begin.Index, begin.Term); err != nil {
			return nil, c.readableSnapshot(err)
		}
	}
	log, err := wal.Salvage(c.ports.WALDisk, begin.Index, func(e *raftpb.Entry) error {
		if last, _ := s.machine.Applied(); e.GetIndex() != last+1 {
			return fmt.Errorf("%w: entries %d to %d are missing", wal.ErrCorrupt, last+1, e.GetIndex()-1)
		}
		if err := c.checkReadable([]*raftpb.Entry{e}); err != nil {
			return err
		}
		err := c.applyTo(s.machine, e, math.MaxInt64)
		for s.machine.CompactStep(compactAtOnce) { // else everything that there ever was would stay in memory
			continue
		}
		return err
	})
	if errors.Is(err, ErrOutdated) {
		return nil, err
	}
	s.Damage = errors.Join(err, log.Damage) // what was applied before an error is intact
	if log.Identity != (wal.Identity{}) {
		s.Member, s.Cluster = port.MemberID(log.Identity.Member), log.Identity.Cluster
	}
	s.Revision, s.Members = s.machine.Revision(), s.machine.Members()
	s.Index, s.Term = s.machine.Applied()
	s.Committed = min(max(begin.Index, log.Commit), s.Index)
	s.term, s.incarnation = max(log.Term, s.Term), log.Incarnation
	return s, nil
}

// Refound writes what is intact as the beginning of a new cluster, as the function Refound does
// with all that a member has. Salvage must not be used after that.
func (s *Salvage) Refound(how Refounding, to Ports) (Remains, error) {
	config := s.config
	config.ID, config.ClusterID = s.Member, s.Cluster
	config, err := config.WithDefaults()
	if err != nil {
		return s.Remains, err
	}
	return s.Remains, s.refound(config, s.machine, s.term, s.incarnation+1, how, to)
}

// StateHash is the hash of the state that is intact.
func (s *Salvage) StateHash() uint64 { return s.machine.StateHash() }
