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
	data *Data
	id   wal.Identity
	end  wal.LogEnd // of the log, as far as it can be read
	// refound is RefoundAt, for this point in time.
	refound func(Refounding, node.Ports) (Remains, error)
}

// At finds out how a state of the past is made. Mostly it ends with the first entry that has the
// revision. But where the data is damaged, the last revision that is intact stands for all that
// is intact, also for what makes no revision: leases, users and roles. Refusals name that revision.
func (d *Data) At(when Moment) (*Past, error) {
	p := &Past{data: d, refound: func(how Refounding, to node.Ports) (Remains, error) {
		return RefoundAt(node.Config{Limits: d.Limits}, d.ports(), when, how, to)
	}}
	about, err := wal.Verify(d.Log)
	if err == nil {
		err = d.checkPresent(about.Identity, when)
	}
	var misfit *wal.CorruptError
	switch {
	case err == nil, errors.Is(err, node.ErrOutdated): // this build may read an earlier time
		p.id, p.end = about.Identity, about.End()
		return p, d.trusted(p.id)
	case d.LogGuessed && errors.As(err, &misfit) && (misfit.Short || misfit.Other):
		return nil, fmt.Errorf("the member of %s had its WAL in %s, but the WAL there now may "+
			"belong to another member: %w. Specify its WAL with --from-wal-dir",
			d.Dir, d.LogAt, err)
	case !d.Damaged(err) && !lost(err):
		return nil, err
	}
	left, err := ReadIntact(node.Config{Limits: d.Limits}, d.ports())
	if err != nil {
		return nil, err
	}
	p.id, p.end = wal.Identity{Cluster: left.Cluster, Member: uint64(left.Member)}, wal.LogEnd{Index: left.Index, Term: left.Term}
	if when.Revision == left.Revision {
		p.refound = left.Refound
	} else {
		left.Close()
	}
	return p, d.trusted(p.id)
}

// checkPresent returns what keeps the newest state from being made. Lost values count where it has the
// revision that is wanted.
func (d *Data) checkPresent(id wal.Identity, when Moment) error {
	held, err := Read(d.config(id), d.ports(), false)
	if err != nil {
		return err
	}
	defer held.Close()
	if held.Revision != when.Revision {
		return nil
	}
	return held.Whole(false)
}

// Compare returns ErrLaterEntries if another member has later entries.
func (p *Past) Compare(others Others) ([]Versus, error) {
	return others.compare(p.data, p.id, p.end)
}

// Refound writes the start of a new cluster. The member whose data it comes from is its only voter.
func (p *Past) Refound(how Refounding, to node.Ports) (done Recovered, err error) {
	done.Member, done.Before, done.Cluster = port.MemberID(p.id.Member), p.id.Cluster, how.Cluster
	done.Remains, err = p.refound(how, to)
	if errors.Is(err, ErrNoMoment) && errors.As(err, new(*statemachine.ValueError)) {
		return done, p.data.withIntact(err) // an entry on the way depends on a lost value
	}
	return done, withDrop(err)
}
