package observed

import (
	"fmt"
	"slices"
	"sort"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/model"
)

// Timestamp is the time of an event: a stamp, comparable with an Operation's Call and Return, and
// the true time in nanoseconds.
type Timestamp struct {
	Stamp uint64
	Time  int64
}

// CommittedLog is the committed log, replayed by package model: every key change, compaction and
// response, with its time. Clients' observations are checked against it. Only the log comes from
// members, and packages replicas and requests check the log itself.
//
// A position is a request's zero-based offset in the whole log. It
// differs from Applied.Position, which is relative to an entry.
//
// A CommittedLog is immutable. Callers must not modify the values that it returns.
type CommittedLog struct {
	log         []Applied
	results     []applyResult   // by position
	appliedAt   []Timestamp     // on the first member, by position
	events      []*mvccpb.Event // all events, in order
	eventsByKey map[EventKey][]*mvccpb.Event
	compactions []Compaction
	gaps        []Gap
}

// applyResult is a request's response, and the state after it.
type applyResult struct {
	eventCount int // events so far
	revision   int64
	response   proto.Message // nil if the request failed
}

// Compaction is a compaction in the log. Position is its position in the log.
type Compaction struct {
	Position int
	Revision int64
}

// Gap is the revisions between Last and Next, which the request at Position has skipped.
type Gap struct {
	Position   int
	Last, Next int64
}

// EventKey identifies an event almost uniquely: see CommittedLog.EventsWithKey.
type EventKey struct {
	revision int64
	key      string
	kind     mvccpb.Event_EventType
}

// EventKeyOf returns an event's key.
func EventKeyOf(e *mvccpb.Event) EventKey {
	return EventKey{e.GetKv().GetModRevision(), string(e.GetKv().GetKey()), e.GetType()}
}

// NewCommittedLog replays the log, which must be in order. firstApplied returns when the first
// member applied an entry, and must increase with the index. A request's changes may be visible
// from then on, and not before.
func NewCommittedLog(log []Applied, firstApplied func(index uint64) Timestamp) *CommittedLog {
	t := &CommittedLog{log: log}
	state := model.New()
	for pos, a := range log {
		state.SkipTo(a.PrevRevision)
		if a.SkipTo != 0 {
			t.gaps = append(t.gaps, Gap{pos, state.Revision(), a.SkipTo})
		}
		resp, err := a.Apply(state)
		if err != nil {
			resp = nil
		}
		t.results = append(t.results, applyResult{state.EventCount(), state.Revision(), resp})
		t.appliedAt = append(t.appliedAt, firstApplied(a.Index))
		if err == nil && a.Request.GetCompaction() != nil {
			t.compactions = append(t.compactions, Compaction{pos, state.CompactRevision()})
		}
	}
	t.events = state.Events()
	t.eventsByKey = make(map[EventKey][]*mvccpb.Event, len(t.events))
	for _, e := range t.events {
		t.eventsByKey[EventKeyOf(e)] = append(t.eventsByKey[EventKeyOf(e)], e)
	}
	return t
}

// Log returns the log, indexed by position.
func (t *CommittedLog) Log() []Applied { return t.log }

// AppliedAt returns when the first member applied the request at pos.
func (t *CommittedLog) AppliedAt(pos int) Timestamp { return t.appliedAt[pos] }

// Response returns the response to the request at pos, or nil if it failed.
func (t *CommittedLog) Response(pos int) proto.Message { return t.results[pos].response }

// Compactions returns the log's compactions, in order.
func (t *CommittedLog) Compactions() []Compaction { return t.compactions }

// Gaps returns the log's gaps, in order.
func (t *CommittedLog) Gaps() []Gap { return t.gaps }

// RevisionBefore returns the revision that precedes another by n. Skipped revisions do not count.
func (t *CommittedLog) RevisionBefore(revision, n int64) int64 {
	for _, g := range slices.Backward(t.gaps) {
		if since := revision - g.Next; since >= 0 && since < n {
			revision = g.Last
			n -= since + 1
		}
	}
	return revision - n
}

// NoPosition is the position of a request that never happened. It exceeds all positions.
const NoPosition = int(^uint(0) >> 1)

// Revision returns the latest revision.
func (t *CommittedLog) Revision() int64 {
	if len(t.results) == 0 {
		return model.New().Revision()
	}
	return t.results[len(t.results)-1].revision
}

// PositionOf returns the position of the request that created a revision, or NoPosition.
func (t *CommittedLog) PositionOf(revision int64) int {
	pos := sort.Search(len(t.results), func(i int) bool { return t.results[i].revision >= revision })
	if pos == len(t.results) || revision <= model.New().Revision() {
		return NoPosition
	}
	return pos
}

// AppliedByStamp returns how many requests some member had applied by a stamp: the latest state
// that was visible then.
func (t *CommittedLog) AppliedByStamp(stamp uint64) int {
	return sort.Search(len(t.appliedAt), func(i int) bool { return t.appliedAt[i].Stamp > stamp })
}

// RevisionByStamp returns the latest revision that was visible by a stamp.
func (t *CommittedLog) RevisionByStamp(stamp uint64) int64 {
	return t.RevisionOf(t.AppliedByStamp(stamp))
}

// RevisionOf returns the revision of a state. State n follows the log's first n requests.
func (t *CommittedLog) RevisionOf(state int) int64 {
	if state > 0 {
		return t.results[state-1].revision
	}
	return model.New().Revision()
}

// RevisionByTime returns the latest revision that was visible by a true time.
func (t *CommittedLog) RevisionByTime(time int64) int64 {
	return t.RevisionOf(t.AppliedByTime(time))
}

// AppliedByTime is AppliedByStamp for a true time.
func (t *CommittedLog) AppliedByTime(time int64) int {
	return sort.Search(len(t.appliedAt), func(i int) bool { return t.appliedAt[i].Time > time })
}

// CreatedAt returns when the first member applied a revision, which must be in the log.
func (t *CommittedLog) CreatedAt(revision int64) Timestamp {
	return t.appliedAt[t.PositionOf(revision)]
}

// CompactedBy reports whether the store was compacted to at least revision by a stamp.
func (t *CommittedLog) CompactedBy(revision int64, stamp uint64) bool {
	return slices.ContainsFunc(t.compactions, func(c Compaction) bool { return c.Revision >= revision && t.appliedAt[c.Position].Stamp <= stamp })
}

// CompactRevisionAt returns the compact revision at the time a revision was created. A reader that
// sees the created revision also sees the compaction.
func (t *CommittedLog) CompactRevisionAt(revision int64) (compacted int64) {
	pos := t.PositionOf(revision)
	for _, c := range t.compactions {
		if pos != NoPosition && c.Position < pos {
			compacted = c.Revision
		}
	}
	return compacted
}

// FindEvent returns the event that matches a received one, ignoring prev_kv, or nil.
func (t *CommittedLog) FindEvent(received *mvccpb.Event) *mvccpb.Event {
	for _, e := range t.eventsByKey[EventKeyOf(received)] {
		if proto.Equal(e.GetKv(), received.GetKv()) {
			return e
		}
	}
	return nil
}

// EventsWithKey returns the events with a key. There can be several: a transaction with an
// open-ended range delete can change a key more than once.
func (t *CommittedLog) EventsWithKey(name EventKey) []*mvccpb.Event { return t.eventsByKey[name] }

// EventsSince returns the events from a revision on.
func (t *CommittedLog) EventsSince(revision int64) []*mvccpb.Event {
	return t.events[sort.Search(len(t.events), func(i int) bool { return t.events[i].GetKv().GetModRevision() >= revision }):]
}

// EventsOf returns the events of the request at pos.
func (t *CommittedLog) EventsOf(pos int) []*mvccpb.Event {
	from := 0
	if pos > 0 {
		from = t.results[pos-1].eventCount
	}
	return t.events[from:t.results[pos].eventCount]
}

// FormatPosition formats a position for reports: its entry and time.
func (t *CommittedLog) FormatPosition(pos int) string {
	if pos == NoPosition {
		return "never"
	}
	return fmt.Sprintf("entry %d.%d (%s)", t.log[pos].Index, t.log[pos].Position, FormatTime(t.appliedAt[pos].Time))
}
