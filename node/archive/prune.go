package archive

import (
	"fmt"
	"slices"
	"time"

	"github.com/detcd/detcd/node/port"
)

// Prune removes the objects of a backup series that precede the last full backup older than
// retention. It removes at most limit objects, and returns their number.
//
// It relies only on its own listing. So several members, even deposed leaders, may prune at once:
// each leaves a full backup and everything after it.
func Prune(b port.Bucket, history string, now time.Time, retention time.Duration,
	limit int) (removed int, err error) {
	// Leaders' clocks differ, so the first recent object ends the expired range. An object dated
	// far in the future is removed only if an expired one follows it.
	isRecent := func(o Object) bool { return now.Sub(o.Time()).Abs() <= retention }
	notRecent := func(o Object) bool { return !isRecent(o) }
	trimFuture := func(objects []Object) []Object {
		for len(objects) > 0 && last(objects).Time().After(now) {
			objects = objects[:len(objects)-1]
		}
		return objects
	}
	bases, err := listObjects(b, history, Base, 0, notRecent)
	if err == nil && len(bases) > 1 {
		// A recent segment also ends the range: later full backups only appear old.
		end := last(bases).Index
		err = forEachObject(b, history, Log, bases[0].Index+1, func(o Object) bool {
			if isRecent(o) {
				end = min(end, o.Index-1)
			}
			return o.Index <= end
		})
		bases = slices.DeleteFunc(bases, func(o Object) bool { return o.Index > end })
	}
	if bases = trimFuture(bases); err != nil || len(bases) == 0 {
		return 0, err
	}
	oldestKept, seen := last(bases), 0
	logs, err := listObjects(b, history, Log, 0, func(o Object) bool {
		seen++
		return o.Index <= oldestKept.Index && seen <= limit
	})
	if err != nil {
		return 0, err
	}
	etcds, err := listObjects(b, history, Etcd, 0, notRecent)
	if etcds = trimFuture(etcds); err != nil {
		return 0, err
	}
	// Remove full backups first, so that none is left without its log.
	for _, o := range slices.Concat(bases[:len(bases)-1], etcds[:max(0, len(etcds)-1)], logs) {
		if removed == limit {
			break
		}
		if err := b.Remove(o.Name()); err != nil {
			return removed, fmt.Errorf("remove %s: %w", o.Name(), err)
		}
		removed++
	}
	return removed, nil
}
