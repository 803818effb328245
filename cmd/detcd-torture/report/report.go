// Package report writes one page of HTML about a torture run. It loads nothing from elsewhere.
package report

import (
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"math"
	"strings"
	"time"
)

// Page is all that is told of a run.
type Page struct {
	Title, Setup, Summary, Command string
	// Failure is empty if the run has passed.
	Failure string
	// Picture is porcupine's page about a history that has no order; empty: there is none.
	Picture string
	Length  time.Duration
	Spans   []Span
	Charts  []Chart
	Errors  []Error
}

// Span is a phase or a fault.
type Span struct {
	What        string
	From, Until time.Duration
	Fault       bool
}

// Error says how often a kind has come in storms, under the calm load, and under that at etcd.
type Error struct {
	Kind              string
	Storm, Calm, Etcd int
}

// Chart is figures over time.
type Chart struct {
	Title  string
	Series []Series
}

// Series is one line of a chart.
type Series struct {
	Name   string
	points []point
}

type point struct {
	at    time.Duration
	value float64
}

// Add notes a figure. Times must ascend.
func (s *Series) Add(at time.Duration, value float64) {
	s.points = append(s.points, point{at, value})
}

// The size of a chart's area, as page.html has it.
const width, height = 1000, 160

//go:embed page.html
var pageText string

var pageTemplate = template.Must(template.New("").Funcs(template.FuncMap{
	"seconds": func(d time.Duration) time.Duration { return d.Round(100 * time.Millisecond) },
}).Parse(pageText))

// Write writes the page.
func (p Page) Write(w io.Writer) error { return pageTemplate.Execute(w, p) }

// X is the place of a time in a chart.
func (p Page) X(at time.Duration) float64 {
	return math.Round(10*width*at.Seconds()/p.Length.Seconds()) / 10
}

// Width is that of a span in a chart. The shortest can still be seen.
func (p Page) Width(s Span) float64 { return max(1, p.X(s.Until-s.From)) }

// Top is a round figure that no point exceeds.
func (c Chart) Top() float64 {
	highest := 1.0
	for _, s := range c.Series {
		for _, pt := range s.points {
			highest = max(highest, pt.value)
		}
	}
	unit := math.Pow(10, math.Floor(math.Log10(highest)))
	return math.Ceil(highest/unit) * unit
}

// Line is the points of a series, as SVG has them.
func (p Page) Line(c Chart, s Series) string {
	var line strings.Builder
	top := c.Top()
	for _, pt := range s.points {
		fmt.Fprintf(&line, "%g,%.1f ", p.X(pt.at), height*(1-pt.value/top))
	}
	return line.String()
}
