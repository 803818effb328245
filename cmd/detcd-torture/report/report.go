// Package report writes the report of a torture run, as one self-contained HTML page.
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

// Page is the content of a report.
type Page struct {
	Title, Setup, Summary, Command string
	// Failure is empty if the run has passed.
	Failure string
	// Picture is Porcupine's visualization of a non-linearizable history, or empty.
	Picture string
	Length  time.Duration
	Spans   []Span
	Charts  []Chart
	Errors  []Error
}

// Span is a phase or a fault.
type Span struct {
	What        string // description
	From, Until time.Duration
	Fault       bool
}

// Error counts one kind of error in storms, under the fault-free load, and on etcd.
type Error struct {
	Kind                   string
	Storm, FaultFree, Etcd int
}

// Chart is a set of time series.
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

// Add appends a point. Times must ascend.
func (s *Series) Add(at time.Duration, value float64) {
	s.points = append(s.points, point{at, value})
}

// The size of a chart's area, as in page.html.
const width, height = 1000, 160

//go:embed page.html
var pageText string

var pageTemplate = template.Must(template.New("").Funcs(template.FuncMap{
	"seconds": func(d time.Duration) time.Duration { return d.Round(100 * time.Millisecond) },
}).Parse(pageText))

// Write writes the page.
func (p Page) Write(w io.Writer) error { return pageTemplate.Execute(w, p) }

// X returns the x coordinate of a time in a chart.
func (p Page) X(at time.Duration) float64 {
	return math.Round(10*width*at.Seconds()/p.Length.Seconds()) / 10
}

// Width returns a span's width in a chart, at least 1.
func (p Page) Width(s Span) float64 { return max(1, p.X(s.Until-s.From)) }

// Top returns a round number that no point exceeds.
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

// Line returns a series as the points of an SVG polyline.
func (p Page) Line(c Chart, s Series) string {
	var line strings.Builder
	top := c.Top()
	for _, pt := range s.points {
		fmt.Fprintf(&line, "%g,%.1f ", p.X(pt.at), height*(1-pt.value/top))
	}
	return line.String()
}
