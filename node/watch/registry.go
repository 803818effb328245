package watch

import (
	"cmp"
	"maps"
	"slices"

	"github.com/detcd/detcd/internal/interleave/atomic"
	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/mvcc"
)

// Registry is a member's registry of watched ranges. The zero value is ready for use. It is used
// only on the event loop.
type Registry struct {
	// AttachEvents is the most events that Attach scans (default 4,096). Set it before first use.
	AttachEvents int

	markedRev    atomic.Int64 // publishedRev, stored after all affected interests are woken
	publishedRev int64        // revision of the last published view
	// last revision scanned by ScanBeforeCompaction; meaningless while below publishedRev
	scannedRev int64
	view       *statemachine.View
	// authState is that of the last published view.
	authState authState

	all    rangeList // every interest, in the order of attachment
	keys   map[string]*rangeSet
	ranges tree

	// Scratch space for Publish.
	keySets, matched []*rangeSet
	toNotify         []*WatchedRange
}

// rangeSet holds all interests in the same range.
type rangeSet struct {
	span    span
	watched rangeList
	// The revision range of matching events that are not marked yet; first is 0 if there are none.
	first, last int64
}

// RegistryStats are the statistics of a registry.
type RegistryStats struct {
	WatchedRanges int   // attached
	Keys          int   // distinct watched keys
	Ranges        int   // distinct watched ranges, excluding single keys
	Revision      int64 // revision of the last published view
}

// Stats returns the registry's statistics.
func (h *Registry) Stats() RegistryStats {
	return RegistryStats{WatchedRanges: h.all.len(), Keys: len(h.keys), Ranges: h.ranges.len, Revision: h.publishedRev}
}

// Keys returns the watched single keys in order, for diagnostics.
func (h *Registry) Keys() []string { return slices.Sorted(maps.Keys(h.keys)) }

var markRegistryRestored = mark.New("a snapshot replaces the state while clients watch it")

// Publish marks the interests that match an event since the last published view, and wakes the
// newly marked ones in order of attachment. The member calls it in a turn, once AcquireView returns
// v.
//
// restored means that a snapshot has replaced the state machine. Every interest is then marked from
// the first unpublished revision on, and each stream determines which events its watchers missed.
// Every interest is also marked at the first publication, so that no turn scans a whole log, and if
// a compaction has removed some of the new events. The last case can cancel watches that missed
// nothing. The member avoids it by calling ScanBeforeCompaction before it applies a compaction.
//
// A gap in the revisions also marks every interest, as it ends all watches.
//
// If users or roles have changed, Publish notifies the streams, which reauthorize their watches.
func (h *Registry) Publish(v *statemachine.View, restored bool) {
	if auth := authStateOf(v); auth != h.authState {
		h.authState = auth
		defer h.notifyAuthChange()
	}
	head, from := v.Revision(), h.publishedRev+1
	if head < from {
		h.view = v
		return
	}
	events, err := v.Events(max(from, h.scannedRev+1))
	markRegistryRestored.HitIf(restored && h.all.len() > 0 && h.publishedRev > 0)
	if restored || h.publishedRev == 0 || err != nil || from <= v.Gaps().End() {
		h.clearMatches()
		h.markAll(from, head)
	} else {
		h.matchEvents(events)
		h.markMatches()
	}
	h.publishedRev = head
	h.view = v
	h.wake()
	// This store must come last. A stream that loads the new value must find every marked topic on
	// its ready stack, or it would skip their events.
	h.markedRev.Store(head)
}

// notifyAuthChange calls each interest's onAuthChange. The callbacks may attach and detach
// interests, so it runs last.
func (h *Registry) notifyAuthChange() {
	for _, i := range h.all.items {
		if i != nil && i.onAuthChange != nil {
			h.toNotify = append(h.toNotify, i)
		}
	}
	for _, i := range h.toNotify {
		if i.set != nil {
			i.onAuthChange()
		}
	}
	clear(h.toNotify)
	h.toNotify = h.toNotify[:0]
}

func (h *Registry) markAll(first, last int64) {
	for _, i := range h.all.items {
		if i != nil && i.mark(first, last) {
			h.toNotify = append(h.toNotify, i)
		}
	}
}

var markLookTwice = mark.New("two compactions are applied in one turn")

// ScanBeforeCompaction records which interests match the newest events, before a compaction hides
// these events from Publish. It neither marks nor wakes interests. changes returns the events from
// a revision up to head. The member calls ScanBeforeCompaction within a turn, and must not attach
// an interest until that turn has published.
//
// ScanBeforeCompaction is called between two requests of one Raft entry. Entries cannot simply end
// at a compaction, because older members do not end them there.
func (h *Registry) ScanBeforeCompaction(changes func(from int64) (mvcc.EventIterator, error), head int64) {
	markLookTwice.HitIf(h.scannedRev > h.publishedRev)
	if h.publishedRev == 0 {
		return // the first Publish marks every interest
	}
	events, err := changes(max(h.publishedRev, h.scannedRev) + 1)
	if err != nil {
		return // already compacted; Publish will notice that too, and mark every interest
	}
	h.matchEvents(events)
	h.scannedRev = head
}

// matchEvents records each event's revision in the sets that contain its key.
func (h *Registry) matchEvents(events mvcc.EventIterator) {
	for e, ok := events.Next(); ok; e, ok = events.Next() {
		rev, key := e.Revision().Main, e.Key()
		h.keySets = h.ranges.appendContaining(h.keySets[:0], key)
		if set := h.keys[string(key)]; set != nil {
			h.keySets = append(h.keySets, set)
		}
		for _, set := range h.keySets {
			if set.first == 0 {
				set.first = rev
				h.matched = append(h.matched, set)
			}
			set.last = rev
		}
	}
}

// markMatches marks the interests of each matched set once, however many events matched.
func (h *Registry) markMatches() {
	for _, set := range h.matched {
		for _, i := range set.watched.items {
			if i != nil && i.mark(set.first, set.last) {
				h.toNotify = append(h.toNotify, i)
			}
		}
	}
	if len(h.matched) > 1 {
		slices.SortFunc(h.toNotify, func(a, b *WatchedRange) int { return cmp.Compare(a.slot[registryList], b.slot[registryList]) })
	}
	h.clearMatches()
}

func (h *Registry) clearMatches() {
	for _, set := range h.matched {
		set.first = 0
		set.last = 0
	}
	clear(h.matched)
	h.matched = h.matched[:0]
}

// wake wakes the newly marked interests. The callbacks may attach and detach, so it runs last.
func (h *Registry) wake() {
	for _, i := range h.toNotify {
		if i.set != nil {
			i.wake()
		}
	}
	clear(h.toNotify)
	h.toNotify = h.toNotify[:0]
}

// Attach registers i, to be marked for every matching event with a main revision of at least from.
// If such events are already published, i is marked at once. Attach panics if i is already
// attached, or if it is called between ScanBeforeCompaction and Publish.
func (h *Registry) Attach(i *WatchedRange, from int64) {
	switch {
	case i.set != nil:
		panic("watch: an interest was attached twice")
	case h.scannedRev > h.publishedRev:
		panic("watch: an interest was attached between Look and Publish")
	}
	i.first.Store(0) // discard a mark from an earlier attachment
	h.all.add(i)
	i.set = h.setFor(i.span)
	i.minRev = from
	i.set.watched.add(i)
	first, last := h.matchingRevisions(i.span, max(from, 1))
	if first != 0 && i.mark(first, last) {
		i.wake()
	}
	i.registryMarkedRev.Store(&h.markedRev) // last, as in Publish
	if i.onAuthChange != nil && i.authState != h.authState {
		i.onAuthChange() // users or roles changed before i was attached
	}
}

var markAttachBehind = mark.New("matching events are published before a watch's interest is attached")

// matchingRevisions returns the first and last revision of the published events that match s,
// starting at from, or 0 if none match. The result is exact if there are few events to scan. A
// spurious mark costs a scan, and lets a compaction cancel a watch that has missed nothing.
func (h *Registry) matchingRevisions(s span, from int64) (first, last int64) {
	published := h.publishedRev
	if published < from {
		return 0, 0
	}
	if !h.view.Acquire() {
		return from, published
	}
	defer h.view.Release()
	events, err := h.view.Events(from)
	if err != nil || from < h.view.Gaps().End() ||
		events.Remaining() > int64(cmp.Or(h.AttachEvents, 4096)) {
		return from, published
	}
	for e, ok := events.Next(); ok; e, ok = events.Next() {
		if s.contains(e.Key()) {
			markAttachBehind.Hit()
			last = e.Revision().Main
			if first == 0 {
				first = last
			}
		}
	}
	return first, last
}

// Detach undoes Attach: i is no longer woken, and may be attached again. It does nothing if i is
// not attached.
func (h *Registry) Detach(i *WatchedRange) {
	set := i.set
	if set == nil {
		return
	}
	i.registryMarkedRev.Store(nil)
	i.set = nil
	h.all.remove(i)
	set.watched.remove(i)
	if set.watched.len() > 0 {
		return
	}
	if set.span.single() {
		delete(h.keys, set.span.start)
	} else {
		h.ranges.remove(set.span)
	}
}

func (h *Registry) setFor(s span) *rangeSet {
	if !s.single() {
		return h.ranges.get(s)
	}
	set := h.keys[s.start]
	if set == nil {
		if h.keys == nil {
			h.keys = make(map[string]*rangeSet)
		}
		set = newRangeSet(s)
		h.keys[s.start] = set
	}
	return set
}

func newRangeSet(s span) *rangeSet {
	return &rangeSet{span: s, watched: rangeList{slotIndex: setList}}
}
