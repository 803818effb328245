package show

import (
	"io"
	"sync"
	"unicode/utf8"
)

// Escaped returns a writer for a terminal, which passes all text through EscapeLines. It is safe
// for concurrent use.
func Escaped(terminal io.Writer) io.Writer { return &escaper{out: terminal} }

// Unescaped undoes Escaped, for output that is meant to control the terminal. It returns any other
// writer as it is.
func Unescaped(w io.Writer) io.Writer {
	if e, ok := w.(*escaper); ok {
		return e.out
	}
	return w
}

type escaper struct {
	mu      sync.Mutex
	out     io.Writer
	partial string // the start of a character that the next write completes
}

func (e *escaper) Write(p []byte) (int, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	text := e.partial + string(p)
	end := runeStart(text, max(len(text)-1, 0))
	if utf8.FullRuneInString(text[end:]) {
		end = len(text)
	}
	e.partial = text[end:]
	if _, err := io.WriteString(e.out, EscapeLines(text[:end])); err != nil {
		return 0, err
	}
	return len(p), nil
}
