package watch

import (
	"cmp"
	"maps"
	"slices"

	"github.com/detcd/detcd/interleave/atomic"
	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/statemachine"
)

// Hub knows who is interested in which keys. The zero value is ready. It is called within turns of its member.
type Hub struct {
	// AttachEvents is how many events Attach looks at, at most; 0: 4,096. It is set before the first call.
	AttachEvents int

	markedRev    atomic.Int64 // the head of the last view published, once everyone that it concerns has been woken
	publishedRev int64        // the head of the last view published
	scannedRev   int64        // the last revision that Look has seen; it means nothing while it is below looked
	view         *statemachine.View
	// authState is what the last view published says of users and roles.
	authState authState

	all    interestList // every interest, in the order of attachment
	keys   map[string]*interestSet
	ranges tree

	// Scratch of Publish.
	keySets, matched []*interestSet
	toNotify         []*Interest
}

// interestSet is everyone interested in the same range.
type interestSet struct {
	span      span
	interests interestList
	// The revisions of matching events that no mark tells of yet; first is 0 while there is none.
	first, last int64
}

// HubStats are figures of a hub.
type HubStats struct {
	Interests int   // attached
	Keys      int   // distinct single keys of interest
	Ranges    int   // distinct ranges of interest, single keys aside
	Revision  int64 // the head of the last view published
}

// Stats returns the hub's figures.
func (h *Hub) Stats() HubStats {
	return HubStats{Interests: h.all.len(), Keys: len(h.keys), Ranges: h.ranges.len, Revision: h.publishedRev}
}

// Keys lists the single keys that somebody is interested in, in order. It is for whoever wants to tell what a member does.
func (h *Hub) Keys() []string { return slices.Sorted(maps.Keys(h.keys)) }

var markHubRestored = mark.New("a snapshot takes the place of the state that clients watch")

// Publish marks the interests that the events since the last published view match, and wakes those that were unmarked, in the order of
// their attachment. The member calls it in a turn after v became what AcquireView returns.
//
// restored says that a snapshot has taken the place of the machine. Then every interest is marked, from the revision after the last
// published one on, and each stream finds out by itself what its watchers missed. Every interest is marked in two more cases: at the first
// publication, so that no turn walks a whole log; and where a compaction has hidden some of the new events. The last case ends watches that
// may have missed nothing. A member avoids it by calling Look before it applies a compaction.
//
// Where users or roles have changed, it tells the streams, each of which looks whether its watches are still allowed.
func (h *Hub) Publish(v *statemachine.View, restored bool) {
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
	markHubRestored.HitIf(restored && h.all.len() > 0 && h.publishedRev > 0)
	if restored || h.publishedRev == 0 || err != nil {
		h.clearMatches()
		h.markAll(from, head)
	} else {
		h.matchEvents(events)
		h.markMatches()
	}
	h.publishedRev, h.view = head, v
	h.wake()
	// This comes last. A stream that reads the new value must find every marked topic among those that are ready; else it would pass over
	// their events.
	h.markedRev.Store(head)
}

// notifyAuthChange tells all who are interested that they may not be allowed to see what they see. They may attach and detach, so it comes last.
func (h *Hub) notifyAuthChange() {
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

func (h *Hub) markAll(first, last int64) {
	for _, i := range h.all.items {
		if i != nil && i.mark(first, last) {
			h.toNotify = append(h.toNotify, i)
		}
	}
}

var markLookTwice = mark.New("two compactions come in one turn")

// Look notes whom the newest events concern, before a compaction hides these events from Publish. It marks and wakes nobody. changes returns
// the events from a revision on, up to head. The member calls Look within a turn; nothing may be attached before that turn has published.
//
// It is called in the midst of a batch. A batch can't end at a compaction instead: older members
// make such batches.
func (h *Hub) Look(changes func(from int64) (statemachine.EventIterator, error), head int64) {
	markLookTwice.HitIf(h.scannedRev > h.publishedRev)
	if h.publishedRev == 0 {
		return // the first Publish marks everybody
	}
	events, err := changes(max(h.publishedRev, h.scannedRev) + 1)
	if err != nil {
		return // the log has not got them any more; Publish will see that, too, and mark everybody
	}
	h.matchEvents(events)
	h.scannedRev = head
}

// matchEvents finds the audiences of events.
func (h *Hub) matchEvents(events statemachine.EventIterator) {
	for e, ok := events.Next(); ok; e, ok = events.Next() {
		rev, key := e.Revision().Main, e.Key()
		h.keySets = h.ranges.appendContaining(h.keySets[:0], key)
		if a := h.keys[string(key)]; a != nil {
			h.keySets = append(h.keySets, a)
		}
		for _, a := range h.keySets {
			if a.first == 0 {
				a.first = rev
				h.matched = append(h.matched, a)
			}
			a.last = rev
		}
	}
}

// markMatches visits each audience that was noted once, however many events concern it.
func (h *Hub) markMatches() {
	for _, a := range h.matched {
		for _, i := range a.interests.items {
			if i != nil && i.mark(a.first, a.last) {
				h.toNotify = append(h.toNotify, i)
			}
		}
	}
	if len(h.matched) > 1 {
		slices.SortFunc(h.toNotify, func(a, b *Interest) int { return cmp.Compare(a.slot[hubList], b.slot[hubList]) })
	}
	h.clearMatches()
}

func (h *Hub) clearMatches() {
	for _, a := range h.matched {
		a.first, a.last = 0, 0
	}
	clear(h.matched)
	h.matched = h.matched[:0]
}

// wake calls those that became marked. They may attach and detach, so it comes last.
func (h *Hub) wake() {
	for _, i := range h.toNotify {
		if i.set != nil {
			i.wake()
		}
	}
	clear(h.toNotify)
	h.toNotify = h.toNotify[:0]
}

// Attach has i marked for every matching event with a main revision of at least from. If there are such events among those published
// already, i is marked at once. Attach panics if i is attached already, and if it is called between Look and Publish.
func (h *Hub) Attach(i *Interest, from int64) {
	switch {
	case i.set != nil:
		panic("watch: an interest was attached twice")
	case h.scannedRev > h.publishedRev:
		panic("watch: an interest was attached between Look and Publish")
	}
	i.first.Store(0) // a mark of an earlier attachment means nothing now
	h.all.add(i)
	i.set, i.minRev = h.setFor(i.span), from
	i.set.interests.add(i)
	first, last := h.matchingRevisions(i.span, max(from, 1))
	if first != 0 && i.mark(first, last) {
		i.wake()
	}
	i.hubMarkedRev.Store(&h.markedRev) // last, as in Publish
	if i.onAuthChange != nil && i.authState != h.authState {
		i.onAuthChange() // users or roles have changed since, and it was not told
	}
}

var markAttachBehind = mark.New("a watch begins after events that concern it, and were published since")

// matchingRevisions finds the first and the last revision of published events that match, from a revision on; 0 if none do. The answer is exact
// if few events have to be looked at. A mark without a matching event costs its owner a look, and a compaction could then end a watch that
// has missed nothing.
func (h *Hub) matchingRevisions(s span, from int64) (first, last int64) {
	published := h.publishedRev
	if published < from {
		return 0, 0
	}
	if !h.view.Acquire() {
		return from, published
	}
	defer h.view.Release()
	events, err := h.view.Events(from)
	if err != nil || events.Remaining() > int64(cmp.Or(h.AttachEvents, 4096)) {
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

// Detach undoes Attach; i is not woken any more, and may be attached again. One that is not attached is left alone.
func (h *Hub) Detach(i *Interest) {
	a := i.set
	if a == nil {
		return
	}
	i.hubMarkedRev.Store(nil)
	i.set = nil
	h.all.remove(i)
	a.interests.remove(i)
	if a.interests.len() > 0 {
		return
	}
	if a.span.single() {
		delete(h.keys, a.span.start)
	} else {
		h.ranges.remove(a.span)
	}
}

func (h *Hub) setFor(s span) *interestSet {
	if !s.single() {
		return h.ranges.get(s)
	}
	a := h.keys[s.start]
	if a == nil {
		if h.keys == nil {
			h.keys = make(map[string]*interestSet)
		}
		a = newInterestSet(s)
		h.keys[s.start] = a
	}
	return a
}

func newInterestSet(s span) *interestSet {
	return &interestSet{span: s, interests: interestList{slotIndex: setList}}
}
