package search

import (
	"cmp"
	"fmt"
	"html"
	"io"
	"slices"
	"strings"

	"github.com/anishathalye/porcupine"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// maxOthers limits the steps that a violation shows beside those of its last mismatch.
const maxOthers = 4

// explain describes a refutation by its last mismatch, and the steps that this contradicts.
func (c *checker) explain(proof *refutation) *Violation {
	m := proof.last
	culprit := cmp.Or(m.blamed, m.step)
	var steps []*step
	add := func(s *step) {
		if s != nil && !slices.Contains(steps, s) {
			steps = append(steps, s)
		}
	}
	for _, s := range slices.Concat(m.related, proof.others, []*step{m.step}) {
		add(s)
		add(s.shownBy)
	}
	slices.SortStableFunc(steps, func(a, b *step) int {
		return cmp.Compare(a.position(), b.position())
	})
	reason := m.reason()
	v := &Violation{Text: reason}
	for _, s := range steps {
		mark := " "
		if s == culprit {
			mark = ">"
		}
		v.Text += fmt.Sprintf("\n%s %s: %s", mark, c.origin(s), c.content(s))
		if s.operation != noOperation {
			v.Operations = append(v.Operations, s.operation)
		}
	}
	v.Draw = func(w io.Writer) error { return c.draw(w, steps, culprit, reason) }
	return v
}

// origin says who observed a step, and when.
func (c *checker) origin(s *step) string {
	seconds := func(t int64) string { return fmt.Sprintf("%d.%06ds", t/1e9, t%1e9/1e3) }
	switch {
	case s.watch != nil:
		return fmt.Sprintf("%s at %s", s.watch.Client, seconds(s.returned))
	case s.operation == noOperation:
		return "the cluster"
	}
	o := c.history.Operations[s.operation]
	if o.Response == nil {
		return fmt.Sprintf("%s from %s", o.Client, seconds(o.Call))
	}
	return fmt.Sprintf("%s from %s to %s", o.Client, seconds(o.Call), seconds(o.Return))
}

// content returns a step's request and response.
func (c *checker) content(s *step) string {
	switch {
	case s.watch != nil:
		return c.format(s.watch.Request) + " → " + c.format(&pb.WatchResponse{
			Header: &pb.ResponseHeader{Revision: s.revision}, Events: s.events})
	case s.isGuess():
		return fmt.Sprintf("%s → no response; tried as revision %d", c.format(s.request), s.revision)
	case s.candidate != nil:
		return fmt.Sprintf("%s → no response; seen as revision %d", c.format(s.request), s.revision)
	}
	return c.format(s.request) + " → " + c.format(s.response)
}

// formatKey formats a key as Options.Format does within a KeyValue.
func (c *checker) formatKey(key []byte) string {
	text := c.format(&mvccpb.KeyValue{Key: key})
	return text[:max(strings.LastIndex(text, "="), 0)]
}

// draw visualizes the steps of a violation, one in a row. Their states depend on steps that are not
// shown, so the model here repeats the verdict: all fit in order of revision, but for the culprit.
func (c *checker) draw(w io.Writer, steps []*step, culprit *step, reason string) error {
	start := int64(never)
	for _, s := range steps {
		start = min(start, cmp.Or(s.call, s.returned))
	}
	operations := make([]porcupine.Operation, len(steps))
	for i, s := range steps {
		operations[i] = porcupine.Operation{ClientId: i, Input: s, Metadata: s,
			Call: max(s.call, start-1), Return: s.returned}
	}
	fitting := slices.DeleteFunc(slices.Clone(steps), func(s *step) bool { return s == culprit })
	model := porcupine.Model{
		Init: func() any { return 0 },
		Step: func(state, input, _ any) (bool, any) {
			next := state.(int)
			return next < len(fitting) && input == fitting[next], next + 1
		},
		DescribeOperation: func(input, _ any) string { return c.content(input.(*step)) },
		// Porcupine's page treats these two as HTML.
		DescribeState: func(state any) string {
			if state == 0 {
				return "start"
			}
			return fmt.Sprint("revision ", fitting[state.(int)-1].revision)
		},
		DescribeOperationMetadata: func(metadata any) string {
			text := c.origin(metadata.(*step))
			if metadata == culprit {
				text += ". " + reason
			}
			return html.EscapeString(text)
		},
	}
	_, info := porcupine.CheckOperationsVerbose(model, operations, 0)
	return porcupine.Visualize(model, info, w)
}
