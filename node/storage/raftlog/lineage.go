package raftlog

import (
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/identity"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/wal"
)

// RecoverLineage reads the lineage of a recovered WAL, and changes nothing. uninitialized reports
// that the log has yet to join a history. It blocks.
func (l *Log) RecoverLineage(r *wal.Recovered, uninitialized bool) (identity.Lineage, error) {
	found, err := identity.Read(l.ports.WALDisk, l.ports.SnapshotDisk)
	switch {
	case r.None, uninitialized && errors.Is(err, wal.ErrCorrupt):
		// The record has outlived its WAL, or is unreadable. A new disk id is always safe.
		return identity.Lineage{Exists: found.Exists}, nil
	case err != nil:
		return found, fmt.Errorf("read the data directory's lineage: %w", err)
	case !found.Exists && !uninitialized && l.wasAdmitted(r):
		return found, fmt.Errorf("read the data directory's lineage: %w", identity.ErrMissing)
	case found.Exists && !found.Final && !uninitialized:
		// An older build or an offline tool has initialized this log, so its bootstrap vote is
		// void.
		found.Genesis = identity.Genesis{}
		found.Final = true
		found.Degraded = true
	}
	return found, nil
}

// wasAdmitted reports whether the state or the log records a disk for this member. That disk wrote
// its lineage first. Members from before data format 13 have neither.
func (l *Log) wasAdmitted(r *wal.Recovered) bool {
	self, _ := l.env.Machine().Member(uint64(l.env.ID()))
	return self.Disk != 0 || slices.ContainsFunc(r.Entries, func(e *raftpb.Entry) bool {
		if e.GetType() == raftpb.EntryNormal {
			return false
		}
		p, err := core.Decode(e, l.env.Config().KnownFormat, nil)
		if err != nil || p.Proposal == nil {
			return false
		}
		m := p.Proposal.Change.Member
		return m.ID == uint64(l.env.ID()) && m.Disk != 0
	})
}

// DiscardLineage blanks a lineage that has outlived its WAL. It must precede the creation of the
// new WAL, which a later start could not distinguish from the old one. It blocks.
func (l *Log) DiscardLineage() error {
	if err := identity.Write(l.ports.WALDisk, l.ports.SnapshotDisk, identity.Record{}); err != nil {
		return fmt.Errorf("discard the lineage of a lost WAL: %w", err)
	}
	return nil
}

// SaveLineage durably writes a lineage, and then calls done. An error halts the member.
func (l *Log) SaveLineage(r identity.Record, done func()) {
	write := func() error { return identity.Write(l.ports.WALDisk, l.ports.SnapshotDisk, r) }
	l.runOnWAL("write the data directory's lineage", write, done)
}

// RepairLineage rewrites a degraded lineage. It blocks.
func (l *Log) RepairLineage(r identity.Record) {
	if err := identity.Write(l.ports.WALDisk, l.ports.SnapshotDisk, r); err != nil {
		l.env.Log(port.Warn, "failed to rewrite a copy of the data directory's lineage; the next "+
			"start retries", "error", err)
	}
}
