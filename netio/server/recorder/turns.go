package recorder

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"github.com/detcd/detcd/netio/driver"
)

const (
	// rowsKept is how many rows of turns are kept, and stallsKept for how many stalls.
	rowsKept, stallsKept = 32, 3
	// stallFrom is how long a turn takes, a timer is late, or writes wait while nothing is applied,
	// until that is a stall.
	stallFrom = 500 * time.Millisecond
	// slowFrom is how long a turn takes, or how late it is, until it has a row of its own.
	slowFrom = 20 * time.Millisecond
)

// Turns keeps the last turns of a member's event loop, and those that led to its last stalls. It
// allocates nothing in a turn. Its lock is not held during one, so it can be read while the loop is
// stuck. The zero value is empty.
//
// A member that stalls goes on with ticks, and with the requests of clients that try again. So that
// these don't push the turns before them out, quick turns that apply nothing share a row. A member
// that has recovered would, too: so the rows are copied when a stall begins.
type Turns struct {
	// AfterTurn, unless nil, is called at the end of each turn.
	AfterTurn func()

	mu      sync.Mutex
	present turns // the turn that goes on, if its count is not 0
	last    rows
	stalls  [stallsKept]stall // a ring
	stalled int               // how many there were
	// applied is the log index after the last turn. waiting is since when writes wait, and that has
	// not changed; zero: none do. stalling says that the last turn was part of a stall.
	applied  uint64
	waiting  time.Time
	stalling bool
}

var _ driver.Observer = (*Turns)(nil)

// turns is a row: one turn, or several in a row that were idle.
type turns struct {
	began time.Time
	count int
	// took and late are those of the worst turn.
	took, late time.Duration
	load       driver.Load
	timers     int
	applied    uint64 // entries
	waiting    int    // writes, after the last turn
}

// idle says that they were quick, and have applied nothing.
func (t *turns) idle() bool { return t.applied == 0 && max(t.took, t.late) < slowFrom }

func (t *turns) add(next *turns) {
	t.count += next.count
	t.took, t.late = max(t.took, next.took), max(t.late, next.late)
	t.load.Writes += next.load.Writes
	t.load.WriteBytes += next.load.WriteBytes
	t.load.Reads += next.load.Reads
	t.load.Messages += next.load.Messages
	t.load.MessageBytes += next.load.MessageBytes
	t.load.Other += next.load.Other
	t.timers += next.timers
	t.waiting = next.waiting
}

// rows is a ring.
type rows struct {
	all    [rowsKept]turns
	newest int
}

func (r *rows) add(t *turns) {
	if last := &r.all[r.newest]; last.count > 0 && last.idle() && t.idle() {
		last.add(t)
		return
	}
	r.newest = (r.newest + 1) % rowsKept
	r.all[r.newest] = *t
}

// stall is a time in which the member did not get on.
type stall struct {
	what         string
	began, until time.Time // until is the end of its last turn so far
	before       rows      // up to the turn that has made it one
}

// TurnBegins implements driver.Observer.
func (t *Turns) TurnBegins(at time.Time, late time.Duration, load driver.Load) {
	t.mu.Lock()
	t.present = turns{began: at, count: 1, late: late, load: load}
	t.mu.Unlock()
}

// TurnEnded implements driver.Observer.
func (t *Turns) TurnEnded(took time.Duration, timers int, s *driver.Status) {
	t.mu.Lock()
	turn := &t.present
	turn.took, turn.timers, turn.waiting = took, timers, s.PendingProposals
	turn.applied, t.applied = s.Applied-min(t.applied, s.Applied), s.Applied
	t.last.add(turn)
	t.lookForStall(turn)
	turn.count = 0
	t.mu.Unlock()
	if t.AfterTurn != nil {
		t.AfterTurn()
	}
}

// lookForStall notes whether the turn that has just ended begins a stall, or prolongs one.
func (t *Turns) lookForStall(turn *turns) {
	now := turn.began.Add(turn.took)
	switch {
	case turn.waiting == 0:
		t.waiting = time.Time{}
	case turn.applied > 0 || t.waiting.IsZero():
		t.waiting = now
	}
	var what string
	var began time.Time
	switch {
	case turn.took >= stallFrom:
		what, began = "a turn took long", turn.began
	case turn.late >= stallFrom:
		what, began = "the event loop did not run", turn.began.Add(-turn.late)
	case !t.waiting.IsZero() && now.Sub(t.waiting) >= stallFrom:
		what, began = "writes waited, and nothing was applied", t.waiting
	default:
		t.stalling = false
		return
	}
	if !t.stalling {
		t.stalls[t.stalled%stallsKept] = stall{what: what, began: began, before: t.last}
		t.stalled++
		t.stalling = true
	}
	t.stalls[(t.stalled-1)%stallsKept].until = now
}

// stuck is how long the turn that goes on has taken; 0: none does.
func (t *Turns) stuck(now time.Time) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.present.count == 0 {
		return 0
	}
	return now.Sub(t.present.began)
}

// lines are tables for people: the turns before each stall, and then the last ones.
func (t *Turns) lines(now time.Time) []string {
	t.mu.Lock()
	present, last, stalls, stalled := t.present, t.last, t.stalls, t.stalled
	t.mu.Unlock()
	var b strings.Builder
	for i := max(stalled-stallsKept, 0); i < stalled; i++ {
		s := &stalls[i%stallsKept]
		fmt.Fprintf(&b, "Stall %d of %d, from %s for %v: %s.\n", i+1, stalled,
			s.began.UTC().Format(time.DateOnly+"T"+timeOfDay+"Z"),
			s.until.Sub(s.began).Round(time.Millisecond), s.what)
		writeTable(&b, s.before.inOrder())
		b.WriteString("\n")
	}
	all := last.inOrder()
	if present.took = now.Sub(present.began); present.count > 0 && present.took >= slowFrom {
		b.WriteString("Until now. The last turn has not ended.\n")
		all = append(all, present)
	} else {
		b.WriteString("Until now.\n")
	}
	writeTable(&b, all)
	return strings.Split(strings.TrimSuffix(b.String(), "\n"), "\n")
}

// inOrder are those that there are, the oldest first.
func (r *rows) inOrder() []turns {
	all := slices.Concat(r.all[r.newest+1:], r.all[:r.newest+1])
	return slices.DeleteFunc(all, func(t turns) bool { return t.count == 0 })
}

const timeOfDay = "15:04:05.000"

func writeTable(b *strings.Builder, all []turns) {
	w := tabwriter.NewWriter(b, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprint(w, "UTC\tTURNS\tLONGEST\tLATE\tWRITES\tBYTES\tREADS\tMESSAGES\tBYTES\tTIMERS\tOTHER\t",
		"APPLIED\tWAITING\t\n")
	for _, t := range all {
		l := t.load
		fmt.Fprintf(w, "%s\t%d\t%.2f ms\t%.0f ms\t%d\t%d\t%d\t%d\t%d\t%d\t%d\t%d\t%d\t\n",
			t.began.UTC().Format(timeOfDay), t.count, 1000*t.took.Seconds(), 1000*t.late.Seconds(),
			l.Writes, l.WriteBytes, l.Reads, l.Messages, l.MessageBytes, t.timers, l.Other,
			t.applied, t.waiting)
	}
	_ = w.Flush() // a Builder takes everything
}
