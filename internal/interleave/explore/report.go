//go:build detcd_interleave

package explore

import (
	"fmt"
	"io"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
)

// line is a step of a schedule, or a note.
type line struct {
	g     *goroutine // nil if time passed
	stack callStack  // where g resumed
	text  string
}

// callStack is the innermost frames of a goroutine.
type callStack struct {
	pcs [8]uintptr
	n   int
}

const (
	interleavePackage = "github.com/detcd/detcd/internal/interleave"
	explorePackage    = interleavePackage + "/explore."
)

// capture records the stack of the caller of interleave.Reached.
func (s *callStack) capture() { s.n = runtime.Callers(3, s.pcs[:]) }

// ignoredPrefixes match the functions that reports omit.
var ignoredPrefixes = []string{interleavePackage, "sync.", "runtime."}

// location returns the innermost function that is not ignored, and its position.
func (s *callStack) location() (function, position string) {
	if s.n == 0 {
		return "", ""
	}
	frames := runtime.CallersFrames(s.pcs[:s.n])
	for {
		f, more := frames.Next()
		if f.Function != "" && !slices.ContainsFunc(ignoredPrefixes, func(prefix string) bool { return strings.HasPrefix(f.Function, prefix) }) {
			return f.Function[strings.LastIndexByte(f.Function, '/')+1:], fmt.Sprintf("%s:%d", filepath.Base(f.File), f.Line)
		}
		if !more {
			return "", ""
		}
	}
}

// entryFunction returns the function with which the calling goroutine started.
func entryFunction() string {
	pcs := make([]uintptr, 64)
	frames := runtime.CallersFrames(pcs[:runtime.Callers(3, pcs)])
	name := "?"
	for {
		f, more := frames.Next()
		if f.Function != "" && !strings.HasPrefix(f.Function, "runtime.") && !strings.HasPrefix(f.Function, "sync.") {
			name = f.Function[strings.LastIndexByte(f.Function, '/')+1:]
		}
		if !more {
			return name
		}
	}
}

// writeLines writes the schedule, with a line for each goroutine switch.
func (s *Schedule) writeLines(w io.Writer) {
	for i := 0; i < len(s.lines); {
		l := &s.lines[i]
		switch {
		case l.g == nil:
			fmt.Fprintf(w, "  %s\n", l.text)
			i++
		case l.text != "":
			fmt.Fprintf(w, "  %-28s %s\n", l.g.name, l.text)
			i++
		default:
			i = s.writeSteps(w, i)
		}
	}
}

// writeSteps writes one goroutine's consecutive steps, and returns the index of the next line.
func (s *Schedule) writeSteps(w io.Writer, i int) int {
	g, previous := s.lines[i].g, ""
	var b strings.Builder
	for ; i < len(s.lines) && s.lines[i].g == g && s.lines[i].text == ""; i++ {
		function, position := s.lines[i].stack.location()
		if function == "" {
			continue
		}
		if function != previous {
			fmt.Fprintf(&b, " · %s", function)
			previous = function
		}
		b.WriteString(" " + position[strings.IndexByte(position, ':')+1:])
	}
	if b.Len() == 0 {
		b.WriteString("starts")
	}
	fmt.Fprintf(w, "  %-28s %s\n", g.name, strings.TrimPrefix(b.String(), " · "))
	return i
}
