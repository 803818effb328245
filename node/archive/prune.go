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
func Prune(b port.Bucket, history string, now time.Time, keep time.Duration,
	most int) (removed int, err error) {
	// Clocks of leaders differ. So the first object that is young ends the old ones. One that is
	// dated far ahead is neither: it goes when an old one follows it.
	young := func(o Object) bool { return now.Sub(o.Time()).Abs() <= keep }
	notYoung := func(o Object) bool { return !young(o) }
	upToLastOld := func(list []Object) []Object {
		for len(list) > 0 && last(list).Time().After(now) {
			list = list[:len(list)-1]
		}
		return list
	}
	bases, err := list(b, history, Base, 0, notYoung)
	if err == nil && len(bases) > 1 {
		// Also a log ends them: the base that follows it only seems old.
		end := last(bases).Index
		err = each(b, history, Log, bases[0].Index+1, func(o Object) bool {
			if young(o) {
				end = min(end, o.Index-1)
			}
			return o.Index <= end
		})
		bases = slices.DeleteFunc(bases, func(o Object) bool { return o.Index > end })
	}
	if bases = upToLastOld(bases); err != nil || len(bases) == 0 {
		return 0, err
	}
	kept, seen := last(bases), 0
	logs, err := list(b, history, Log, 0, func(o Object) bool {
		seen++
		return o.Index <= kept.Index && seen <= most
	})
	if err != nil {
		return 0, err
	}
	etcds, err := list(b, history, Etcd, 0, notYoung)
	if etcds = upToLastOld(etcds); err != nil {
		return 0, err
	}
	// Bases go first, so that none is ever left without the log that follows it.
	for _, o := range slices.Concat(bases[:len(bases)-1], etcds[:max(0, len(etcds)-1)], logs) {
		if removed == most {
			break
		}
		if err := b.Remove(o.Name()); err != nil {
			return removed, fmt.Errorf("remove %s: %w", o.Name(), err)
		}
		removed++
	}
	return removed, nil
}
