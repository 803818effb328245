package core

import (
	"fmt"
	"slices"
	"testing"

	"github.com/detcd/detcd/node/port"
)

type recordingLogger []string

func (r *recordingLogger) Log(level port.Level, message string, _ ...any) {
	*r = append(*r, fmt.Sprint(level, " ", message))
}

func (*recordingLogger) Muted() bool { return false }

// A repeated line is logged with exponential backoff, and with its count. A new line is always
// logged.
func TestRaftLogger_RepeatedLinesBackOff(t *testing.T) {
	var got recordingLogger
	l := NewRaftLogger(&got)
	for i := range 1000 {
		l.Infof("%x became pre-candidate at term %d", 10, 7)
		if i == 500 {
			l.Infof("%x became candidate at term %d", 10, 8)
			l.Warningf("a warning")
		}
	}
	var want recordingLogger
	for n := 1; n <= 512; n *= 2 {
		line := "a became pre-candidate at term 7"
		if n > 1 {
			line = fmt.Sprintf("%s (%d times so far)", line, n)
		}
		if n == 512 {
			want.Log(port.Info, "a became candidate at term 8")
			want.Log(port.Warn, "a warning")
		}
		want.Log(port.Info, line)
	}
	if !slices.Equal(got, want) {
		t.Errorf("kept %q, want %q", got, want)
	}
}

// The table of counts is bounded, and clearing it never suppresses a line.
func TestRaftLogger_MemoryIsBounded(t *testing.T) {
	var got recordingLogger
	l := NewRaftLogger(&got)
	for i := range 10 * maxCountedLines.Get() {
		l.Infof("line %d", i)
		if len(l.counts) > maxCountedLines.Get() {
			t.Fatalf("remembers %d lines, more than %d", len(l.counts), maxCountedLines.Get())
		}
	}
	if len(got) != 10*maxCountedLines.Get() {
		t.Errorf("%d of %d different lines were passed on", len(got), 10*maxCountedLines.Get())
	}
}
