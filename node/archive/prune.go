package archive

import (
	"fmt"
	"slices"
	"time"

	"github.com/detcd/detcd/node/port"
)

// Prune removes objects of a history that no kept moment needs: all that comes before the last base
// that is older than keep. It removes at most so many, and returns how many it has.
//
// It goes by its own listing, never by what a member remembers. So any number of members may prune
// at once, also one that leads no more: each leaves a base, and all that follows it.
func Prune(b port.Bucket, history string, now time.Time, retention time.Duration,
	limit int) (removed int, err error) {
	// Clocks of leaders differ. So the first object that is young ends the old ones. One that is
	// dated far ahead is neither: it goes when an old one follows it.
	isRecent := func(o Object) bool { return now.Sub(o.Time()).Abs() <= retention }
	notRecent := func(o Object) bool { return !isRecent(o) }
	trimFuture := func(list []Object) []Object {
		for len(list) > 0 && last(list).Time().After(now) {
			list = list[:len(list)-1]
		}
		return list
	}
	bases, err := listObjects(b, history, Base, 0, notRecent)
	if err == nil && len(bases) > 1 {
		// Also a log ends them: the base that follows it only seems old.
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
	// Bases go first, so that none is ever left without the log that follows it.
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
