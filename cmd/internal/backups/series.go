package backups

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/detcd/detcd/node/backup/archive"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/node/port"
)

// WhichSeries says how to identify a cluster's series.
const WhichSeries = "Yours is the last value of the metric detcd_backup_series_info, and the " +
	"last that its members have logged, or else the last that its hosts wrote. The newest may be " +
	"a clone's."

// fromOldestBackup makes archive.ListFrom start with the oldest full backup.
const fromOldestBackup = 1

// WithSeries opens a bucket, and calls use with its only series or the selected one. It lists only
// the objects that the target needs. The zero target is the latest state.
func (s *Source) WithSeries(url string, target offline.RecoveryTarget, stderr io.Writer,
	use func(Bucket, *archive.Catalog) error) error {
	fromIndex := cmp.Or(target.Index, math.MaxUint64)
	if target.Revision != 0 || !target.Time.IsZero() {
		// Only the whole log shows whether a leader's clock or revision went back.
		fromIndex = fromOldestBackup
	}
	return s.WithCatalogs(url, fromIndex, stderr, func(b Bucket, catalogs []*archive.Catalog) error {
		if len(catalogs) == 0 {
			return NoneError(b)
		}
		if len(catalogs) > 1 {
			return fmt.Errorf("%s has %d backup series: choose one. %s%s",
				b, len(catalogs), WhichSeries, formatChoices(catalogs))
		}
		return use(b, catalogs[0])
	})
}

// Resolve replaces the zero target with the series' last entry, so that a restore fails if the end
// of the log is lost.
func (b Bucket) Resolve(
	series *archive.Catalog, target offline.RecoveryTarget,
) offline.RecoveryTarget {
	if target == (offline.RecoveryTarget{}) && b.branch == "" {
		target.Index = NewestPoint(series).Index
	}
	return target
}

// Restore calls restore with a series from WithSeries. If an object is unusable, it calls restore
// again with all full backups of that series.
func (b Bucket) Restore(series *archive.Catalog, restore func(*archive.Catalog) error) error {
	err := restore(series)
	if b.branch != "" {
		return err // all objects were listed
	}
	if !errors.As(err, new(*offline.UnreachableError)) && !errors.As(err, new(*offline.ObjectError)) {
		return err
	}
	full, listErr := archive.ListFrom(b, series.History, fromOldestBackup)
	if listErr != nil || len(full.FullBackups) <= len(series.FullBackups) {
		return errors.Join(err, listErr)
	}
	return b.restoreFromOlder(full, restore, err)
}

// restoreFromOlder repeats a failed restore. It skips the objects that were unreadable, as each has
// already cost the whole --retry-timeout.
func (b Bucket) restoreFromOlder(series *archive.Catalog, restore func(*archive.Catalog) error,
	failure error) error {
	var skipped []*offline.ObjectError
	if unreachable, ok := errors.AsType[*offline.UnreachableError](failure); ok {
		for _, bad := range unreachable.Bad {
			if bad.Unreadable() {
				reportSkipped(b.Stderr, bad)
				series = series.Without(bad.Object)
				skipped = append(skipped, bad)
			}
		}
	}
	fmt.Fprintln(b.Stderr, "An object is unusable. Retrying with older full backups.")
	err := restore(series)
	if unreachable, ok := errors.AsType[*offline.UnreachableError](err); ok && len(skipped) > 0 {
		unreachable.Bad = append(skipped, unreachable.Bad...)
		return unreachable
	}
	return err
}

// RelatedSeries returns a series and the bucket's others. Credentials may cover only the one, so a
// failure to list the others is merely reported.
func RelatedSeries(b Bucket, series *archive.Catalog) []*archive.Catalog {
	all, err := OutlineAll(b, *series)
	if err != nil {
		fmt.Fprintf(b.Stderr, "Warning: the other backup series cannot be compared: %v\n", err)
		return []*archive.Catalog{series}
	}
	return all
}

// OutlineAll lists all full backups of each series, but only the log after the last. That skips
// most of a bucket. The log of known is not listed again.
func OutlineAll(b port.Bucket, known archive.Catalog) (all []*archive.Catalog, err error) {
	b = CacheListings(b)
	names, err := archive.ListSeries(b)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		c := &known
		if name != known.History {
			c, err = archive.ListFrom(b, name, math.MaxUint64)
		}
		if err == nil {
			c.FullBackups, err = archive.Alone(name).List(b, archive.FullBackup, 0,
				func(archive.Object) bool { return true })
		}
		if err != nil {
			return nil, err
		}
		all = append(all, c)
	}
	return all, nil
}

// HighestRevision returns the highest revision of any object.
func HighestRevision(all []*archive.Catalog) (highest int64) {
	for _, c := range all {
		for _, o := range slices.Concat(c.FullBackups, c.Logs, c.EtcdSnapshots) {
			highest = max(highest, o.Revision)
		}
	}
	return highest
}
