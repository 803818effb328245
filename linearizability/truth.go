package linearizability

import (
	"fmt"
	"slices"
	"sort"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/model"
)

// Moment is when something happened: its stamp, to be compared with an Operation's Call and Return, and the true time in nanoseconds, which no
// client and no member sees.
type Moment struct {
	Stamp uint64
	Time  int64
}

// Truth is what the committed log says happened, as package model understands it: every change of every key, every compaction, every
// answer, and when. What clients were told is held to it. Nothing in it comes from a member but the log itself, which packages replicas and
// requests judge.
//
// A place is where a request stands in the log, counted from 0.
//
// It is not changed once made. What it returns must not be changed either.
type Truth struct {
	log          []Applied
	results      []applyResult   // of each request in the log
	appliedAt    []Moment        // the first member applied it
	events       []*mvccpb.Event // all that ever happened, in order
	eventsByName map[EventName][]*mvccpb.Event
	compactions  []Compaction
}

// applyResult is what came of a request, and how the state stands after it.
type applyResult struct {
	eventCount int // how many events there have been
	revision   int64
	response   proto.Message // nil: it was refused
}

// Compaction is a compaction in the log.
type Compaction struct {
	Place    int
	Revision int64
}

// EventName is what tells an event from nearly all others: see Truth.Named.
type EventName struct {
	revision int64
	key      string
	kind     mvccpb.Event_EventType
}

// NameEvent returns an event's name.
func NameEvent(e *mvccpb.Event) EventName {
	return EventName{e.GetKv().GetModRevision(), string(e.GetKv().GetKey()), e.GetType()}
}

// NewTruth replays the log, which must be in order. first says when the first member applied an entry; it must grow with the index.
// What a request changed may be seen by anyone from then on, and by no one before.
func NewTruth(log []Applied, firstApplied func(index uint64) Moment) *Truth {
	t := &Truth{log: log}
	state := model.New()
	for pos, a := range log {
		state.SkipTo(a.After)
		resp, err := state.Apply(a.Request)
		if err != nil {
			resp = nil
		}
		t.results = append(t.results, applyResult{state.Changes(), state.Revision(), resp})
		t.appliedAt = append(t.appliedAt, firstApplied(a.Index))
		if err == nil && a.Request.GetCompaction() != nil {
			t.compactions = append(t.compactions, Compaction{pos, state.CompactRevision()})
		}
	}
	t.events = state.Events()
	t.eventsByName = make(map[EventName][]*mvccpb.Event, len(t.events))
	for _, e := range t.events {
		t.eventsByName[NameEvent(e)] = append(t.eventsByName[NameEvent(e)], e)
	}
	return t
}

// Log is the log. A place is an index into it.
func (t *Truth) Log() []Applied { return t.log }

// Effective is the log without what was refused.
func (t *Truth) Effective() (log []Applied) {
	for pos, a := range t.log {
		if t.results[pos].response != nil {
			log = append(log, a)
		}
	}
	return log
}

// When says when the first member applied the request at a place.
func (t *Truth) When(pos int) Moment { return t.appliedAt[pos] }

// Answer is what the request at a place is answered; nil: it is refused.
func (t *Truth) Answer(pos int) proto.Message { return t.results[pos].response }

// Compactions are those in the log, in order.
func (t *Truth) Compactions() []Compaction { return t.compactions }

// Nowhere is the place in the log of what did not happen. It is greater than all places.
const Nowhere = int(^uint(0) >> 1)

// Revision is the newest revision.
func (t *Truth) Revision() int64 {
	if len(t.results) == 0 {
		return model.New().Revision()
	}
	return t.results[len(t.results)-1].revision
}

// PlaceOf returns the place of the request that made a revision; Nowhere if none did.
func (t *Truth) PlaceOf(revision int64) int {
	pos := sort.Search(len(t.results), func(i int) bool { return t.results[i].revision >= revision })
	if pos == len(t.results) || revision <= model.New().Revision() {
		return Nowhere
	}
	return pos
}

// Known returns how many requests of the log had been applied by some member by a stamp: the newest state that anyone can have seen.
func (t *Truth) Known(stamp uint64) int {
	return sort.Search(len(t.appliedAt), func(i int) bool { return t.appliedAt[i].Stamp > stamp })
}

// RevisionAt is the newest revision that anyone can have seen by a stamp.
func (t *Truth) RevisionAt(stamp uint64) int64 { return t.RevisionOf(t.Known(stamp)) }

// RevisionOf is the revision of a state. State n is what the first n requests of the log made.
func (t *Truth) RevisionOf(state int) int64 {
	if state > 0 {
		return t.results[state-1].revision
	}
	return model.New().Revision()
}

// RevisionBy is the newest revision that anyone can have seen by a true time.
func (t *Truth) RevisionBy(time int64) int64 { return t.RevisionOf(t.KnownBy(time)) }

// KnownBy is Known for a true time.
func (t *Truth) KnownBy(time int64) int {
	return sort.Search(len(t.appliedAt), func(i int) bool { return t.appliedAt[i].Time > time })
}

// Made says when the first member applied what made a revision of the log.
func (t *Truth) Made(revision int64) Moment { return t.appliedAt[t.PlaceOf(revision)] }

// CompactedBy says whether the log had been compacted to at least a revision by a stamp.
func (t *Truth) CompactedBy(revision int64, stamp uint64) bool {
	return slices.ContainsFunc(t.compactions, func(c Compaction) bool { return c.Revision >= revision && t.appliedAt[c.Place].Stamp <= stamp })
}

// CompactedAt is the revision to which the log had been compacted when a revision was made. Whoever has seen that revision has seen the compaction.
func (t *Truth) CompactedAt(revision int64) (compacted int64) {
	pos := t.PlaceOf(revision)
	for _, c := range t.compactions {
		if pos != Nowhere && c.Place < pos {
			compacted = c.Revision
		}
	}
	return compacted
}

// Find returns the event that a told one can be, but for its prev_kv; nil if there is none.
func (t *Truth) Find(received *mvccpb.Event) *mvccpb.Event {
	for _, e := range t.eventsByName[NameEvent(received)] {
		if proto.Equal(e.GetKv(), received.GetKv()) {
			return e
		}
	}
	return nil
}

// Named returns the events of a name. There can be several: one transaction can change a key more than once where it deletes all keys from
// some key on.
func (t *Truth) Named(name EventName) []*mvccpb.Event { return t.eventsByName[name] }

// Since returns the events from a revision on.
func (t *Truth) Since(revision int64) []*mvccpb.Event {
	return t.events[sort.Search(len(t.events), func(i int) bool { return t.events[i].GetKv().GetModRevision() >= revision }):]
}

// ChangesOf are the events of one request of the log.
func (t *Truth) ChangesOf(pos int) []*mvccpb.Event {
	from := 0
	if pos > 0 {
		from = t.results[pos-1].eventCount
	}
	return t.events[from:t.results[pos].eventCount]
}

// At names a place in the log as people look for it.
func (t *Truth) At(pos int) string {
	if pos == Nowhere {
		return "never"
	}
	return fmt.Sprintf("entry %d.%d (%s)", t.log[pos].Index, t.log[pos].Position, Clock(t.appliedAt[pos].Time))
}
