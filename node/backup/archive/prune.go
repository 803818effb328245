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
	// MaxStep is the most that the longest time between two full backups, or since the last one,
	// adds to the age of older objects, as it may be a jump of the clock. Zero means no limit.
	MaxStep time.Duration
	// MinBackups is the number of full backups, and of etcd snapshot files, that are kept whatever
	// their age. The newest may be corrupt, and a member has no key to read it.
	MinBackups int
	// Uploaded, unless zero, is a full backup with the size recorded at its upload. Only older
	// objects are pruned, and none while the bucket lists it with another size: whatever has
	// changed it may have damaged the other recent ones too.
	Uploaded Object
}

// pruneLookahead is how many segments are listed after the oldest full backup to keep. If that is
// on a side branch, the trunk's segment follows those of the branch. A branch grows until its full
// backup is uploaded, and this allows over a day for that. Listing a long retention window in full
// would delay the audits.
const pruneLookahead = 20_000

// Prune removes the objects of a backup series that precede the last full backup older than
// r.Period, also in the predecessors that the series replaces. It removes at most limit objects,
// and returns their number.
//
// It relies only on its own listing. So several members, even deposed leaders, may prune at once:
// each leaves a full backup and everything after it.
func (r Retention) Prune(b port.Bucket, history string, now time.Time,
	limit int) (removed int, err error) {
	lineage, err := readReplaced(b, history)
	if err != nil {
		return 0, err
	}
	// Leaders' clocks differ, so the first recent object ends the expired range. An object dated
	// far in the future is removed only if an expired one follows it.
	isRecent := func(o Object) bool { return now.Sub(o.Time()).Abs() <= r.Period }
	listExpired := func(kind Kind) ([]Object, error) {
		objects, err := lineage.List(b, kind, 0, matchAll)
		if kind == FullBackup && r.Uploaded.Index > 0 {
			if slices.ContainsFunc(objects, r.Uploaded.resized) {
				return nil, err
			}
			objects = upTo(objects, r.Uploaded.Index)
		}
		objects = objects[:min(r.countAged(objects, now), r.countSuperseded(objects))]
		if i := slices.IndexFunc(objects, isRecent); i >= 0 {
			objects = objects[:i]
		}
		return objects, err
	}
	// The last expired object is kept, as the start of the retention window. So it must be usable.
	bypassed := map[Object]bool{} // the full backups that may be on side branches
	trimUnusable := func(objects []Object) []Object {
		for i, o := range slices.Backward(objects) {
			if !o.Time().After(now) && o.Stored > 0 && !bypassed[o] {
				return objects[:i+1]
			}
		}
		return nil
	}
	// A recent segment also ends the range: later full backups only appear old.
	checkSegments := func(bases []Object) ([]Object, error) {
		end, beyond := last(bases).Index, 0
		err := lineage.forEach(b, Log, bases[0].Index+1, func(o Object) bool {
			if isRecent(o) {
				end = min(end, o.Index-1)
			}
			for _, base := range slices.Backward(upTo(bases, o.Index-1)) {
				if base.Index+1 < o.First {
					break
				}
				// The segment has the entry after the backup.
				bypassed[base] = bypassed[base] || o.ID != 0 && !o.continues(base)
			}
			if o.Index > end {
				beyond++
			}
			return beyond < pruneLookahead
		})
		return upTo(bases, end), err
	}
	bases, err := listExpired(FullBackup)
	checked := len(bases) > 1 // usually nothing precedes a single one, which saves a long listing
	if err == nil && checked {
		bases, err = checkSegments(bases)
	}
	if bases = trimUnusable(bases); err != nil || len(bases) == 0 {
		return 0, err
	}
	oldestKept, seen := last(bases), 0
	logs, err := lineage.List(b, Log, 0, func(o Object) bool {
		seen++
		return o.Index <= oldestKept.Index && seen <= limit
	})
	if err == nil && !checked && len(logs) > 0 { // they continue a predecessor
		_, err = checkSegments(bases)
	}
	if err != nil || bypassed[oldestKept] {
		return 0, err
	}
	etcds, err := listExpired(Etcd)
	if etcds = trimUnusable(etcds); err != nil {
		return 0, err
	}
	markers, err := lineage.obsoleteMarkers(b, oldestKept.Index)
	if err != nil {
		return 0, err
	}
	// Remove full backups first, so that none is left without its log.
	var names []string
	for _, o := range slices.Concat(bases[:len(bases)-1], etcds[:max(0, len(etcds)-1)], logs) {
		names = append(names, o.Name())
	}
	for _, m := range markers {
		names = append(names, m.Name())
	}
	for _, name := range names[:min(len(names), limit)] {
		if err := b.Remove(name); err != nil {
			return removed, fmt.Errorf("remove %s: %w", name, err)
		}
		removed++
	}
	return removed, nil
}

// resized reports whether listed is o with another size.
func (o Object) resized(listed Object) bool {
	return listed.Name() == o.Name() && listed.Stored != o.Stored
}

// countAged returns how many of the first objects are older than r.Period, with the longest step
// limited to r.MaxStep. Leaders with different clocks cause long steps in both directions, so it is
// also enough that the steps add up to r.Period with each of them limited.
func (r Retention) countAged(objects []Object, now time.Time) int {
	count := len(objects)
	if r.MaxStep == 0 {
		return count
	}
	var limited, excess time.Duration
	next := now
	for i, o := range slices.Backward(objects) {
		step := next.Sub(o.Time())
		limited += max(-r.MaxStep, min(step, r.MaxStep))
		excess = max(excess, max(step, 0)-r.MaxStep)
		next = o.Time()
		if limited < r.Period && now.Add(-excess).Sub(o.Time()) < r.Period {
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
