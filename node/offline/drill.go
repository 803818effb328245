package offline

import (
	"errors"
	"fmt"
	"math"
	"strings"

	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/backup/archive"
	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/node/port"
)

// Drill is a restore drill: it rebuilds a running cluster's current state from a bucket, and
// compares the two. It reads only the objects that this restore needs, as the key for older ones
// may be lost.
type Drill struct {
	Bucket port.Bucket
	// Sample returns node.BackupStateOf a linearizable view. An error ends the drill.
	Sample func() (*inspectpb.BackupState, error)
	// Wait pauses between two samples. It returns false once the drill has waited long enough.
	Wait func() bool
	// Open, unless nil, returns the reader of a catalog, and a function that frees it.
	Open func(*archive.Catalog) (*BucketReader, func())
}

const drillAttempts = 3

// errBackupsChanged makes a drill start over.
var errBackupsChanged = errors.New("the backups changed during the drill")

const foreignDataAdvice = "Do not restore this series. If a cluster was started from a copy of " +
	"this one's data, give it its own --backup-to. If the drill still fails some minutes later, " +
	"set this cluster's --backup-to to a new prefix"

// Run returns the point at which the backup equals the cluster. It includes every write that was
// acknowledged before the call. The cluster's series is returned after a failure too, if known.
func (d *Drill) Run(means Resources) (series string, restored archive.Point, err error) {
	for range drillAttempts {
		series, err = d.awaitSeries()
		if err == nil {
			restored, err = d.attempt(series, means)
		}
		if !errors.Is(err, errBackupsChanged) {
			return series, restored, err
		}
	}
	return series, restored, fmt.Errorf("after %d attempts: %w. Check the leader's server log, "+
		"and run the drill again", drillAttempts, err)
}

// awaitSeries waits because a cluster briefly has no series when it starts a new one.
func (d *Drill) awaitSeries() (string, error) {
	for {
		live, err := d.Sample()
		if err != nil || live.GetSeries() != "" {
			return live.GetSeries(), err
		}
		if !d.Wait() {
			return "", errors.New("the cluster has no backup series: set --backup-to on all " +
				"members. If it is set, the leader's server log says why nothing is uploaded")
		}
	}
}

func (d *Drill) attempt(series string, means Resources) (archive.Point, error) {
	catalog, want, err := d.listAndSample(series, math.MaxUint64)
	if err != nil {
		return archive.Point{}, err
	}
	// A restore aims at the last entry in the bucket, even if that changed nothing.
	needed := max(want.GetWritten(), lastListed(catalog))
	live := want
	for inTime := true; lastInterval(catalog).To.Index < needed; {
		if !inTime {
			return archive.Point{}, outdatedError(catalog, live, needed)
		}
		inTime, err = d.awaitUpload(live, needed)
		if err == nil {
			catalog, live, err = d.listAndSample(series, want.GetApplied())
		}
		if err != nil {
			return archive.Point{}, err
		}
	}
	span := lastInterval(catalog)
	if span.From.Index > want.GetApplied() {
		return archive.Point{}, fmt.Errorf("%w: entry %d is in a gap", errBackupsChanged, needed)
	}
	got, point, err := d.restore(catalog, min(span.To.Index, want.GetApplied()), means)
	if err != nil {
		return archive.Point{}, err
	}
	return point, compareBackupStates(got, want)
}

// listAndSample lists a series as archive.ListFrom does. Only committed entries are uploaded, so
// the sample that follows includes all that this cluster has put there.
func (d *Drill) listAndSample(series string, from uint64) (*archive.Catalog,
	*inspectpb.BackupState, error) {
	catalog, err := archive.ListFrom(d.Bucket, series, from)
	if err != nil {
		return nil, nil, err
	}
	live, err := d.Sample()
	switch {
	case err != nil:
	case live.GetSeries() != series:
		err = fmt.Errorf("%w: the cluster left series %s", errBackupsChanged, series)
	case lastListed(catalog) > live.GetApplied():
		err = fmt.Errorf("the bucket has entries that this cluster never had: it ends at entry "+
			"%d, and the cluster at entry %d. %s",
			lastListed(catalog), live.GetApplied(), foreignDataAdvice)
	}
	return catalog, live, err
}

// awaitUpload waits until another listing is worthwhile. It polls the cluster, as a day's log takes
// many requests to list. A leader may report an upload late, so a listing follows a timeout too.
func (d *Drill) awaitUpload(prev *inspectpb.BackupState, needed uint64) (inTime bool, err error) {
	for d.Wait() {
		live, err := d.Sample()
		if err != nil || live.GetSeries() != prev.GetSeries() ||
			live.GetShipped() >= needed && live.GetShipped() != prev.GetShipped() {
			return true, err
		}
	}
	return false, nil
}

// lastListed returns the last entry of any object.
func lastListed(c *archive.Catalog) uint64 {
	if n := len(c.EtcdSnapshots); n > 0 {
		return max(c.End().Index, c.EtcdSnapshots[n-1].Index)
	}
	return c.End().Index
}

func lastInterval(c *archive.Catalog) archive.RestorableInterval {
	if spans := c.Intervals(); len(spans) > 0 {
		return spans[len(spans)-1]
	}
	return archive.RestorableInterval{}
}

func outdatedError(c *archive.Catalog, live *inspectpb.BackupState, needed uint64) error {
	end := lastInterval(c).To
	problem := "the bucket has no full backup of this cluster"
	if end.Index > 0 {
		problem = fmt.Sprintf("the backup is outdated: it can be restored up to %v, but the "+
			"cluster had reached entry %d, and is at revision %d", end, needed, live.GetRevision())
	}
	if live.GetShipped() >= needed {
		return fmt.Errorf("%s. Uploaded objects are missing: check that the URL is the members' "+
			"--backup-to. If it is, find out what deleted them, and restart the leader, which "+
			"makes the latest state restorable again", problem)
	}
	return fmt.Errorf("%s. Check that all members have this URL as --backup-to, and look for "+
		"upload errors in the leader's server log. If uploads are only slow, raise --wait", problem)
}

// restore rebuilds the state at an entry, and summarizes it.
func (d *Drill) restore(c *archive.Catalog, index uint64, means Resources) (*inspectpb.BackupState,
	archive.Point, error) {
	outside, free, err := means.ScratchValues()
	if err != nil {
		return nil, archive.Point{}, err
	}
	defer free()
	shipped := &BucketReader{Bucket: d.Bucket, Catalog: c}
	if d.Open != nil {
		var stop func()
		shipped, stop = d.Open(c)
		defer stop()
	}
	var skipped []*ObjectError
	shipped.OnSkip = func(bad *ObjectError) { skipped = append(skipped, bad) }
	machine, point, err := shipped.StateAt(RecoveryTarget{Index: index}, outside)
	unreachable, _ := errors.AsType[*UnreachableError](err)
	switch {
	case unreachable != nil && len(unreachable.Bad) > 0:
		err = badObjectError("a restore from the last full backup fails", unreachable.Bad[0])
	case errors.Is(err, port.ErrNoKey):
		err = fmt.Errorf("%w. If the private key is lost, set a new --backup-recipient on all "+
			"members, and finish any upgrade that holds the data format", err)
	case err == nil && len(skipped) > 0:
		err = badObjectError("the restore had to work around a bad object", skipped[0])
	case err == nil:
		return node.BackupStateOf(machine.Publish()), point, nil
	}
	return nil, archive.Point{}, err
}

func badObjectError(effect string, bad *ObjectError) error {
	switch {
	case errors.Is(bad, port.ErrNotExist): // pruned, or else the next listing shows a gap
		return fmt.Errorf("%w: %w", errBackupsChanged, bad)
	case bad.Unreadable():
		return fmt.Errorf("%s: %w. The object may be intact: check its permissions, its storage "+
			"class and the storage server", effect, bad)
	}
	return fmt.Errorf("%s: %w. Move that object out of the bucket, and restart the leader, which "+
		"makes the latest state restorable again", effect, bad)
}

func compareBackupStates(got, want *inspectpb.BackupState) error {
	var parts []string
	if got.GetKeysHash() != want.GetKeysHash() {
		parts = append(parts, "keys")
	}
	if got.GetLeasesHash() != want.GetLeasesHash() {
		parts = append(parts, "leases")
	}
	if got.GetAuthHash() != want.GetAuthHash() {
		parts = append(parts, "users and roles")
	}
	if len(parts) == 0 {
		return nil
	}
	return fmt.Errorf("the backup differs from the cluster in its %s: at entry %d, it has "+
		"revision %d, and the cluster had revision %d. %s", strings.Join(parts, ", "),
		got.GetApplied(), got.GetRevision(), want.GetRevision(), foreignDataAdvice)
}
