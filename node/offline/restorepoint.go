package offline

import (
	"errors"
	"fmt"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/statemachine"
)

// Past is a restore point in one member's retained data. The member may be running.
type Past struct {
	data   *Data
	id     wal.Identity
	walEnd wal.LogEnd // end of the readable WAL
	// writeCluster is RefoundAt, bound to this restore point.
	writeCluster func(Refounding, node.Ports) (Remains, error)
}

// At returns the restore point for target. A revision normally ends with the first entry that
// reaches it. In damaged data, however, the last intact revision includes all intact entries, even
// those that create no revision: leases, users and roles. Error messages recommend that revision.
func (d *Data) At(target Moment) (*Past, error) {
	p := &Past{data: d, writeCluster: func(opts Refounding, to node.Ports) (Remains, error) {
		return RefoundAt(node.Config{Limits: d.Limits}, d.ports(), target, opts, to)
	}}
	summary, err := wal.Verify(d.Log)
	if err == nil {
		err = d.checkLatestState(summary.Identity, target)
	}
	var corrupt *wal.CorruptError
	switch {
	case err == nil, errors.Is(err, node.ErrOutdated): // this build may support an earlier state
		p.id, p.walEnd = summary.Identity, summary.End()
		return p, d.checkNotCorrupt(p.id)
	case d.LogGuessed && errors.As(err, &corrupt) && (corrupt.Short || corrupt.Other):
		return nil, fmt.Errorf("the member of %s had its WAL in %s, but the WAL there now may "+
			"belong to another member: %w. Specify its WAL with --from-wal-dir",
			d.Dir, d.LogAt, err)
	case !d.Damaged(err) && !isMissingFile(err):
		return nil, err
	}
	salvage, err := ReadIntact(node.Config{Limits: d.Limits}, d.ports())
	if err != nil {
		return nil, err
	}
	p.id = wal.Identity{Cluster: salvage.Cluster, Member: uint64(salvage.Member)}
	p.walEnd = wal.LogEnd{Index: salvage.Index, Term: salvage.Term}
	if target.Revision == salvage.Revision {
		p.writeCluster = salvage.Refound
	} else {
		salvage.Close()
	}
	return p, d.checkNotCorrupt(p.id)
}

// checkLatestState returns the error from rebuilding the latest state. Lost values are an error
// only if that state has the target revision.
func (d *Data) checkLatestState(id wal.Identity, target Moment) error {
	state, err := Read(d.config(id), d.ports(), false)
	if err != nil {
		return err
	}
	defer state.Close()
	if state.Revision != target.Revision {
		return nil
	}
	return state.Whole(false)
}

// Compare returns ErrLaterEntries if another member has later entries.
func (p *Past) Compare(others Others) ([]Versus, error) {
	return others.compare(p.data, p.id, p.walEnd)
}

// Refound writes the initial state of a new cluster, whose only voter is the data's owner.
func (p *Past) Refound(opts Refounding, to node.Ports) (result Recovered, err error) {
	result.Member = port.MemberID(p.id.Member)
	result.Before = p.id.Cluster
	result.Cluster = opts.Cluster
	result.Remains, err = p.writeCluster(opts, to)
	if errors.Is(err, ErrNoMoment) && errors.As(err, new(*statemachine.ValueError)) {
		return result, p.data.withSalvageAdvice(err) // a replayed entry depends on a lost value
	}
	return result, withDropAdvice(err)
}
