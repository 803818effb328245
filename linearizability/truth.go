package linearizability

import (
	"fmt"
	"slices"
	"sort"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/model"
)

// Moment is the time of an event: a stamp, comparable with an Operation's Call and Return, and the
// true time in nanoseconds.
type Moment struct {
	Stamp uint64
	Time  int64
}

// Truth is the committed log, replayed by package model: every key change, compaction and response,
// with its time. Clients' observations are checked against it. Only the log comes from members, and
// packages replicas and requests check the log itself.
//
// A position, "place" in exported names, is a request's zero-based offset in the whole log. It
// differs from Applied.Position, which is relative to an entry.
//
// A Truth is immutable. Callers must not modify the values that it returns.
type Truth struct {
	log          []Applied
	results      []applyResult   // by position
	appliedAt    []Moment        // on the first member, by position
	events       []*mvccpb.Event // all events, in order
	eventsByName map[EventName][]*mvccpb.Event
	compactions  []Compaction
}

// applyResult is a request's response, and the state after it.
type applyResult struct {
	eventCount int // events so far
	revision   int64
	response   proto.Message // nil if the request failed
}

// Compaction is a compaction in the log. Place is its position.
type Compaction struct {
	Place    int
	Revision int64
}

// EventName identifies an event almost uniquely: see Truth.Named.
type EventName struct {
	revision int64
	key      string
	kind     mvccpb.Event_EventType
}

// NameEvent returns an event's name.
func NameEvent(e *mvccpb.Event) EventName {
	return EventName{e.GetKv().GetModRevision(), string(e.GetKv().GetKey()), e.GetType()}
}

// NewTruth replays the log, which must be in order. firstApplied returns when the first member
// applied an entry, and must increase with the index. A request's changes may be visible from then
// on, and not before.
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

// Log returns the log, indexed by position.
func (t *Truth) Log() []Applied { return t.log }

// Effective returns the log without the failed requests.
func (t *Truth) Effective() (log []Applied) {
	for pos, a := range t.log {
		if t.results[pos].response != nil {
			log = append(log, a)
		}
	}
	return log
}

// When returns when the first member applied the request at pos.
func (t *Truth) When(pos int) Moment { return t.appliedAt[pos] }

// Answer returns the response to the request at pos, or nil if it failed.
func (t *Truth) Answer(pos int) proto.Message { return t.results[pos].response }

// Compactions returns the log's compactions, in order.
func (t *Truth) Compactions() []Compaction { return t.compactions }

// Nowhere is the position of a request that never happened. It exceeds all positions.
const Nowhere = int(^uint(0) >> 1)

// Revision returns the latest revision.
func (t *Truth) Revision() int64 {
	if len(t.results) == 0 {
		return model.New().Revision()
	}
	return t.results[len(t.results)-1].revision
}

// PlaceOf returns the position of the request that created a revision, or Nowhere.
func (t *Truth) PlaceOf(revision int64) int {
	pos := sort.Search(len(t.results), func(i int) bool { return t.results[i].revision >= revision })
	if pos == len(t.results) || revision <= model.New().Revision() {
		return Nowhere
	}
	return pos
}

// Known returns how many requests some member had applied by a stamp: the latest state that was
// visible then.
func (t *Truth) Known(stamp uint64) int {
	return sort.Search(len(t.appliedAt), func(i int) bool { return t.appliedAt[i].Stamp > stamp })
}

// RevisionAt returns the latest revision that was visible by a stamp.
func (t *Truth) RevisionAt(stamp uint64) int64 { return t.RevisionOf(t.Known(stamp)) }

// RevisionOf returns the revision of a state. State n follows the log's first n requests.
func (t *Truth) RevisionOf(state int) int64 {
	if state > 0 {
		return t.results[state-1].revision
	}
	return model.New().Revision()
}

// RevisionBy returns the latest revision that was visible by a true time.
func (t *Truth) RevisionBy(time int64) int64 { return t.RevisionOf(t.KnownBy(time)) }

// KnownBy is Known for a true time.
func (t *Truth) KnownBy(time int64) int {
	return sort.Search(len(t.appliedAt), func(i int) bool { return t.appliedAt[i].Time > time })
}

// Made returns when the first member applied a revision, which must be in the log.
func (t *Truth) Made(revision int64) Moment { return t.appliedAt[t.PlaceOf(revision)] }

// CompactedBy reports whether the store was compacted to at least revision by a stamp.
func (t *Truth) CompactedBy(revision int64, stamp uint64) bool {
	return slices.ContainsFunc(t.compactions, func(c Compaction) bool { return c.Revision >= revision && t.appliedAt[c.Place].Stamp <= stamp })
}

// CompactedAt returns the compact revision at the time a revision was created. A reader that sees
// the created revision also sees the compaction.
func (t *Truth) CompactedAt(revision int64) (compacted int64) {
	pos := t.PlaceOf(revision)
	for _, c := range t.compactions {
		if pos != Nowhere && c.Place < pos {
			compacted = c.Revision
		}
	}
	return compacted
}

// Find returns the event that matches a received one, ignoring prev_kv, or nil.
func (t *Truth) Find(received *mvccpb.Event) *mvccpb.Event {
	for _, e := range t.eventsByName[NameEvent(received)] {
		if proto.Equal(e.GetKv(), received.GetKv()) {
			return e
		}
	}
	return nil
}

// Named returns the events with a name. There can be several: a transaction with an open-ended
// range delete can change a key more than once.
func (t *Truth) Named(name EventName) []*mvccpb.Event { return t.eventsByName[name] }

// Since returns the events from a revision on.
func (t *Truth) Since(revision int64) []*mvccpb.Event {
	return t.events[sort.Search(len(t.events), func(i int) bool { return t.events[i].GetKv().GetModRevision() >= revision }):]
}

// ChangesOf returns the events of the request at pos.
func (t *Truth) ChangesOf(pos int) []*mvccpb.Event {
	from := 0
	if pos > 0 {
		from = t.results[pos-1].eventCount
	}
	return t.events[from:t.results[pos].eventCount]
}

// At formats a position for reports: its entry and time.
func (t *Truth) At(pos int) string {
	if pos == Nowhere {
		return "never"
	}
	return fmt.Sprintf("entry %d.%d (%s)", t.log[pos].Index, t.log[pos].Position, Clock(t.appliedAt[pos].Time))
}
