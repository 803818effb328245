package main

import (
	"fmt"
	"time"
)

// progressInterval is how long something may take before a person is told what it is.
const progressInterval = time.Second

// progress is a line on the terminal that says what is going on, renewed each second and wiped away when it ends. Where no person looks there is
// none.
type progress struct{ quit, done chan struct{} }

func (a *app) startProgress(text func() string) *progress {
	p := &progress{make(chan struct{}), make(chan struct{})}
	if !a.terminal {
		close(p.done)
		return p
	}
	go func() {
		defer close(p.done)
		start := time.Now()
		ticker := time.NewTicker(progressInterval)
		defer ticker.Stop()
		for shown := false; ; {
			select {
			case <-ticker.C:
				shown = true
				fmt.Fprintf(a.stderr, "\r\x1b[K%s (%s)", text(), time.Since(start).Round(time.Second))
			case <-p.quit:
				if shown {
					fmt.Fprint(a.stderr, "\r\x1b[K")
				}
				return
			}
		}
	}()
	return p
}

// stop wipes the line away; what is printed next begins where it began.
func (p *progress) stop() {
	close(p.quit)
	<-p.done
}
