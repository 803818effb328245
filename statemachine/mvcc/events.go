package mvcc

import (
	"cmp"
	"slices"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine/keytree"
	"github.com/detcd/detcd/statemachine/store"
)

const (
	// seekCost is the cost of visiting one key or version in a search by key, in units of one event
	// of a log scan. Keys are scattered in memory, and the results must be sorted.
	seekCost = 8

	defaultEventsMin   = 64
	defaultVersionsMax = 4096
)

var markSeekAbandoned = mark.Rare(
	"a search for events by their keys is given up for a walk over the log")

// SeekLimits bound a search for events by key. Zero means the default. The limits affect the cost,
// but never which events of the range are found.
type SeekLimits struct {
	// EventsMin is the number of events below which the log is always scanned, because a search by
	// key would not pay off. The default is 64.
	EventsMin int
	// VersionsMax is the maximum number of versions that a search collects. Callers consume events
	// in steps, so most of a larger result would be wasted. The default is 4,096.
	VersionsMax int
}

// EventIterator iterates over a view's events in revision order.
type EventIterator struct {
	view     *View
	found    []foundEvent // the result of a search by key; if nil, positions refer to the log
	pos, end int64
	wasted   int // see Skipped
}

// Events iterates over the changes from a main revision on. There are none if the revision is in
// the future. It returns ErrGRPCCompacted if from is below the compact revision; the changes of the
// compact revision itself are still available.
func (v *View) Events(from int64) (EventIterator, error) {
	if from < v.compacted {
		return EventIterator{}, rpctypes.ErrGRPCCompacted
	}
	return EventIterator{view: v, pos: v.log.Find(from), end: v.log.End()}, nil
}

// EventsIn is like Events, for a caller that needs only the changes of a key range up to the
// revision until. key and rangeEnd are as in the API. It searches by key if that is cheaper than
// scanning the log. Otherwise the iterator also returns events of other keys and later revisions,
// so the caller must filter them.
func (v *View) EventsIn(
	key, rangeEnd []byte, from, until int64, l SeekLimits,
) (EventIterator, error) {
	all, err := v.Events(from)
	if err != nil || all.Remaining() < int64(cmp.Or(l.EventsMin, defaultEventsMin)) {
		return all, err
	}
	// The compact revision may have changed a key several times. The log has all of these changes,
	// but the key's chain may have only the last one.
	if from == v.compacted {
		return all, nil
	}
	budget := int(min(all.Remaining()/seekCost, int64(cmp.Or(l.VersionsMax, defaultVersionsMax))))
	found, visited, ok := v.seekEvents(NewSpan(key, rangeEnd), from, min(until, v.rev), budget)
	if ok {
		return EventIterator{view: v, found: found, end: int64(len(found))}, nil
	}
	markSeekAbandoned.Hit()
	all.wasted = visited
	return all, nil
}

// Next returns the next event, or false after the last one.
func (it *EventIterator) Next() (Event, bool) {
	if it.pos >= it.end {
		return Event{}, false
	}
	e := Event{compacted: it.view.compacted, store: it.view.store, v: it.at(it.pos)}
	it.pos++
	return e, true
}

// Skip skips the next n events.
func (it *EventIterator) Skip(n int64) { it.pos = min(it.pos+n, it.end) }

// Remaining returns the number of events that Next has yet to return.
func (it *EventIterator) Remaining() int64 { return it.end - it.pos }

// ByKey reports whether the events are the result of a search by key.
func (it *EventIterator) ByKey() bool { return it.found != nil }

// Skipped returns the number of keys and versions that EventsIn visited before it abandoned its
// search by key, or 0 if it did not abandon one.
func (it *EventIterator) Skipped() int { return it.wasted }

func (it *EventIterator) at(pos int64) *store.Version {
	if it.found != nil {
		return it.found[pos].version
	}
	return it.view.log.At(pos)
}

// seekEvents returns the changes of the keys in s at revisions in [from, until], in revision order.
// visited is the number of keys and versions that it has visited. If that would exceed budget, it
// gives up and returns false.
func (rd *Reader) seekEvents(
	s Span, from, until int64, budget int,
) (found []foundEvent, visited int, ok bool) {
	if !s.point && count(rd.live, s)+count(rd.dead, s) > budget {
		return nil, 1, false
	}
	visitChain := func(chain uint32) bool {
		visited++
		for v := rd.store.Newest(chain); v != nil; v = rd.store.Before(v) {
			rev := v.Revision()
			if rev.Main < from {
				break
			}
			visited++
			if visited > budget {
				return false
			}
			if rev.Main <= until {
				found = append(found, foundEvent{rev, v})
			}
		}
		return visited <= budget
	}
	for _, t := range [...]*keytree.Tree{rd.live, rd.dead} {
		if !s.point {
			ascend(t, s.start, func(chain uint32) bool {
				return !s.endsBefore(rd.store.KeyOf(chain)) && visitChain(chain)
			})
		} else if chain, exists := t.Get(s.start); exists {
			visitChain(chain)
		}
		if visited > budget {
			return nil, budget, false
		}
	}
	slices.SortFunc(found, func(a, b foundEvent) int { return a.revision.Compare(b.revision) })
	return found, visited, true
}

// foundEvent is a version with its revision, so that a sort need not decode it.
type foundEvent struct {
	revision store.Revision
	version  *store.Version
}
