// Package story records the readable log of a simulated run. Package explain selects the lines that
// concern a failure.
package story

import (
	"fmt"
	"io"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/detcd/detcd/linearizability/observed"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/sim/world"
)

// Story is a run's log. It records only if Telling is set, as a failing seed can be rerun.
type Story struct {
	Telling bool
	Lines   []Line
	Tracer  *world.Tracer
	// OnHighlight, if not nil, receives the arguments of Highlight, even without Telling.
	OnHighlight func(format string, args ...any)

	world      *world.World
	replaceIDs func(string) string
	hostName   func(*world.Host) string
}

// Line is one line of a story.
type Line struct {
	At    time.Duration
	Event uint64
	Text  string
	Kind  Kind
	// Last, if not nil, returns the line's suffix once the committed log is known.
	Last func(*observed.CommittedLog) string
}

// New returns a story that is not recording yet. replaceIDs replaces member ids by names.
func New(w *world.World, t *world.Tracer, replaceIDs func(string) string, hostName func(*world.Host) string) *Story {
	return &Story{world: w, Tracer: t, replaceIDs: replaceIDs, hostName: hostName}
}

// Begin starts recording.
func (s *Story) Begin() {
	s.Telling = true
	s.world.Listen(func(h *world.Host, text string) {
		s.SayOf(OfDisk, "%s %s", s.hostName(h), decodeSnapshotNames(text))
	})
}

// Finish appends the suffixes from Line.Last.
func (s *Story) Finish(log func() *observed.CommittedLog) {
	log = sync.OnceValue(log)
	for i := range s.Lines {
		if l := &s.Lines[i]; l.Last != nil {
			l.Text = l.Text + l.Last(log())
			l.Last = nil
		}
	}
}

// Kind is the category of a line.
type Kind uint8

// The kinds of lines.
const (
	OfMembers Kind = iota // a fault, an election, a start
	OfClients             // a call, a watch, or a response
	OfWork                // a member's messages and server log
	OfDisk                // writes, syncs, and data lost in a crash
	OfServing             // a member's work for a watch
	OfLease               // a member's view of a lease's remaining time
	OfDetails             // redundant or routine events
)

// maxLines limits a story. At the limit, the older half is dropped.
const maxLines = 1_000_000

// Say records a line about members.
func (s *Story) Say(format string, args ...any) { s.SayOf(OfMembers, format, args...) }

// Highlight is Say for the start of a fault or scenario, which the timeline may show too. The text
// should stand on its own and fit in 65 columns. Lines with the same format count as one kind.
func (s *Story) Highlight(format string, args ...any) {
	s.Say(format, args...)
	if s.OnHighlight != nil {
		s.OnHighlight(format, args...)
	}
}

// SayOf records a line of any kind. The text should name its subject: "op 7", "watch 2", "lease
// 1f".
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

// decodeSnapshotNames rewrites snapshot file names to show the index and term in decimal.
func decodeSnapshotNames(text string) string {
	return snapshotName.ReplaceAllStringFunc(text, func(name string) string {
		var index, term uint64
		if _, err := fmt.Sscanf(name, "snap-%x-%x", &index, &term); err != nil {
			return name
		}
		return fmt.Sprintf("snapshot-of-entry-%d-term-%d", index, term)
	})
}

// Log records a line of a member's server log.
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
		kind = OfDetails // Raft's lines repeat those about roles and messages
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
	return fmt.Sprintf("%10s  %s", observed.FormatTime(int64(l.At)), l.Text)
}

// WriteAll writes all lines, with their event numbers as in a trace.
func (s *Story) WriteAll(out io.Writer) error {
	for i := range s.Lines {
		if _, err := fmt.Fprintf(out, "%7d %s\n", s.Lines[i].Event, &s.Lines[i]); err != nil {
			return err
		}
	}
	return nil
}
