// Package show renders responses in etcdctl's output formats, byte for byte: simple, json, fields,
// table and protobuf. A Printable defines how one response looks in each format. A Printer selects
// the format and writes it.
//
// The package makes no requests and chooses no exit codes; an unsupported format is an ErrFormat. A
// Printer is safe for concurrent use, and never interleaves responses.
package show

import (
	"bufio"
	"bytes"
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"

	"github.com/mattn/go-runewidth"
	"github.com/olekukonko/tablewriter"
	"github.com/olekukonko/tablewriter/tw"
	"google.golang.org/protobuf/proto"
)

// Formats are the values of --write-out that New accepts.
var Formats = []string{"fields", "json", "protobuf", "simple", "table"}

// ErrFormat is returned by Print if a Printable lacks the format.
type ErrFormat struct{ Format string }

func (e ErrFormat) Error() string { return e.Format + " not supported as output format" }

// Printable is a printable response, with a renderer per format. A nil field is an unsupported
// format. etcdctl has the same gaps, but also lacks protobuf for leases.
type Printable struct {
	message proto.Message // protobuf, and json unless value is set
	value   any           // json
	hexJSON func() any    // json with --hex
	simple  func(w *simpleWriter)
	fields  func(w *fieldsWriter)
	table   func() ([]string, rows) // header and rows
}

type rows = [][]string

// Options configure a Printer.
type Options struct {
	Format    string // one of Formats
	Hex       bool   // keys and values as \x00, ids in base 16
	ValueOnly bool   // simple format: values without their keys
	Width     int    // of the terminal, in columns; 0 without a terminal
	Terminal  bool   // output goes to a terminal, so its wording may differ from piped output
	Escape    bool   // escape control characters, which a terminal would obey
}

// Printer writes answers to one writer.
type Printer struct {
	options Options
	mu      sync.Mutex // held while writing
	out     io.Writer
	buffer  *bufio.Writer // for out; a watch prints thousands of small responses
}

// New returns a printer, or false if there is no such format.
func New(out io.Writer, o Options) (*Printer, bool) {
	if o.Escape {
		out = Escaped(out)
	}
	p := &Printer{out: out, options: o, buffer: bufio.NewWriterSize(out, 64<<10)}
	return p, slices.Contains(Formats, o.Format)
}

// Format returns the name of the format.
func (p *Printer) Format() string { return p.options.Format }

// Simple reports whether the format is simple, to which some commands add lines.
func (p *Printer) Simple() bool { return p.options.Format == "simple" }

// Print writes a response. It returns the writer's error, or an ErrFormat without writing anything.
func (p *Printer) Print(a Printable) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.buffer.Reset(p.out)
	if err := p.render(p.buffer, a); err != nil { // stream, as a second copy may not fit in memory
		return err
	}
	return p.buffer.Flush()
}

// Printf writes text between responses.
func (p *Printer) Printf(format string, args ...any) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, err := fmt.Fprintf(p.out, format, args...)
	return err
}

func (p *Printer) render(b *bufio.Writer, a Printable) error {
	switch {
	case p.options.Format == "simple" && a.simple != nil:
		a.simple(&simpleWriter{b, p.options})
	case p.options.Format == "fields" && a.fields != nil:
		a.fields(&fieldsWriter{b, p.options.Hex})
	case p.options.Format == "table" && a.table != nil:
		header, rows := a.table()
		return fitTable(b, header, rows, p.options.Width)
	case p.options.Format == "protobuf" && a.message != nil:
		encoded, err := proto.Marshal(a.message)
		if err != nil {
			return err
		}
		_, err = b.Write(encoded)
		return err
	case p.options.Format == "json":
		// A json.Encoder writes the same bytes, but only after it has built all of them.
		err := jsonv2.MarshalWrite(b, a.json(p.options.Hex), json.DefaultOptionsV1())
		if err != nil {
			return err
		}
		return b.WriteByte('\n')
	default:
		return ErrFormat{p.options.Format}
	}
	return nil
}

// json returns the value for encoding/json. Like etcdctl, it uses Go's encoding instead of
// canonical protobuf JSON, so 64-bit integers are numbers.
func (a Printable) json(hex bool) any {
	switch {
	case hex && a.hexJSON != nil:
		return a.hexJSON()
	case a.value != nil:
		return a.value
	}
	return a.message
}

// fitTable draws a table. If that exceeds width, it transposes it, with as many rows side by side
// as fit.
func fitTable(out io.Writer, header []string, rows rows, width int) error {
	var rendered bytes.Buffer
	if err := renderTable(&rendered, header, rows); err != nil {
		return err
	}
	if width == 0 || displayWidth(rendered.String()) <= width {
		_, err := out.Write(rendered.Bytes())
		return err
	}
	for len(rows) > 0 {
		n := len(rows)
		for {
			rendered.Reset()
			if err := renderTable(&rendered, nil, transpose(header, rows[:n])); err != nil {
				return err
			}
			if n == 1 || displayWidth(rendered.String()) <= width {
				break
			}
			n--
		}
		if _, err := out.Write(rendered.Bytes()); err != nil {
			return err
		}
		rows = rows[n:]
	}
	return nil
}

// displayWidth returns the width of text's widest line in terminal columns.
func displayWidth(text string) (columns int) {
	for line := range strings.Lines(text) {
		columns = max(columns, runewidth.StringWidth(strings.TrimRight(line, "\n")))
	}
	return columns
}

// transpose turns each column into a row.
func transpose(header []string, lines rows) (all rows) {
	for i, name := range header {
		row := []string{strings.ToUpper(name)}
		for _, line := range lines {
			row = append(row, line[i])
		}
		all = append(all, row)
	}
	return all
}

// renderTable uses etcdctl's table library, at the same version, so that the borders match.
func renderTable(out io.Writer, header []string, rows rows) error {
	config := tablewriter.NewConfigBuilder().WithRowAlignment(tw.AlignRight).Build()
	table := tablewriter.NewTable(out, tablewriter.WithConfig(config))
	if header != nil {
		table.Header(header)
	}
	if err := table.Bulk(rows); err != nil {
		return err
	}
	return table.Render()
}
