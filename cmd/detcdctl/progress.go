package main

import (
	"fmt"
	"time"

	"github.com/detcd/detcd/cmd/detcdctl/show"
)

// progressInterval is the delay before the progress line appears, and between its updates.
const progressInterval = time.Second

// progress is an updating status line. It is shown only on a terminal.
type progress struct{ quit, done chan struct{} }

func (a *app) startProgress(text func() string) *progress {
	p := &progress{make(chan struct{}), make(chan struct{})}
	if !a.terminal {
		close(p.done)
		return p
	}
	out := show.Unescaped(a.stderr)
	go func() {
		defer close(p.done)
		start := time.Now()
		ticker := time.NewTicker(progressInterval)
		defer ticker.Stop()
		for shown := false; ; {
			select {
			case <-ticker.C:
				shown = true
				fmt.Fprintf(out, "\r\x1b[K%s (%s)", show.EscapeLines(text()),
					time.Since(start).Round(time.Second))
			case <-p.quit:
				if shown {
					fmt.Fprint(out, "\r\x1b[K")
				}
				return
			}
		}
	}()
	return p
}

// stop erases the line, and returns the cursor to its start.
func (p *progress) stop() {
	close(p.quit)
	<-p.done
}
