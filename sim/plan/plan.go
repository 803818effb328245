// Package plan describes a run as editable text that replaces a seed, and records a run's choices
// in that form.
package plan

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/detcd/detcd/sim/workload"
)

// Invariant is the invariant that an invalid plan violates.
const Invariant = "a plan can be followed"

// Plan lists the events of a run, which a seed otherwise decides. Its text is for people to read
// and edit:
//
//	# m1 loses power right after a put.
//	set Members 3
//	with calm
//	2s client who=0 at=m1 PutRequest key:"a/01" value:"1"
//	2.004s crash who=m1 power
//
// A `set` line assigns a field of Setup. A `with` line enables a part of the run (sim.Part): a kind
// of actor, a scenario or a check. All other lines are timed events: a fault with its named
// choices, or a client's request to any service. Watches use named streams:
//
//	3s client who=w0 at=m1 watch=0 WatchCreateRequest key:"a/01"
//	4s client who=w0 watch=0 WatchCancelRequest
//
// The playground's plans have only lines typed at a terminal (see package playground):
//
//	5s type you detcdctl put greeting hello
//
// The time `never` enables a kind of fault without injecting it, as some kinds change a run anyway.
//
// The fault phase lasts beyond the last event, whatever FaultPhase says. Only a plan that sets it,
// and has a later part, may have requests after it. Audit finds the lines that had no effect.
//
// A revision is given as its distance from the newest: `behind=3`. Defaults are minimal: a small
// cluster with production's limits, no other clients, no faults, and the lowest value of each
// choice.
//
// The world's random draws, such as message latency, derive from location, time and the field
// Salt. So they stay the same when a line is removed.
type Plan struct {
	Title  string   // an optional comment for the first line
	Path   string   // of its file, if any
	Set    []string // each a field's path and its value
	With   []string // names of the enabled parts (sim.Part)
	Events []Event
	// Until, if not 0, is when a run that has not failed may be aborted. It is for shrinking, and
	// is not in the text.
	Until time.Duration

	// Spare holds the requests that each part sent in a recorded run, by part name. They can
	// replace the part.
	Spare map[string][]Event
}

// Event is a timed fault, request or typed line.
type Event struct {
	At time.Duration
	// What is a kind of fault, ClientEvent or TypeEvent.
	What    string
	Choices []Choice
	// Request is the request of a ClientEvent, and otherwise nil.
	Request proto.Message
	// Terminal and Typed belong to a TypeEvent.
	Terminal, Typed string
}

// Never is the time of an event that no run reaches.
const Never, neverText = 1000 * time.Hour, "never"

// Choice is a named decision. The text omits the value Yes.
type Choice struct{ Name, Value string }

// ClientEvent is a client's request.
const ClientEvent = "client"

// TypeEvent is a line typed in the playground.
const TypeEvent = "type"

// Yes is the value of a choice that is written without one.
const Yes = "yes"

// Value returns the value of a choice, or "" if the event lacks it.
func (e *Event) Value(name string) string {
	for _, c := range e.Choices {
		if c.Name == name {
			return c.Value
		}
	}
	return ""
}

// Choose adds a choice.
func (e *Event) Choose(name, value string) {
	e.Choices = append(e.Choices, Choice{name, value})
}

// String returns the event's line.
func (e *Event) String() string {
	var b strings.Builder
	at := e.At.String()
	if e.At == Never {
		at = neverText
	}
	fmt.Fprintf(&b, "%s %s", at, strings.ReplaceAll(e.What, " ", "-"))
	if e.What == TypeEvent {
		b.WriteString(" " + e.Terminal + " " + e.Typed)
	}
	for _, c := range e.Choices {
		b.WriteString(" " + c.Name)
		if c.Value != Yes {
			b.WriteString("=" + c.Value)
		}
	}
	if e.Request != nil {
		b.WriteString(" " + requestText(e.Request))
	}
	return b.String()
}

// streamedPrefix precedes the name of a request with a streamed response.
const streamedPrefix = "Streamed"

func requestText(m proto.Message) string {
	prefix := ""
	if s, ok := m.(workload.Streamed); ok {
		prefix, m = streamedPrefix, s.RangeRequest
	}
	text := collapseSpaces(prototext.MarshalOptions{Multiline: false}.Format(m))
	return strings.TrimSpace(prefix + string(m.ProtoReflect().Descriptor().Name()) + " " + text)
}

// collapseSpaces collapses runs of spaces outside quotes, as prototext's spacing differs between
// builds.
func collapseSpaces(text string) string {
	var b strings.Builder
	quoted, last := false, rune(0)
	for _, c := range text {
		if c == '"' && last != '\\' {
			quoted = !quoted
		}
		if c != ' ' || last != ' ' || quoted {
			b.WriteRune(c)
		}
		if last == '\\' && c == '\\' {
			c = 0 // an escaped backslash escapes nothing
		}
		last = c
	}
	return b.String()
}

func parseRequest(name, text string) (proto.Message, error) {
	name, isStreamed := strings.CutPrefix(name, streamedPrefix)
	var msgType protoreflect.MessageType
	for _, service := range []string{"etcdserverpb.", "v3lockpb.", "v3electionpb.", "detcd.v1."} {
		full := protoreflect.FullName(service + name)
		if found, err := protoregistry.GlobalTypes.FindMessageByName(full); err == nil {
			msgType = found
			break
		}
	}
	if msgType == nil {
		return nil, fmt.Errorf("there is no request %s", name)
	}
	m := msgType.New().Interface()
	if err := prototext.Unmarshal([]byte(text), m); err != nil {
		return nil, err
	}
	if r, ok := m.(*pb.RangeRequest); ok && isStreamed {
		return workload.Streamed{RangeRequest: r}, nil
	}
	return m, nil
}

// String returns the plan's text.
func (p *Plan) String() string {
	var b strings.Builder
	if p.Title != "" {
		b.WriteString("# " + p.Title + "\n")
	}
	for _, s := range p.Set {
		b.WriteString("set " + s + "\n")
	}
	for _, w := range p.With {
		b.WriteString("with " + w + "\n")
	}
	for i := range p.Events {
		b.WriteString(p.Events[i].String() + "\n")
	}
	return b.String()
}

// Names lists the valid parts and kinds of faults.
type Names struct{ Parts, Faults []string }

// Read parses a plan.
func Read(from io.Reader, known Names) (*Plan, error) {
	p := &Plan{}
	lines := bufio.NewScanner(from)
	lines.Buffer(nil, maxLineBytes)
	for n := 1; lines.Scan(); n++ {
		text := strings.TrimPrefix(lines.Text(), "\ufeff") // a byte order mark
		for line := range strings.SplitSeq(text, "\r") {   // a CR alone ends a line too
			if err := p.parseLine(strings.TrimSpace(line), known); err != nil {
				return nil, fmt.Errorf("line %d of the plan: %w", n, err)
			}
		}
	}
	if err := lines.Err(); err != nil {
		return nil, err
	}
	p.Sort()
	_, err := p.Setup()
	return p, err
}

// maxLineBytes limits a line. The largest request is far smaller.
const maxLineBytes = 8 << 20

func (p *Plan) parseLine(line string, known Names) error {
	first, rest, _ := strings.Cut(line, " ")
	rest = strings.TrimSpace(rest)
	switch {
	case line == "" || strings.HasPrefix(line, "#"):
		return nil
	case first == "set":
		p.Set = append(p.Set, rest)
		return nil
	case first == "with":
		if !slices.Contains(known.Parts, rest) {
			return fmt.Errorf("a run has no part %q: use one of %q", rest, known.Parts)
		}
		p.With = append(p.With, rest)
		return nil
	}
	at, err := time.ParseDuration(first)
	if first == neverText {
		at, err = Never, nil
	}
	if err != nil || at < 0 {
		return fmt.Errorf("a line begins with set, with or a time, not with %q", first)
	}
	e := Event{At: at}
	name, rest, _ := strings.Cut(rest, " ")
	if name == TypeEvent {
		e.What = name
		e.Terminal, e.Typed, _ = strings.Cut(rest, " ")
		p.Events = append(p.Events, e)
		return nil
	}
	e.What = strings.ReplaceAll(name, "-", " ")
	if e.What != ClientEvent && !slices.Contains(known.Faults, e.What) {
		return fmt.Errorf("there is no fault %q: use %s, or one of %s", name, ClientEvent,
			strings.ReplaceAll(strings.Join(known.Faults, ","), " ", "-"))
	}
	for rest != "" {
		var word string
		word, rest, _ = strings.Cut(rest, " ")
		name, value, hasValue := strings.Cut(word, "=")
		if e.What == ClientEvent && !hasValue && name != strings.ToLower(name) {
			e.Request, err = parseRequest(name, rest)
			break
		}
		if !hasValue {
			value = Yes
		}
		if name == "" {
			continue
		}
		if err := e.checkChoice(name, value); err != nil {
			return err
		}
		e.Choose(name, value)
	}
	if e.What == ClientEvent && e.Request == nil && err == nil {
		err = errors.New("a client needs a request")
	}
	p.Events = append(p.Events, e)
	return cmp.Or(err, e.checkClient())
}

// Sort stably sorts the events by time.
func (p *Plan) Sort() {
	slices.SortStableFunc(p.Events, func(a, b Event) int { return cmp.Compare(a.At, b.At) })
}
