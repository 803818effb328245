package main

import (
	"fmt"
	"io"
	"os"
	"time"

	"golang.org/x/term"
)

// progress reports on stderr how many seeds are done. A terminal has one line that is overwritten.
// A log gets a line for each tenth of the seeds, or each minute if that is sooner.
type progress struct {
	out            io.Writer
	terminal       bool
	done, total    uint64
	start, printed time.Time
	duration       time.Duration // of -for, or 0
}

func startProgress(f flags) *progress {
	p := &progress{out: os.Stderr, terminal: term.IsTerminal(int(os.Stderr.Fd())),
		total: f.seeds, duration: f.duration, start: time.Now()}
	if f.asJSON && !p.terminal {
		p.out = io.Discard // a script may read both streams as JSON
	}
	p.print(0)
	return p
}

// advance counts one more seed as done.
func (p *progress) advance(failed int) {
	p.done++
	if p.terminal || p.done%max(1, p.total/10) == 0 || time.Since(p.printed) >= time.Minute {
		p.print(failed)
	}
}

func (p *progress) print(failed int) {
	p.clear()
	p.printed = time.Now()
	line := fmt.Sprintf("%d/%d seeds, %d failed", p.done, p.total, failed)
	if p.duration > 0 {
		remaining := max(0, p.duration-time.Since(p.start)).Round(time.Second)
		line = fmt.Sprintf("%d seeds, %d failed, about %v left", p.done, failed, remaining)
	} else if p.done > 0 && p.done < p.total {
		remaining := float64(time.Since(p.start)) / float64(p.done) * float64(p.total-p.done)
		line += fmt.Sprintf(", about %v left", time.Duration(remaining).Round(time.Second))
	}
	if !p.terminal {
		line += "\n"
	}
	fmt.Fprint(p.out, line)
}

// clear erases the terminal's line before other output.
func (p *progress) clear() {
	if p.terminal {
		fmt.Fprint(p.out, "\r\x1b[K")
	}
}
