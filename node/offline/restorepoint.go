package offline

import (
	"errors"
	"fmt"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/statemachine/store"
)

// RestorePoint is a restore point in one member's retained data. The member may be running.
type RestorePoint struct {
	data   *Data
	id     wal.Identity
	walEnd wal.LogEnd // end of the readable WAL
	// writeCluster is RecoverAsNewAt, bound to this restore point.
	writeCluster func(NewClusterOptions, node.Ports) (DataSummary, error)
}

// At returns the restore point for target. A revision normally ends with the first entry that
// reaches it. In damaged data, however, the last intact revision includes all intact entries, even
// those that create no revision: leases, users and roles. Error messages recommend that revision.
func (d *Data) At(target RecoveryTarget) (*RestorePoint, error) {
	p := &RestorePoint{data: d, writeCluster: func(opts NewClusterOptions, to node.Ports) (DataSummary, error) {
		return RecoverAsNewAt(core.Config{Limits: d.Limits}, d.ports(), target, opts, to)
	}}
	summary, err := wal.Verify(d.Log)
	if err == nil {
		err = d.checkLatestState(summary.Identity, target)
	}
	var corrupt *wal.CorruptError
	switch {
	case err == nil, errors.Is(err, core.ErrOutdated): // this build may support an earlier state
		p.id, p.walEnd = summary.Identity, summary.End()
		return p, d.checkNotCorrupt(p.id)
	case d.LogGuessed && errors.As(err, &corrupt) && (corrupt.Short || corrupt.Other):
		return nil, fmt.Errorf("the member of %s had its WAL in %s, but the WAL there now may "+
			"belong to another member: %w. Specify its WAL with --from-wal-dir",
			d.Dir, d.LogAt, err)
	case !d.Damaged(err) && !isMissingFile(err):
		return nil, err
	}
	salvage, err := ReadIntact(core.Config{Limits: d.Limits}, d.ports())
	if err != nil {
		return nil, err
	}
	p.id = wal.Identity{Cluster: salvage.Cluster, Member: uint64(salvage.Member)}
	p.walEnd = wal.LogEnd{Index: salvage.Index, Term: salvage.Term}
	if target.Revision == salvage.Revision {
		p.writeCluster = salvage.RecoverAsNew
	} else {
		salvage.Close()
	}
	return p, d.checkNotCorrupt(p.id)
}

// checkLatestState returns the error from rebuilding the latest state. Lost values are an error
// only if that state has the target revision.
func (d *Data) checkLatestState(id wal.Identity, target RecoveryTarget) error {
	state, err := Read(d.config(id), d.ports(), false)
	if err != nil {
		return err
	}
	defer state.Close()
	if state.Revision != target.Revision {
		return nil
	}
	return state.CheckComplete(false)
}

// Compare returns ErrLaterEntries if another member has later entries.
func (p *RestorePoint) Compare(others Others) ([]Comparison, error) {
	return others.compare(p.data, p.id, p.walEnd)
}

// RecoverAsNew writes the initial state of a new cluster, whose only voter is the data's owner.
func (p *RestorePoint) RecoverAsNew(
	opts NewClusterOptions, to node.Ports,
) (result Recovered, err error) {
	result.Member = port.MemberID(p.id.Member)
	result.Before = p.id.Cluster
	result.Cluster = opts.Cluster
	result.DataSummary, err = p.writeCluster(opts, to)
	if errors.Is(err, ErrTargetNotCovered) && errors.As(err, new(*store.ValueError)) {
		return result, p.data.withSalvageAdvice(err) // a replayed entry depends on a lost value
	}
	return result, withDropAdvice(err)
}
