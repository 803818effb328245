// Package plan is a run written down: the text that takes the place of a seed, and the notes from
// which that text is made.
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

// Promise is what a plan breaks that can't be followed.
const Promise = "a plan can be followed"

// Plan is what happens in a run, written down: without it, a seed decides. It is a text that a
// person can read and change:
//
//	# m1 loses its power right after a put.
//	set Members 3
//	with calm
//	2s client who=0 at=m1 group=a PutRequest key:"a/01" value:"1"
//	2.004s crash who=m1 power
//
// A line `set` gives a field of Setup a value. A line `with` names a part of the run.
// All other lines say what happens when: a fault of a kind, with its choices by their
// names, or a client's request. That may belong to any service. Watches are on streams, which have
// names of their own:
//
//	3s client who=w0 at=m1 watch=0 WatchCreateRequest key:"a/01"
//	4s client who=w0 watch=0 WatchCancelRequest
//
// The playground's plans have only lines that somebody types at a terminal (see package stage):
//
//	5s type you detcdctl put greeting hello
//
// A revision is told by how far it lies behind the newest one: `behind=3`. What a plan does not name is as plain as it can be: a small cluster
// with production's bounds, no further clients, no fault, the least of each choice.
//
// What happens by chance within the world, such as how long a message takes, follows from place and
// time and from the field Chance. So it stays as it is when a line goes.
type Plan struct {
	Title  string   // the first line, if there is one: a remark
	Path   string   // of its file; empty: it has none
	Set    []string // each a field's path and its value
	With   []string
	Events []Event
	// Until is when a run may be broken off that has not failed by then; 0: it takes its course. It
	// is for trials, and not in the text.
	Until time.Duration

	// Spare are the requests that parts have made by themselves in a run that was noted, by the name
	// of the part. They can take its place.
	Spare map[string][]Event
}

// Event is something that happens at a time.
type Event struct {
	At time.Duration
	// What is a kind of fault, or clientEvent.
	What    string
	Choices []Choice
	// Request is what a client asks for; nil: the event is a fault.
	Request proto.Message
	// Terminal and Typed are those of a TypeEvent.
	Terminal, Typed string
}

// Choice is a decision by its name. One whose value is yes is written without it.
type Choice struct{ Name, Value string }

// ClientEvent is a client's request.
const ClientEvent = "client"

// TypeEvent is a line that somebody types in the playground.
const TypeEvent = "type"

// Yes is the value of a choice that is written without one.
const Yes = "yes"

// Value returns the value of a choice; empty: the event does not name it.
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

// String is the event's line.
func (e *Event) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%v %s", e.At, strings.ReplaceAll(e.What, " ", "-"))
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

// streamedPrefix comes before the name of a request that is answered in pieces.
const streamedPrefix = "Streamed"

func requestText(m proto.Message) string {
	prefix := ""
	if s, ok := m.(workload.Streamed); ok {
		prefix, m = streamedPrefix, s.RangeRequest
	}
	text := collapseSpaces(prototext.MarshalOptions{Multiline: false}.Format(m))
	return strings.TrimSpace(prefix + string(m.ProtoReflect().Descriptor().Name()) + " " + text)
}

// collapseSpaces leaves one of several spaces between words, but within quotes. How many there are
// differs between builds.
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
			c = 0 // a backslash that stands for itself escapes nothing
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

// String is the plan's text.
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

// Names are the parts and the kinds of faults that there are.
type Names struct{ Parts, Faults []string }

// Read reads a plan's text.
func Read(from io.Reader, known Names) (*Plan, error) {
	p := &Plan{}
	lines := bufio.NewScanner(from)
	lines.Buffer(nil, maxLineBytes)
	for n := 1; lines.Scan(); n++ {
		if err := p.parseLine(strings.TrimSpace(lines.Text()), known); err != nil {
			return nil, fmt.Errorf("line %d of the plan: %w", n, err)
		}
	}
	if err := lines.Err(); err != nil {
		return nil, err
	}
	p.Sort()
	_, err := p.Setup()
	return p, err
}

// maxLineBytes bounds a line, in bytes: the largest request is a fraction of it.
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
			return fmt.Errorf("a run has no part %q", rest)
		}
		p.With = append(p.With, rest)
		return nil
	}
	at, err := time.ParseDuration(first)
	if err != nil {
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
	if e.What = strings.ReplaceAll(name, "-", " "); e.What != ClientEvent && !slices.Contains(known.Faults, e.What) {
		return fmt.Errorf("there is no fault %q", name)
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
		if name != "" {
			e.Choose(name, value)
		}
	}
	if e.What == ClientEvent && e.Request == nil && err == nil {
		err = errors.New("a client needs a request")
	}
	p.Events = append(p.Events, e)
	return err
}

// Sort puts the events in the order of their times.
func (p *Plan) Sort() {
	slices.SortStableFunc(p.Events, func(a, b Event) int { return cmp.Compare(a.At, b.At) })
}
