package node

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/readonly"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/statemachine"
)

// Open brings a member to life from what its disks hold, or, if they hold nothing, as a founding member of a new cluster. It reads the
// disks and blocks meanwhile. It returns an error, with both disks as they were, when they hold something that can't be right (see
// wal.ErrCorrupt), when something is missing (see ErrLogMissing), or when they belong to another member. The driver ends a turn after it.
func Open(config Config, ports Ports) (*Member, error) {
	config, err := config.WithDefaults()
	if err != nil {
		return nil, err
	}
	if ports.Observer == nil {
		ports.Observer = Ignore{}
	}
	if ports.HistoryLane == nil {
		ports.HistoryLane = ports.SnapshotLane
	}
	if ports.ScrubLane == nil {
		ports.ScrubLane = ports.HistoryLane
	}
	if ports.ValueLane == nil {
		ports.ValueLane = ports.HistoryLane
	}
	m := newMember(config, ports)
	found, err := ReadLog(config, ports)
	if err != nil {
		return nil, err
	}
	if err := m.values.open(); err != nil {
		return nil, errors.Join(err, found.Close())
	}
	m.views.outside = OutsideOf(&config.Limits, m.values.files)
	m.views.outside.Damaged = m.mending.damaged
	recovered := found.Recovered()
	m.views.outside.Fits = ports.StateFits
	if err := m.recover(recovered); err != nil {
		return nil, errors.Join(err, m.values.files.Undo(), found.Close())
	}
	m.views.outside.Fits = nil
	// All fits. Only now anything on the disks is changed.
	if err := m.beginLog(found, recovered); err != nil {
		return nil, errors.Join(err, m.CloseFiles())
	}
	m.values.files.KeepOpen()
	m.publish()
	applied, _ := m.machine.Applied()
	m.comparisons.note(StateMark{Index: applied, Hash: m.machine.StateHash()})
	m.versions.tell()
	m.versions.note(recovered.Entries)
	m.versions.replayed = m.versions.logged
	m.setPeers()
	if recovered.Snapshot != nil {
		m.tellConfiguration(recovered.Snapshot.Index)
	}
	if m.proposals.seenBeyond() {
		m.later(func() { m.proposals.endAsOldCopy("its snapshot has requests of this member") })
	}
	if m.newborn == nil && m.alone() {
		m.ports.Clock.After(0, func() { // clients would wait for the first tick
			if m.failed == nil && !m.writer.closed {
				m.campaignAlone()
			}
		})
	}
	m.ports.Clock.After(config.TickInterval, m.tick)
	return m, nil
}

// beginLog makes the log that was read the one to write to, and removes what it does not need.
func (m *Member) beginLog(found *wal.Found, r *wal.Recovered) error {
	log, err := found.Begin()
	if err != nil {
		return fmt.Errorf("open the WAL: %w", err)
	}
	m.writer.log, m.writer.hardState, m.writer.durable, m.writer.unsettled = log, r.HardState, r.HardState, true
	if err := m.writer.openReach(log); err != nil {
		return errors.Join(err, log.Close())
	}
	if err := m.fileNames.open(); err != nil {
		return errors.Join(err, m.writer.reach.file.Close(), log.Close())
	}
	if err := m.snapshots.sweep(); err != nil {
		return errors.Join(fmt.Errorf("remove old snapshots: %w", err), m.writer.reach.file.Close(), log.Close())
	}
	return nil
}

// recover rebuilds the state from a snapshot and hands the log after it to raft.
func (m *Member) recover(r *wal.Recovered) error {
	m.incarnation = r.Incarnation
	m.setMachine(statemachine.New())
	m.entries.hardState, m.entries.past, m.entries.snapshot = r.HardState, m.catchUps.past, m.offers.offer
	if r.Snapshot != nil {
		if err := m.snapshots.load(*r.Snapshot); err != nil {
			return fmt.Errorf("load the snapshot: %w", m.config.ExplainOutdated(err))
		}
		m.entries.reset(r.Snapshot.Index, r.Snapshot.Term)
		m.entries.reachBack(r.History)
	}
	if err := errors.Join(CheckRecovered(r, m.machine.Machine), m.config.CheckReadable(r.Entries)); err != nil {
		return err
	}
	m.entries.append(r.Entries)
	m.entries.confState = m.confState
	applied, _ := m.machine.Applied()
	// A commit index may be written late, but what a snapshot holds was committed.
	if hs := m.entries.hardState; hs != nil && hs.GetCommit() < applied {
		m.entries.hardState = &raftpb.HardState{Term: new(hs.GetTerm()), Vote: new(hs.GetVote()), Commit: new(applied)}
	}
	m.writer.lastIndex, m.writer.lastTerm = m.entries.last(), m.entries.base.term
	m.writer.note(r.Entries)
	if err := m.startRaft(m.entries); err != nil {
		return err
	}
	if r.Empty {
		if err := m.bootstrap(); err != nil {
			return err
		}
	}
	m.term = m.raft.BasicStatus().GetTerm()
	return nil
}

// startRaft has raft begin from what the log holds. Each member bounds its own proposals
// (MaxPendingBytes). Raft's bound is far above that: what raft drops, its proposer sends again an
// election timeout later only.
func (m *Member) startRaft(storage raft.Storage) error {
	applied, _ := m.machine.Applied()
	rn, err := raft.NewRawNode(&raft.Config{
		ID:                        uint64(m.config.ID),
		ElectionTick:              m.config.ElectionTicks,
		HeartbeatTick:             heartbeatTicks,
		Storage:                   storage,
		Applied:                   applied,
		AsyncStorageWrites:        true,
		MaxSizePerMsg:             uint64(m.config.Limits.AppendBytes),
		MaxCommittedSizePerReady:  uint64(m.config.Limits.ApplyBytes),
		MaxUncommittedEntriesSize: uint64(m.config.Limits.UncommittedBytes),
		MaxInflightMsgs:           m.config.Limits.AppendsUnderWay,
		MaxInflightBytes:          uint64(m.config.Limits.AppendsUnderWayBytes),
		CheckQuorum:               true,
		PreVote:                   !m.config.DisablePreVote,
		ReadOnlyOption:            raft.ReadOnlySafe,
		Logger:                    newRaftLogger(m.ports.Logger),
		DisableProposalForwarding: true,
		StepDownOnRemoval:         true,
	})
	if err != nil {
		return fmt.Errorf("start raft: %w", err)
	}
	m.raft.RawNode, m.core.raft = rn, readonly.RaftOf(rn)
	return nil
}

// CheckRecovered refuses a log that does not fit the snapshot or itself: raft would panic on it.
func CheckRecovered(r *wal.Recovered, machine *statemachine.Machine) error {
	applied, _ := machine.Applied()
	if len(r.Entries) > 0 && r.Entries[0].GetIndex() != applied+1 {
		return fmt.Errorf("%w: the WAL continues with entry %d after a snapshot of entry %d", wal.ErrCorrupt, r.Entries[0].GetIndex(), applied)
	}
	if last := applied + uint64(len(r.Entries)); r.HardState.GetCommit() > last {
		return fmt.Errorf("%w: the WAL ends with entry %d, but %d was committed", wal.ErrCorrupt, last, r.HardState.GetCommit())
	}
	return nil
}

// bootstrap makes the configuration changes that found a static cluster the first entries of the log, alike on every member. Who is not alone
// asks the others first, and so does a member that joins a running cluster.
func (m *Member) bootstrap() error {
	if len(m.config.Bootstrap) != 1 {
		m.newborn = newNewborn(&m.core, &m.writer, m.comeAlive)
		return nil
	}
	if err := m.raft.Bootstrap(bootstrapPeers(m.config.Bootstrap)); err != nil {
		return fmt.Errorf("bootstrap raft: %w", err)
	}
	return nil
}

// comeAlive ends the time as a newborn: the log has begun.
func (m *Member) comeAlive(hs *raftpb.HardState) {
	m.newborn = nil
	m.entries.hardState = hs
	if err := m.startRaft(m.entries); err != nil {
		m.fail(err)
		return
	}
	m.term = hs.GetTerm()
	m.wanted = true
}
