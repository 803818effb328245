package main

import (
	"bytes"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/term"

	"github.com/detcd/detcd/cmd/detcdctl/show"
)

// screen is a terminal that is drawn anew again and again, and whose keys are read as they come.
type screen struct {
	in, out *os.File
}

// screen returns the terminal that a person sits at; nil: there is none.
func (a *app) screen() *screen {
	out, ok := a.stdout.(*os.File)
	if tty := a.stdinTerminal(); tty != nil && ok && isTerminal(out) {
		return &screen{tty, out}
	}
	return nil
}

// Words that terminals obey.
const (
	enterScreen = "\x1b[?1049h\x1b[?25l" // the other screen, so that the lines before come back; no cursor
	leaveScreen = "\x1b[?25h\x1b[?1049l"
	cursorHome  = "\x1b[H"
	eraseLine   = "\x1b[K"
	eraseBelow  = "\x1b[J"
	resetStyle  = "\x1b[0m"
)

// styles are how kinds of lines look.
var styles = map[show.TopKind]string{show.TopHead: "\x1b[7m", show.TopUrgent: "\x1b[1;31m"}

// runTopScreen shows the members until somebody presses q or Ctrl-C.
func (m *prober) runTopScreen(s *screen, interval time.Duration) error {
	fd := int(s.in.Fd())
	oldState, err := term.MakeRaw(fd)
	if err != nil {
		return failure{exitError, err}
	}
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGHUP, syscall.SIGINT, syscall.SIGTERM)
	defer signal.Stop(signals)
	fmt.Fprint(s.out, enterScreen)
	defer func() {
		fmt.Fprint(s.out, leaveScreen)
		_ = term.Restore(fd, oldState)
	}()
	keys := make(chan byte)
	go func() { // it ends after the next key: a read can't be given up
		defer close(keys)
		for buf := make([]byte, 1); ; {
			if _, err := s.in.Read(buf); err != nil {
				return
			}
			select {
			case keys <- buf[0]:
			case <-m.ctx.Done():
				return
			}
		}
	}()
	updates := make(chan show.Top)
	go func() {
		defer close(updates)
		for m.ctx.Err() == nil {
			select {
			case updates <- m.top():
			case <-m.ctx.Done():
			}
			select {
			case <-time.After(interval):
			case <-m.ctx.Done():
			}
		}
	}()
	defer func() {
		m.cancel()
		for range updates { // until nobody is asked any more
		}
	}()
	var latest show.Top
	sortColumn := 0
	for {
		select {
		case latest = <-updates:
		case key, open := <-keys:
			switch {
			case !open, key == 'q', key == 'Q', key == 3: // Ctrl-C
				return nil
			case key == '>', key == 'C': // an arrow ends with this letter
				sortColumn = (sortColumn + 1) % (latest.Columns() + 1)
			case key == '<', key == 'D':
				sortColumn = (sortColumn + latest.Columns()) % (latest.Columns() + 1)
			}
		case <-signals:
			return nil
		}
		latest.Sort(sortColumn)
		if err := s.draw(&latest, sortColumn); err != nil {
			return failure{exitError, err}
		}
	}
}

// draw writes as many lines as there is room for, in one piece, so that nothing flickers.
func (s *screen) draw(t *show.Top, sortColumn int) error {
	width, height, err := term.GetSize(int(s.out.Fd()))
	if err != nil || width <= 0 || height <= 0 {
		width, height = 80, 24
	}
	lines := []show.TopLine{{Text: "querying the members"}}
	if len(t.Members) > 0 {
		lines = t.Lines(width, sortColumn)
	}
	var b bytes.Buffer
	b.WriteString(cursorHome)
	for _, line := range lines[:min(len(lines), height-1)] {
		fmt.Fprint(&b, styles[line.Kind], line.Text, resetStyle, eraseLine, "\r\n")
	}
	fmt.Fprint(&b, eraseBelow, "q: quit   < >: sort   ", time.Now().Format(time.TimeOnly))
	_, err = s.out.Write(b.Bytes())
	return err
}
