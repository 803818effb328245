package recorder

import (
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/netio/driver"
	"github.com/detcd/detcd/node"
)

// loop is an event loop whose time is made up.
type loop struct {
	Turns
	now    time.Time
	status node.Status
}

func newLoop() *loop { return &loop{now: time.Date(2000, 1, 1, 12, 0, 0, 0, time.UTC)} }

func (l *loop) turn(late, took time.Duration, load driver.Load, applies uint64) {
	l.TurnBegins(l.now, late, load)
	l.status.Applied += applies
	l.TurnEnded(took, 0, &l.status)
	l.now = l.now.Add(took + 10*time.Millisecond)
}

// put takes the turn of a put of so many bytes that is applied at once.
func (l *loop) put(bytes int) {
	l.turn(0, time.Millisecond, driver.Load{Writes: 1, WriteBytes: bytes}, 1)
}

// shown are the tables, with single blanks.
func (l *loop) shown() (stalls, last string) {
	var lines []string
	for _, line := range l.lines(l.now) {
		lines = append(lines, strings.Join(strings.Fields(line), " "))
	}
	stalls, last, _ = strings.Cut(strings.Join(lines, "\n"), "Latest turns.")
	return stalls, last
}

func TestTurns_IdleOnesPushNothingOut(t *testing.T) {
	l := newLoop()
	l.put(4711)
	for range 10 * maxRows {
		l.turn(0, time.Millisecond, driver.Load{Messages: 1, MessageBytes: 10}, 0)
	}
	const want = `
UTC TURNS LONGEST LATE WRITES BYTES READS MESSAGES BYTES TIMERS OTHER APPLIED WAITING
12:00:00.000 1 1.00 ms 0 ms 1 4711 0 0 0 0 0 1 0
12:00:00.011 320 1.00 ms 0 ms 0 0 0 320 3200 0 0 0 0`
	if stalls, last := l.shown(); stalls != "" || last != want {
		t.Errorf("it shows %s\n%s", stalls, last)
	}
}

func TestTurns_ThoseBeforeAStallOutlastIt(t *testing.T) {
	for want, stall := range map[string]func(*loop){
		"for 2s: an event loop turn was slow": func(l *loop) { l.turn(0, 2*time.Second, driver.Load{}, 1) },
		"for 3s: the event loop did not run": func(l *loop) {
			l.turn(3*time.Second, 0, driver.Load{}, 0)
		},
		"for 9.99s: writes waited": func(l *loop) {
			for range 1000 { // clients try again
				l.status.PendingProposals++
				l.turn(0, 0, driver.Load{Writes: 1}, 0)
			}
			l.status.PendingProposals = 0
		},
	} {
		l := newLoop()
		l.put(4711)
		stall(l)
		for range 2 * maxRows {
			l.put(1)
		}
		stalls, last := l.shown()
		if !strings.Contains(stalls, "Stall 1 of 1") || !strings.Contains(stalls, want) ||
			!strings.Contains(stalls, " 4711 ") || strings.Contains(last, " 4711 ") {
			t.Errorf("want %q, it shows %s\n%s", want, stalls, last)
		}
	}
}

func TestTurns_TheLastStallsAreKept(t *testing.T) {
	l := newLoop()
	l.status.PendingProposals = 100 // under load some always wait: that is no stall
	for range 5 {
		for range 100 {
			l.put(1)
		}
		l.turn(0, time.Second, driver.Load{}, 1)
	}
	stalls, _ := l.shown()
	if strings.Count(stalls, "Stall ") != maxStalls || !strings.HasPrefix(stalls, "Stall 3 of 5") {
		t.Errorf("it shows %s", stalls)
	}
}

func TestTurns_AreReadWhileOneIsStuck(t *testing.T) {
	l := newLoop()
	l.put(1)
	if stuck := l.currentDuration(l.now); stuck != 0 {
		t.Errorf("between turns it is stuck for %v", stuck)
	}
	l.TurnBegins(l.now, 0, driver.Load{Writes: 2, WriteBytes: 4711})
	l.now = l.now.Add(time.Minute)
	_, last := l.shown()
	if l.currentDuration(l.now) != time.Minute || !strings.Contains(last, "has not ended") ||
		!strings.Contains(last, "1 60000.00 ms 0 ms 2 4711 ") {
		t.Errorf("stuck for %v, it shows %s", l.currentDuration(l.now), last)
	}
}

func TestTurns_AllocateNothing(t *testing.T) {
	l := newLoop()
	if n := testing.AllocsPerRun(100, func() {
		l.put(1)
		l.turn(0, time.Second, driver.Load{}, 0)
	}); n != 0 {
		t.Errorf("a put and a stall take %v allocations", n)
	}
}
