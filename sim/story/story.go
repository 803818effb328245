// Package story is what happens in a simulated run, line by line, for a person. Package explain picks
// the lines that a failure is about.
package story

import (
	"fmt"
	"io"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/detcd/detcd/linearizability"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/world"
)

// Story is told only where somebody is to read it: a failing seed is simply run again.
type Story struct {
	Telling bool
	Lines   []Line
	Tracer  *world.Tracer
	// OnHighlight, unless nil, receives the arguments of Highlight, even without Telling.
	OnHighlight func(format string, args ...any)

	world      *world.World
	replaceIDs func(string) string
	hostName   func(*world.Host) string
}

// Line is one thing that happened.
type Line struct {
	At    time.Duration
	Event uint64
	Text  string
	Kind  Kind
	// Last, unless nil, makes the line's last words, once the log is known.
	Last func(*linearizability.Truth) string
}

// New returns a story that is not told yet. named puts names in the place of members' ids.
func New(w *world.World, t *world.Tracer, replaceIDs func(string) string, hostName func(*world.Host) string) *Story {
	return &Story{world: w, Tracer: t, replaceIDs: replaceIDs, hostName: hostName}
}

// Begin has the story told from now on.
func (s *Story) Begin() {
	s.Telling = true
	s.world.Listen(func(h *world.Host, text string) {
		s.SayOf(OfDisk, "%s %s", s.hostName(h), decodeSnapshotNames(text))
	})
}

// Finish gives lines their last words.
func (s *Story) Finish(log func() *linearizability.Truth) {
	log = sync.OnceValue(log)
	for i := range s.Lines {
		if l := &s.Lines[i]; l.Last != nil {
			l.Text, l.Last = l.Text+l.Last(log()), nil
		}
	}
}

// Kind says what a line is about.
type Kind uint8

// The kinds of lines.
const (
	OfMembers Kind = iota // a fault, an election, a start
	OfClients             // a call, a watch, or an answer
	OfWork                // what a member says and logs
	OfDisk                // what it writes and syncs, and what a crash takes from that
	OfServing             // what a member does for a watch
	OfLease               // what a member believes of the time of a lease
	OfTrifles             // what other lines say, too, or nearly always goes well
)

// maxLines bounds a story. Of a longer one the beginning goes.
const maxLines = 1_000_000

// Say tells what befalls members.
func (s *Story) Say(format string, args ...any) { s.SayOf(OfMembers, format, args...) }

// Highlight is Say for the start of a fault or scenario, which the timeline may show too. The text
// should stand on its own and fit in 65 columns. Lines with the same format count as one kind.
func (s *Story) Highlight(format string, args ...any) {
	s.Say(format, args...)
	if s.OnHighlight != nil {
		s.OnHighlight(format, args...)
	}
}

// SayOf tells something else. What a line is about it names: "op 7", "watch 2", "lease 1f".
func (s *Story) SayOf(kind Kind, format string, args ...any) {
	if !s.Telling {
		return
	}
	if len(s.Lines) >= maxLines {
		s.Lines = append(s.Lines[:0], s.Lines[maxLines/2:]...)
	}
	l := Line{At: s.world.Now(), Event: s.world.Count(), Text: s.replaceIDs(fmt.Sprintf(format, args...)), Kind: kind}
	s.Lines = append(s.Lines, l)
	s.Tracer.Say(l.String())
}

var snapshotName = regexp.MustCompile(`snap-([0-9a-f]{16})-([0-9a-f]{16})`)

// decodeSnapshotNames says of which entry a snapshot is, as its file's name does in hex.
func decodeSnapshotNames(text string) string {
	return snapshotName.ReplaceAllStringFunc(text, func(name string) string {
		var index, term uint64
		if _, err := fmt.Sscanf(name, "snap-%x-%x", &index, &term); err != nil {
			return name
		}
		return fmt.Sprintf("snapshot-of-entry-%d-term-%d", index, term)
	})
}

// Log tells a line that a member logs.
func (s *Story) Log(name string, level port.Level, msg string, kv []any) {
	if !s.Telling || level < port.Info {
		return
	}
	var b strings.Builder
	for i := 0; i+1 < len(kv); i += 2 {
		fmt.Fprintf(&b, " %v=%v", kv[i], kv[i+1])
	}
	kind := OfWork
	if len(kv) == 0 && level < port.Warn && !strings.HasPrefix(msg, "newRaft") {
		kind = OfTrifles // raft says what roles and messages say, too
	}
	s.SayOf(kind, "%s logs: %s", name, msg+b.String())
}

// Tail returns the last lines.
func (s *Story) Tail(limit int) string {
	lines := s.Lines
	var b strings.Builder
	if len(lines) > limit {
		fmt.Fprintf(&b, "  … %d earlier lines folded\n", len(lines)-limit)
		lines = lines[len(lines)-limit:]
	}
	for _, l := range lines {
		b.WriteString("  " + l.String() + "\n")
	}
	return b.String()
}

func (l *Line) String() string {
	return fmt.Sprintf("%10s  %s", linearizability.Clock(int64(l.At)), l.Text)
}

// WriteAll writes all lines, with the numbers that their events have in a trace.
func (s *Story) WriteAll(out io.Writer) error {
	for i := range s.Lines {
		if _, err := fmt.Fprintf(out, "%7d %s\n", s.Lines[i].Event, &s.Lines[i]); err != nil {
			return err
		}
	}
	return nil
}
