package requests

import (
	"fmt"
	"io"
	"math"
	"slices"
	"sort"

	"github.com/anishathalye/porcupine"

	"github.com/detcd/detcd/linearizability"
)

// excerpt shows why a history is not linearizable: a few dozen operations up to the first
// unexplained response. Its start states summarize the earlier operations.
type excerpt struct {
	search  *search
	ops     []porcupine.Operation
	origin  []int // history indexes of ops
	failing int   // index in ops of the unexplained response
}

const (
	// excerptOps is the number of linearizable operations that an excerpt begins with.
	excerptOps = 24
	// maxExcerptSteps bounds the searches for an excerpt: see maxPorcupineSteps.
	maxExcerptSteps = 4 * maxPorcupineSteps
	maxLabelRunes   = 60 // of a request or response in the visualization
)

// findExcerpt returns the excerpt of a window that is not linearizable.
func (w *window) findExcerpt() *excerpt {
	var returns []int64
	for i := range w.ops {
		if w.ops[i].Output != nil {
			returns = append(returns, w.ops[i].Return)
		}
	}
	slices.Sort(returns)
	// A non-linearizable prefix stays so when extended, so binary search finds the first failing
	// return.
	n := sort.Search(len(returns)-1, func(n int) bool {
		s := newSearch(w.initial, maxExcerptSteps)
		ops, _ := w.opsUntil(returns[n])
		return !porcupine.CheckOperations(s.model(), ops) && !s.exhausted()
	})
	e := &excerpt{search: newSearch(w.initial, maxExcerptSteps)}
	e.ops, e.origin = w.opsUntil(returns[n])
	_, info := porcupine.CheckOperationsVerbose(e.search.model(), e.ops, 0)
	e.trimPrefix(longest(info.PartialLinearizations()[0]))
	e.failing = slices.IndexFunc(e.ops, func(o porcupine.Operation) bool { return o.Return == returns[n] })
	return e
}

// opsUntil returns the operations as of a time. Writes in flight have no response, and reads in
// flight are omitted.
func (w *window) opsUntil(end int64) (ops []porcupine.Operation, origin []int) {
	for i, o := range w.ops {
		switch {
		case o.Call > end:
			continue
		case o.Return > end && !mayWrite(o.Input.(*linearizability.Operation).Request):
			continue
		case o.Return > end:
			o.Output = nil
			o.Return = math.MaxInt64
		}
		ops, origin = append(ops, o), append(origin, w.origin[i])
	}
	return ops, origin
}

func longest(orders [][]int) (best []int) {
	for _, order := range orders {
		if len(order) > len(best) {
			best = order
		}
	}
	return best
}

// trimPrefix removes the first operations of a linearization, and starts the excerpt in their
// resulting states. The rest is still not linearizable: otherwise the whole would be.
func (e *excerpt) trimPrefix(order []int) {
	prefix := order[:max(0, len(order)-excerptOps)]
	for _, i := range prefix {
		e.search.steps = 0
		e.search.start = e.search.step(e.search.start, e.ops[i].Input.(*linearizability.Operation), e.ops[i].Output)
	}
	e.search.steps = 0
	var ops []porcupine.Operation
	var origin []int
	for i := range e.ops {
		if !slices.Contains(prefix, i) {
			ops, origin = append(ops, e.ops[i]), append(origin, e.origin[i])
		}
	}
	e.ops = ops
	e.origin = origin
}

// describe returns the text of the violation.
func (e *excerpt) describe(h linearizability.History, total int, group string) string {
	text := fmt.Sprintf("no order of the %d operations on the keys %s/ explains their responses. The first unexplained response is that of\n", total, group)
	text += describe(e.origin[e.failing], &h[e.origin[e.failing]])
	text += fmt.Sprintf("\n%d operations before it are linearizable. After them the keys are %s", len(e.ops)-1, shortenTo(e.finalStates().String(), 10*maxLabelRunes))
	return text
}

// finalStates returns the states after the excerpt's longest partial linearization.
func (e *excerpt) finalStates() stateSet {
	_, info := porcupine.CheckOperationsVerbose(e.search.model(), e.ops, 0)
	states := e.search.start
	for _, i := range longest(info.PartialLinearizations()[0]) {
		e.search.steps = 0
		states = e.search.step(states, e.ops[i].Input.(*linearizability.Operation), e.ops[i].Output)
	}
	e.search.steps = 0
	return states
}

// draw writes the excerpt as an HTML page.
func (e *excerpt) draw(out io.Writer) error {
	for i := range e.ops {
		o := e.ops[i].Input.(*linearizability.Operation)
		e.ops[i].Metadata = fmt.Sprintf("op %d, called at %s, returned at %s", e.origin[i], linearizability.FormatTime(o.Call), linearizability.FormatTime(o.Return))
	}
	model := e.search.model()
	_, info := porcupine.CheckOperationsVerbose(model, e.ops, 0)
	e.search.steps, e.search.maxSteps = 0, math.MaxInt // Visualize repeats the steps
	return porcupine.Visualize(model, info, out)
}

func shorten(text string) string { return shortenTo(text, maxLabelRunes) }

func shortenTo(text string, limit int) string {
	if runes := []rune(text); len(runes) > limit {
		return string(runes[:limit]) + "…"
	}
	return text
}
