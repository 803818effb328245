package play

import (
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/detcd/detcd/cmd/detcd-playground/shell"
	"github.com/detcd/detcd/sim/playground/recording"
)

// A scene queries the run with these commands:
//
//	await PATTERN               waits for a matching event, and prints its actor (recording.Event.Who)
//	saw [--ever] PATTERN...     succeeds if matching events occurred in this order
//	never [--ever] PATTERN      succeeds if no event matched
//	count [--ever] PATTERN      prints the number of matches
//	of NAME FIELD               prints a field of a recording.Member, or of a client's recording.Lease
//	broken                      prints the violated invariant, if any
//
// They search the events since the last caption, or all with --ever. A pattern is a regular
// expression for the first words of eventLine.

// eventLine returns "KIND CLASS WHO TO: TEXT", without the empty fields:
//
//	message vote m1 m2: vote request, last entry 9 of term 2 (term 3)
func eventLine(e *recording.Event) string {
	fields := []string{string(e.Kind), e.Class, e.Who, e.To}
	fields = slices.DeleteFunc(fields, func(f string) bool { return f == "" })
	return strings.Join(fields, " ") + ": " + e.Text
}

func compile(pattern string) (*regexp.Regexp, error) {
	return regexp.Compile(`^(?:` + pattern + `)(?:\W|$)`)
}

func (n *narrator) await(p *shell.Process, args []string) error {
	if len(args) != 1 {
		return errors.New("usage: await PATTERN")
	}
	pattern, err := compile(args[0])
	if err != nil {
		return err
	}
	var actor string
	p.Wait(func(done func()) {
		n.session.Await(func(e *recording.Event) bool {
			actor = e.Who
			return pattern.MatchString(eventLine(e))
		}, done)
	})
	_, err = fmt.Fprintln(p.Stdout, actor)
	return err
}

// occurrences counts how often the sequence of patterns has matched.
func (n *narrator) occurrences(args []string) (int, error) {
	events := n.session.Chunk(0).Events
	if len(args) > 0 && args[0] == "--ever" {
		args = args[1:]
	} else {
		events = sinceLastCaption(events)
	}
	if len(args) == 0 {
		return 0, errors.New("a pattern is missing")
	}
	var patterns []*regexp.Regexp
	for _, text := range args {
		pattern, err := compile(text)
		if err != nil {
			return 0, err
		}
		patterns = append(patterns, pattern)
	}
	matched := 0
	for i := range events {
		if patterns[matched%len(patterns)].MatchString(eventLine(&events[i])) {
			matched++
		}
	}
	return matched / len(patterns), nil
}

func sinceLastCaption(events []recording.Event) []recording.Event {
	for i := range slices.Backward(events) {
		if events[i].Kind == recording.Say {
			return events[i+1:]
		}
	}
	return events
}

// happened implements the commands saw and never.
func (n *narrator) happened(want bool) shell.Command {
	return func(_ *shell.Process, args []string) error {
		count, err := n.occurrences(args)
		if err == nil && (count > 0) != want {
			return shell.Exit(1)
		}
		return err
	}
}

func (n *narrator) count(p *shell.Process, args []string) error {
	count, err := n.occurrences(args)
	if err == nil {
		_, err = fmt.Fprintln(p.Stdout, count)
	}
	return err
}

func (n *narrator) of(p *shell.Process, args []string) error {
	if len(args) != 2 {
		return errors.New("usage: of NAME FIELD")
	}
	state := lastState(n.session.Chunk(0).Events, args[0])
	if state == nil {
		return fmt.Errorf("%s is neither a member nor a lease owner", args[0])
	}
	field := reflect.ValueOf(state).FieldByName(args[1])
	if !field.IsValid() {
		return fmt.Errorf("%T has no field %s", state, args[1])
	}
	_, err := fmt.Fprintln(p.Stdout, field)
	return err
}

// lastState returns the named member, or else the named client's current lease.
func lastState(events []recording.Event, name string) any {
	leasesSeen := false
	for _, e := range slices.Backward(events) {
		switch {
		case e.Kind == recording.State && e.Who == name:
			return *e.Member
		case e.Kind == recording.Leases && !leasesSeen:
			leasesSeen = true
			for _, l := range e.Leases {
				if l.Owner == name {
					return l
				}
			}
		}
	}
	return nil
}

func (n *narrator) broken(p *shell.Process, _ []string) error {
	broken := n.session.Chunk(0).Verdict.Violation
	if broken == nil {
		return nil
	}
	_, err := fmt.Fprintln(p.Stdout, broken.Invariant)
	return err
}
