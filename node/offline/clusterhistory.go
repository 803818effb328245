package offline

import (
	"fmt"
	"path/filepath"
	"slices"

	"github.com/detcd/detcd/node/identity"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/statemachine/logentry"
)

// readHistoryID returns the id of the cluster history of the data on two disks, which may be the
// same. A cluster history is the Raft log that one bootstrap, restore or forced start begins. The
// id is 0 for data from before data format 13. known is false if the lineage file is unreadable, or
// names no history yet.
func readHistoryID(log, snapshots port.Disk) (id identity.HistoryID, known bool) {
	record, err := identity.Read(log, snapshots)
	if err != nil || record.Exists && !record.Final {
		return 0, false
	}
	return record.Genesis.History(), true
}

// historyID is readHistoryID with the read error. A restored member that has not run has none yet.
func (d *Data) historyID() (identity.HistoryID, error) {
	record, err := identity.Read(d.Log, d.Snapshots)
	if err != nil || !record.Final {
		return 0, err
	}
	return record.Genesis.History(), nil
}

// refuseOtherHistory returns an error if the WAL belongs to another cluster history. Its terms and
// indexes are not comparable: even an empty cluster may have later entries.
func (d *Data) refuseOtherHistory(path string, log port.Disk) error {
	own, ownKnown := readHistoryID(d.Log, d.Snapshots)
	other, otherKnown := readHistoryID(log, log)
	if !ownKnown || !otherKnown || own == other {
		return nil
	}
	return fmt.Errorf("%s belongs to history %x, and %s to history %x: they can't be compared. "+
		"See docs/disaster-recovery.md#members-have-different-histories",
		path, uint64(other), d.Dir, uint64(own))
}

// checkLineage checks both copies of the lineage file, which records the disk id and the cluster
// history. Startup needs one copy, and rewrites the other.
func (v *Verified) checkLineage(d *Data) {
	record, errBoth := identity.Read(d.Log, d.Snapshots)
	admitted := func(m logentry.MemberInfo) bool {
		return m.ID == v.Identity.Member && m.Disk != 0
	}
	if errBoth == nil && !record.Exists && v.State != nil &&
		slices.ContainsFunc(v.State.Members, admitted) {
		errBoth = identity.ErrMissing
	}
	before := len(v.Damages)
	report := func(dir string, err error) {
		v.Damages = append(v.Damages, Damage{
			File:     filepath.Join(dir, identity.Name),
			Reason:   err.Error(),
			NonFatal: errBoth == nil,
		})
	}
	if _, err := identity.Read(d.Log, d.Log); err != nil {
		report(d.LogAt, err)
	}
	if _, err := identity.Read(d.Snapshots, d.Snapshots); err != nil {
		report(d.SnapshotsAt, err)
	}
	if errBoth != nil && len(v.Damages) == before {
		report(d.LogAt, errBoth) // both are missing, or they do not match
	}
	id, known := readHistoryID(d.Log, d.Snapshots)
	if known && errBoth == nil {
		v.History = new(uint64(id))
	}
}
