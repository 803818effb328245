// Package events keeps a member's recent events, for `detcdctl events` and the web UI. It takes
// them from the server log's calls, whatever the log level, from the member's observer, and from
// its alarms. clusterhealth.Timeline merges the lists of all members.
//
// Any user may read the events, and a bug report includes them. So a text consists only of
// constants, member IDs, numbers, and words that the program has chosen.
//
// Concurrency: any goroutine may call any method.
package events

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/node/port"
)

// maxPerKind bounds the list. A flapping link then does not push out the start or an alarm.
const maxPerKind = 100

// List is a member's recent events.
type List struct {
	// MemberName returns the name that a member had before the current turn, in which it is removed.
	// It is called from the event loop. Set it before the member runs.
	MemberName func(port.MemberID) string

	mu     sync.Mutex
	events []*inspectpb.Event // oldest first
	// unreachable has the peers whose return is an event, by ID.
	unreachable map[string]bool
	// alarms has the active alarms by their names in texts. It is nil before the first check.
	alarms   map[string]bool
	election election
	// joined is set once the member has applied the entries from before its start.
	joined bool
}

// NewList returns an empty list.
func NewList() *List { return &List{unreachable: map[string]bool{}} }

// All returns a copy of the events, oldest first.
func (l *List) All() (all []*inspectpb.Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range l.events {
		all = append(all, proto.CloneOf(e))
	}
	return all
}

// add records an event, or counts it if it repeats the last of its kind. l.mu must be held.
func (l *List) add(e *inspectpb.Event) {
	now := time.Now().UnixMilli()
	var ofKind []int
	for i, old := range l.events {
		if old.GetKind() == e.GetKind() {
			ofKind = append(ofKind, i)
		}
	}
	if n := len(ofKind); n > 0 {
		last := l.events[ofKind[n-1]]
		lastMs := max(last.GetUnixMs(), last.GetLastUnixMs())
		if last.GetText() == e.GetText() && now-lastMs < repeatMs {
			last.Repeats++
			last.LastUnixMs = now
			return
		}
	}
	if len(ofKind) == maxPerKind {
		l.drop(ofKind[0])
	}
	e.UnixMs = now
	l.events = append(l.events, e)
}

// drop removes an event. One event for each kind counts the dropped ones, and covers their times.
func (l *List) drop(i int) {
	dropped := l.events[i]
	text := fmt.Sprintf("an event of kind %s is omitted: a member keeps its last %d",
		dropped.GetKind(), maxPerKind)
	for _, e := range l.events {
		if e.GetText() == text {
			e.Repeats++
			e.LastUnixMs = dropped.GetUnixMs()
			l.events = slices.Delete(l.events, i, i+1)
			return
		}
	}
	l.events[i] = &inspectpb.Event{UnixMs: dropped.GetUnixMs(), Kind: "omitted", Text: text}
}

// repeatMs is the pause after which the same text is a new incident.
const repeatMs = 120_000

// mention names a member in a text.
func mention(id port.MemberID) string { return fmt.Sprintf("{%x}", uint64(id)) }
