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
	keyboard, out *os.File
}

// screen returns the terminal that a person sits at; nil: there is none.
func (a *app) screen() *screen {
	out, ok := a.stdout.(*os.File)
	if keyboard := a.keyboard(); keyboard != nil && ok && isTerminal(out) {
		return &screen{keyboard, out}
	}
	return nil
}

// Words that terminals obey.
const (
	enterScreen = "\x1b[?1049h\x1b[?25l" // the other screen, so that the lines before come back; no cursor
	leaveScreen = "\x1b[?25h\x1b[?1049l"
	toTheTop    = "\x1b[H"
	wipeLine    = "\x1b[K"
	wipeBelow   = "\x1b[J"
	plainText   = "\x1b[0m"
)

// styles are how kinds of lines look.
var styles = map[show.TopKind]string{show.TopHead: "\x1b[7m", show.TopUrgent: "\x1b[1;31m"}

// live shows the members until somebody presses q or Ctrl-C.
func (m *askedMembers) live(s *screen, every time.Duration) error {
	fd := int(s.keyboard.Fd())
	before, err := term.MakeRaw(fd)
	if err != nil {
		return failure{exitError, err}
	}
	ends := make(chan os.Signal, 1)
	signal.Notify(ends, syscall.SIGHUP, syscall.SIGINT, syscall.SIGTERM)
	defer signal.Stop(ends)
	fmt.Fprint(s.out, enterScreen)
	defer func() {
		fmt.Fprint(s.out, leaveScreen)
		_ = term.Restore(fd, before)
	}()
	keys := make(chan byte)
	go func() { // it ends after the next key: a read can't be given up
		defer close(keys)
		for one := make([]byte, 1); ; {
			if _, err := s.keyboard.Read(one); err != nil {
				return
			}
			select {
			case keys <- one[0]:
			case <-m.ctx.Done():
				return
			}
		}
	}()
	answers := make(chan show.Top)
	go func() {
		defer close(answers)
		for m.ctx.Err() == nil {
			select {
			case answers <- m.top():
			case <-m.ctx.Done():
			}
			select {
			case <-time.After(every):
			case <-m.ctx.Done():
			}
		}
	}()
	defer func() {
		m.cancel()
		for range answers { // until nobody is asked any more
		}
	}()
	var now show.Top
	sorted := 0
	for {
		select {
		case now = <-answers:
		case key, open := <-keys:
			switch {
			case !open, key == 'q', key == 'Q', key == 3: // Ctrl-C
				return nil
			case key == '>', key == 'C': // an arrow ends with this letter
				sorted = (sorted + 1) % (now.Columns() + 1)
			case key == '<', key == 'D':
				sorted = (sorted + now.Columns()) % (now.Columns() + 1)
			}
		case <-ends:
			return nil
		}
		now.Sort(sorted)
		if err := s.draw(&now, sorted); err != nil {
			return failure{exitError, err}
		}
	}
}

// draw writes as many lines as there is room for, in one piece, so that nothing flickers.
func (s *screen) draw(t *show.Top, sorted int) error {
	width, height, err := term.GetSize(int(s.out.Fd()))
	if err != nil || width <= 0 || height <= 0 {
		width, height = 80, 24
	}
	lines := []show.TopLine{{Text: "querying the members"}}
	if len(t.Members) > 0 {
		lines = t.Lines(width, sorted)
	}
	var b bytes.Buffer
	b.WriteString(toTheTop)
	for _, line := range lines[:min(len(lines), height-1)] {
		fmt.Fprint(&b, styles[line.Kind], line.Text, plainText, wipeLine, "\r\n")
	}
	fmt.Fprint(&b, wipeBelow, "q: quit   < >: sort   ", time.Now().Format(time.TimeOnly))
	_, err = s.out.Write(b.Bytes())
	return err
}
