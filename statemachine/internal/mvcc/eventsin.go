package mvcc

import (
	"cmp"
	"slices"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/statemachine/keytree"
	"github.com/detcd/detcd/statemachine/store"
)

// seekCost is how many events of the log can be looked at for the price of one look at a key or a version. Keys lie far apart in memory, and what is
// found is sorted.
const seekCost = 8

// SeekLimits bound a search for events by key. Zero means the default. They change how much work it is, and never which events of the range are found.
type SeekLimits struct {
	// EventsMin is the number of events below which all are walked (default 64): a search by key would not be worth it.
	EventsMin int
	// VersionsMax is how many versions a search gathers at most (default 4,096). A caller walks events in steps: of more than that, most would be gathered
	// for nothing.
	VersionsMax int
}

var markSearchInVain = mark.Rare("a search for events by their keys is given up for a walk over the log")

// EventsIn is Events for a caller that needs only the changes of a range of keys, up to the revision until. key and rangeEnd are as in the API.
// The changes are found by their keys if that is less work than a walk over all changes since from. If it is not, the iterator has other
// changes too, also later ones: the caller must look.
func (v *View) EventsIn(key, rangeEnd []byte, from, until int64, l SeekLimits) (EventIterator, error) {
	all, err := v.Events(from)
	// The compacted revision may have changed one key several times. The log holds all these changes, the key's chain perhaps only the last.
	if err != nil || all.Remaining() < int64(cmp.Or(l.EventsMin, 64)) || from == v.compacted {
		return all, err
	}
	budget := int(min(all.Remaining()/seekCost, int64(cmp.Or(l.VersionsMax, 4096))))
	found, looks, ok := v.changesIn(NewSpan(key, rangeEnd), from, min(until, v.rev), budget)
	if ok {
		return EventIterator{view: v, found: found, end: int64(len(found))}, nil
	}
	markSearchInVain.Hit()
	all.vain = looks
	return all, nil
}

// changesIn gathers the changes of the keys in s at revisions in [from, until], in their order. looks is how many keys and versions it has looked
// at. If that would be more than budget, it gives up and returns false.
func (rd *Reader) changesIn(s Span, from, until int64, budget int) (found []*store.Version, looks int, ok bool) {
	most := budget
	if !s.point && count(rd.live, s)+count(rd.dead, s) > budget {
		return nil, 1, false
	}
	changes := func(chain uint32) bool {
		budget--
		for ver := rd.store.Newest(chain); ver != nil && ver.Main() >= from; ver = rd.store.Before(ver) {
			if budget--; budget < 0 {
				return false
			}
			if ver.Main() <= until {
				found = append(found, ver)
			}
		}
		return budget >= 0
	}
	for _, t := range [...]*keytree.Tree{rd.live, rd.dead} {
		if s.point {
			if chain, here := t.Get(s.from); here && !changes(chain) {
				return nil, most, false
			}
			continue
		}
		ascend(t, s.from, func(chain uint32) bool { return !s.past(rd.store.KeyOf(chain)) && changes(chain) })
		if budget < 0 {
			return nil, most, false
		}
	}
	slices.SortFunc(found, func(a, b *store.Version) int { return a.Revision().Compare(b.Revision()) })
	return found, most - budget, true
}
