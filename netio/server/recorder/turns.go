package recorder

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"github.com/detcd/detcd/netio/driver"
	"github.com/detcd/detcd/node"
)

const (
	// maxRows and maxStalls bound the rows and stalls that are kept.
	maxRows, maxStalls = 32, 3
	// stallThreshold defines a stall: a turn runs this long, a timer is this late, or writes wait
	// this long while nothing is applied.
	stallThreshold = 500 * time.Millisecond
	// slowTurnThreshold is the duration or delay at which a turn gets its own row.
	slowTurnThreshold = 20 * time.Millisecond
)

// Turns records the last turns of a member's event loop, and those before its last stalls. It does
// not allocate in a turn. Its lock is not held during one, so it can be read while the loop is
// stuck. The zero value is ready to use.
//
// A stalled member still handles ticks and client retries. Quick turns that apply nothing share a
// row, so that they do not evict earlier turns. The turns after recovery would evict them too, so
// the rows are copied when a stall begins.
type Turns struct {
	// AfterTurn, if not nil, is called at the end of each turn.
	AfterTurn func()

	mu         sync.Mutex
	current    turnRow // the running turn, if its count is not 0
	recent     rowRing
	stalls     [maxStalls]stall // a ring
	stallCount int              // total so far
	// applied is the applied index after the last turn. waitingSince is when pending writes last
	// saw progress, or zero if there are none. stalling is set if the last turn was part of a
	// stall.
	applied      uint64
	waitingSince time.Time
	stalling     bool
}

var _ driver.Observer = (*Turns)(nil)

// turnRow describes one turn, or several consecutive idle ones.
type turnRow struct {
	start time.Time
	count int
	// took and late are maxima over the turns.
	took, late time.Duration
	load       driver.Load
	timers     int
	applied    uint64 // entries
	pending    int    // writes, after the last turn
}

// idle reports whether the turns were quick and applied nothing.
func (t *turnRow) idle() bool { return t.applied == 0 && max(t.took, t.late) < slowTurnThreshold }

func (t *turnRow) add(next *turnRow) {
	t.count += next.count
	t.took = max(t.took, next.took)
	t.late = max(t.late, next.late)
	t.load.Writes += next.load.Writes
	t.load.WriteBytes += next.load.WriteBytes
	t.load.Reads += next.load.Reads
	t.load.Messages += next.load.Messages
	t.load.MessageBytes += next.load.MessageBytes
	t.load.Other += next.load.Other
	t.timers += next.timers
	t.pending = next.pending
}

// rowRing is a ring buffer of rows.
type rowRing struct {
	rows   [maxRows]turnRow
	newest int
}

func (r *rowRing) add(t *turnRow) {
	if last := &r.rows[r.newest]; last.count > 0 && last.idle() && t.idle() {
		last.add(t)
		return
	}
	r.newest = (r.newest + 1) % maxRows
	r.rows[r.newest] = *t
}

// stall is a period in which the member made no progress.
type stall struct {
	reason     string
	start, end time.Time // end is that of its latest turn
	rows       rowRing   // up to the turn that detected it
}

// TurnBegins implements driver.Observer.
func (t *Turns) TurnBegins(start time.Time, late time.Duration, load driver.Load) {
	t.mu.Lock()
	t.current = turnRow{start: start, count: 1, late: late, load: load}
	t.mu.Unlock()
}

// TurnEnded implements driver.Observer.
func (t *Turns) TurnEnded(took time.Duration, timers int, s *node.Status) {
	t.mu.Lock()
	turn := &t.current
	turn.took = took
	turn.timers = timers
	turn.pending = s.PendingProposals
	turn.applied = s.Applied - min(t.applied, s.Applied)
	t.applied = s.Applied
	t.recent.add(turn)
	t.detectStall(turn)
	turn.count = 0
	t.mu.Unlock()
	if t.AfterTurn != nil {
		t.AfterTurn()
	}
}

// detectStall records whether the turn that just ended begins or extends a stall.
func (t *Turns) detectStall(turn *turnRow) {
	now := turn.start.Add(turn.took)
	switch {
	case turn.pending == 0:
		t.waitingSince = time.Time{}
	case turn.applied > 0 || t.waitingSince.IsZero():
		t.waitingSince = now
	}
	var reason string
	var start time.Time
	switch {
	case turn.took >= stallThreshold:
		reason, start = "an event loop turn was slow", turn.start
	case turn.late >= stallThreshold:
		reason, start = "the event loop did not run", turn.start.Add(-turn.late)
	case !t.waitingSince.IsZero() && now.Sub(t.waitingSince) >= stallThreshold:
		reason, start = "writes waited, and nothing was applied", t.waitingSince
	default:
		t.stalling = false
		return
	}
	if !t.stalling {
		t.stalls[t.stallCount%maxStalls] = stall{reason: reason, start: start, rows: t.recent}
		t.stallCount++
		t.stalling = true
	}
	t.stalls[(t.stallCount-1)%maxStalls].end = now
}

// currentDuration returns how long the current turn has run, or 0 between turns.
func (t *Turns) currentDuration(now time.Time) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.current.count == 0 {
		return 0
	}
	return now.Sub(t.current.start)
}

// lines formats tables of the turns before each stall, and then of the latest turns.
func (t *Turns) lines(now time.Time) []string {
	t.mu.Lock()
	current, recent, stalls, stallCount := t.current, t.recent, t.stalls, t.stallCount
	t.mu.Unlock()
	var b strings.Builder
	for i := max(stallCount-maxStalls, 0); i < stallCount; i++ {
		s := &stalls[i%maxStalls]
		fmt.Fprintf(&b, "Stall %d of %d, from %s for %v: %s.\n", i+1, stallCount,
			s.start.UTC().Format(time.DateOnly+"T"+timeOfDay+"Z"),
			s.end.Sub(s.start).Round(time.Millisecond), s.reason)
		writeTable(&b, s.rows.inOrder())
		b.WriteString("\n")
	}
	rows := recent.inOrder()
	current.took = now.Sub(current.start)
	if current.count > 0 && current.took >= slowTurnThreshold {
		b.WriteString("Latest turns. The last turn has not ended.\n")
		rows = append(rows, current)
	} else {
		b.WriteString("Latest turns.\n")
	}
	writeTable(&b, rows)
	return strings.Split(strings.TrimSuffix(b.String(), "\n"), "\n")
}

// inOrder returns the rows in use, oldest first.
func (r *rowRing) inOrder() []turnRow {
	rows := slices.Concat(r.rows[r.newest+1:], r.rows[:r.newest+1])
	return slices.DeleteFunc(rows, func(t turnRow) bool { return t.count == 0 })
}

const timeOfDay = "15:04:05.000"

func writeTable(b *strings.Builder, rows []turnRow) {
	w := tabwriter.NewWriter(b, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprint(w, "UTC\tTURNS\tLONGEST\tLATE\tWRITES\tBYTES\tREADS\tMESSAGES\tBYTES\tTIMERS\tOTHER\t",
		"APPLIED\tWAITING\t\n")
	for _, t := range rows {
		l := t.load
		fmt.Fprintf(w, "%s\t%d\t%.2f ms\t%.0f ms\t%d\t%d\t%d\t%d\t%d\t%d\t%d\t%d\t%d\t\n",
			t.start.UTC().Format(timeOfDay), t.count, 1000*t.took.Seconds(), 1000*t.late.Seconds(),
			l.Writes, l.WriteBytes, l.Reads, l.Messages, l.MessageBytes, t.timers, l.Other,
			t.applied, t.pending)
	}
	_ = w.Flush() // a Builder never fails
}
