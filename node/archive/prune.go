package archive

import (
	"fmt"
	"slices"
	"time"

	"github.com/detcd/detcd/node/port"
)

// Retention decides which objects of a backup series are pruned.
type Retention struct {
	// Period is how far back every point stays restorable.
	Period time.Duration
	// MaxStep is the most that the time between two full backups, or since the last one, adds to
	// the age of older objects. A longer step may be a jump of the clock. Zero means no limit.
	MaxStep time.Duration
	// MinBackups is the number of full backups, and of etcd snapshot files, that are kept whatever
	// their age. The newest may be corrupt, and a member has no key to read it.
	MinBackups int
}

// Prune removes the objects of a backup series that precede the last full backup older than
// r.Period. It removes at most limit objects, and returns their number.
//
// It relies only on its own listing. So several members, even deposed leaders, may prune at once:
// each leaves a full backup and everything after it.
func (r Retention) Prune(b port.Bucket, history string, now time.Time,
	limit int) (removed int, err error) {
	// Leaders' clocks differ, so the first recent object ends the expired range. An object dated
	// far in the future is removed only if an expired one follows it.
	isRecent := func(o Object) bool { return now.Sub(o.Time()).Abs() <= r.Period }
	listExpired := func(kind Kind) ([]Object, error) {
		objects, err := listObjects(b, history, kind, 0, matchAll)
		objects = objects[:min(r.countAged(objects, now), r.countSuperseded(objects))]
		if i := slices.IndexFunc(objects, isRecent); i >= 0 {
			objects = objects[:i]
		}
		return objects, err
	}
	trimFuture := func(objects []Object) []Object {
		for len(objects) > 0 && last(objects).Time().After(now) {
			objects = objects[:len(objects)-1]
		}
		return objects
	}
	bases, err := listExpired(Base)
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
	etcds, err := listExpired(Etcd)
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

// countAged returns how many of the first objects are older than r.Period, with each step limited
// to r.MaxStep. Steps back count too, so that leaders with different clocks cancel each other out.
func (r Retention) countAged(objects []Object, now time.Time) int {
	count := len(objects)
	if r.MaxStep == 0 {
		return count
	}
	var age time.Duration
	next := now
	for i, o := range slices.Backward(objects) {
		age += max(-r.MaxStep, min(next.Sub(o.Time()), r.MaxStep))
		next = o.Time()
		if age < r.Period {
			count = i
		}
	}
	return count
}

// countSuperseded returns how many of the first objects could be the oldest one kept, so that
// r.MinBackups remain. Retried uploads of one state count once.
func (r Retention) countSuperseded(objects []Object) int {
	count := len(objects)
	for newer := 1; newer < r.MinBackups && count > 0; newer++ {
		index := objects[count-1].Index
		count = slices.IndexFunc(objects, func(o Object) bool { return o.Index == index })
	}
	return count
}
