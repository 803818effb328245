package processtest

import (
	"bufio"
	"io"
	"os"
	"slices"
	"strings"
)

// bugMarkers appear in the log after a panic or data race, even if the process survives.
var bugMarkers = []string{"panic: ", "fatal error: ", "WARNING: DATA RACE",
	"a bug has ended a call", "a bug in detcd"}

// FindBug returns the first lines of a bug report in a server log, or "". Call it for servers that
// no Member starts, such as those of a shell script.
func FindBug(log string) string {
	bug, _ := scan(strings.NewReader(log))
	return bug
}

// scan reads line by line, as the log of a torture run can be large.
func scan(log io.Reader) (bug, lastLines string) {
	const maxBugLines, maxTailLines, maxLineBytes = 20, 3, 2000
	var bugs, tail []string
	for r := bufio.NewReader(log); ; {
		line, err := r.ReadString('\n')
		if line == "" && err != nil {
			return strings.Join(bugs, ""), strings.Join(tail, "")
		}
		hasMarker := slices.ContainsFunc(bugMarkers, func(s string) bool {
			return strings.Contains(line, s)
		})
		if len(line) > maxLineBytes {
			line = line[:maxLineBytes] + " …\n"
		}
		if (hasMarker || len(bugs) > 0) && len(bugs) < maxBugLines {
			bugs = append(bugs, line)
		}
		tail = append(tail[max(0, len(tail)-maxTailLines+1):], line)
	}
}

// openAtEnd opens a log for reading the lines that are appended from now on.
func openAtEnd(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	if _, err := f.Seek(0, io.SeekEnd); err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

// LogText returns the output of all the member's processes.
func (m *Member) LogText() string {
	text, _ := os.ReadFile(m.Log) // there is none before the first start
	return string(text)
}

// LogTail returns the end of the log for a failure message. It omits the warnings about slow
// requests, as a busy machine causes thousands.
func (m *Member) LogTail() string {
	var text strings.Builder
	for line := range strings.Lines(m.LogText()) {
		if !strings.Contains(line, "request stats") {
			text.WriteString(line)
		}
	}
	return text.String()[max(0, text.Len()-4000):]
}
