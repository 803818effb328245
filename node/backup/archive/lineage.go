package archive

import (
	"math"
	"slices"

	"github.com/detcd/detcd/node/port"
)

// Lineage is a backup series, after the predecessors whose objects it uses. These objects are all
// from one Raft log.
type Lineage []lineagePart

// lineagePart is the objects of a series that end at an entry, or before it.
type lineagePart struct {
	history string
	upTo    uint64
	origin  Marker
}

// Alone returns a series without its predecessors.
func Alone(history string) Lineage { return Lineage{{history: history, upTo: math.MaxUint64}} }

// ReadLineage returns a series with all its predecessors.
func ReadLineage(b port.Bucket, history string) (l Lineage, err error) {
	for upTo := uint64(math.MaxUint64); history != "" && !l.has(history); {
		all, err := listMarkers(b, history)
		if err != nil {
			return nil, err
		}
		origin := all.origin()
		l = append(l, lineagePart{history, upTo, origin})
		history = origin.Follows
		upTo = min(upTo, origin.Inherited)
	}
	slices.Reverse(l)
	return l, nil
}

func (l Lineage) has(history string) bool {
	return slices.ContainsFunc(l, func(p lineagePart) bool { return p.history == history })
}

// neededFor returns the predecessors from the oldest that has one of the objects. A later one is
// needed even without objects, as its marker leads there.
func (l Lineage) neededFor(objects []Object) (names []string) {
	for _, p := range l[:len(l)-1] {
		if names != nil ||
			slices.ContainsFunc(objects, func(o Object) bool { return o.History == p.history }) {
			names = append(names, p.history)
		}
	}
	return names
}

// List returns the objects of a kind that end at entry from or later, until accept returns false.
func (l Lineage) List(b port.Bucket, kind Kind, from uint64,
	accept func(Object) bool) (found []Object, err error) {
	err = l.forEach(b, kind, from, func(o Object) bool {
		if !accept(o) {
			return false
		}
		found = append(found, o)
		return true
	})
	return found, err
}

// forEach visits the objects of a kind that end at entry from or later, until visit returns false.
func (l Lineage) forEach(b port.Bucket, kind Kind, from uint64, visit func(Object) bool) error {
	more := true
	for _, p := range l {
		if p.upTo < from {
			continue
		}
		visitName := func(name string, stored int64) bool {
			o, ok := Parse(name)
			if !ok {
				return true
			}
			if o.Index > p.upTo {
				return false
			}
			o.Stored = stored
			more = visit(o)
			return more
		}
		err := b.List(kindPrefix(p.history, kind), namePrefix(p.history, kind, from), visitName)
		if err != nil || !more {
			return err
		}
	}
	return nil
}
