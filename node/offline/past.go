package offline

import (
	"errors"
	"fmt"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wal"
	"github.com/detcd/detcd/statemachine"
)

// Past is what a cluster held at an earlier point in time, as one of its members has kept it. That
// member may run meanwhile.
type Past struct {
	data   *Data
	id     wal.Identity
	walEnd wal.LogEnd // of the log, as far as it can be read
	// writeCluster is RefoundAt, for this point in time.
	writeCluster func(Refounding, node.Ports) (Remains, error)
}

// At finds out how a state of the past is made. Mostly it ends with the first entry that has the
// revision. But where the data is damaged, the last revision that is intact stands for all that
// is intact, also for what makes no revision: leases, users and roles. Refusals name that revision.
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
	case err == nil, errors.Is(err, node.ErrOutdated): // this build may read an earlier time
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
	p.id, p.walEnd = wal.Identity{Cluster: salvage.Cluster, Member: uint64(salvage.Member)}, wal.LogEnd{Index: salvage.Index, Term: salvage.Term}
	if target.Revision == salvage.Revision {
		p.writeCluster = salvage.Refound
	} else {
		salvage.Close()
	}
	return p, d.checkNotCorrupt(p.id)
}

// checkLatestState returns what keeps the newest state from being made. Lost values count where it has the
// revision that is wanted.
func (d *Data) checkLatestState(id wal.Identity, target Moment) error {
	held, err := Read(d.config(id), d.ports(), false)
	if err != nil {
		return err
	}
	defer held.Close()
	if held.Revision != target.Revision {
		return nil
	}
	return held.Whole(false)
}

// Compare returns ErrLaterEntries if another member has later entries.
func (p *Past) Compare(others Others) ([]Versus, error) {
	return others.compare(p.data, p.id, p.walEnd)
}

// Refound writes the start of a new cluster. The member whose data it comes from is its only voter.
func (p *Past) Refound(opts Refounding, to node.Ports) (result Recovered, err error) {
	result.Member, result.Before, result.Cluster = port.MemberID(p.id.Member), p.id.Cluster, opts.Cluster
	result.Remains, err = p.writeCluster(opts, to)
	if errors.Is(err, ErrNoMoment) && errors.As(err, new(*statemachine.ValueError)) {
		return result, p.data.withSalvageAdvice(err) // an entry on the way depends on a lost value
	}
	return result, withDropAdvice(err)
}
