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

// screen is a full-screen terminal with unbuffered input.
type screen struct {
	in, out *os.File
}

// screen returns the user's terminal, or nil.
func (a *app) screen() *screen {
	out, ok := a.stdout.(*os.File)
	if tty := a.stdinTerminal(); tty != nil && ok && isTerminal(out) {
		return &screen{tty, out}
	}
	return nil
}

// ANSI escape sequences.
const (
	enterScreen = "\x1b[?1049h\x1b[?25l" // switch to the alternate screen and hide the cursor
	leaveScreen = "\x1b[?25h\x1b[?1049l"
	cursorHome  = "\x1b[H"
	eraseLine   = "\x1b[K"
	eraseBelow  = "\x1b[J"
	resetStyle  = "\x1b[0m"
)

// styles maps line kinds to escape sequences.
var styles = map[show.TopKind]string{show.TopHead: "\x1b[7m", show.TopUrgent: "\x1b[1;31m"}

// runTopScreen refreshes the display until the user presses q or Ctrl-C.
func (pr *prober) runTopScreen(s *screen, interval time.Duration) error {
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
	go func() { // exits after the next key, as a read cannot be cancelled
		defer close(keys)
		for buf := make([]byte, 1); ; {
			if _, err := s.in.Read(buf); err != nil {
				return
			}
			select {
			case keys <- buf[0]:
			case <-pr.ctx.Done():
				return
			}
		}
	}()
	updates := make(chan show.Top)
	go func() {
		defer close(updates)
		for pr.ctx.Err() == nil {
			select {
			case updates <- pr.top():
			case <-pr.ctx.Done():
			}
			select {
			case <-time.After(interval):
			case <-pr.ctx.Done():
			}
		}
	}()
	defer func() {
		pr.cancel()
		for range updates { // wait for the polling goroutine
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
			case key == '>', key == 'C': // last byte of an arrow key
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

// draw writes the lines that fit, in a single write to avoid flicker.
func (s *screen) draw(t *show.Top, sortColumn int) error {
	width, height, err := term.GetSize(int(s.out.Fd()))
	if err != nil || width <= 0 || height <= 0 {
		width, height = 80, 24
	}
	lines := []show.TopLine{{Text: "querying the members"}}
	if len(t.Members) > 0 {
		lines = t.Lines(width, sortColumn)
	}
	footer := "q: quit   < >: sort   " + time.Now().Format(time.TimeOnly)
	if hidden := len(lines) - (height - 1); hidden > 0 {
		footer += fmt.Sprintf("   lines not shown: %d", hidden)
	}
	var b bytes.Buffer
	b.WriteString(cursorHome)
	for _, line := range lines[:min(len(lines), height-1)] {
		fmt.Fprint(&b, styles[line.Kind], line.Text, resetStyle, eraseLine, "\r\n")
	}
	fmt.Fprint(&b, eraseBelow, footer[:min(len(footer), width)])
	_, err = s.out.Write(b.Bytes())
	return err
}
