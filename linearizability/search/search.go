package search

import (
	"bytes"
	"iter"
	"maps"
	"runtime"
	"slices"

	"github.com/anishathalye/porcupine"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// refutation proves that no linearization has all of some guesses. Without guesses, it proves a
// violation.
type refutation struct {
	guesses map[*step]bool
	// last is the proof's mismatch with the newest revision. others are the steps of the rest.
	last   *mismatch
	others []*step
	// abandoned is set if the search stopped, so that nothing is proven.
	abandoned bool
}

// contradiction returns the refutation of a step that no guess can repair.
func contradiction(s *step, reason string, related ...*step) *refutation {
	return &refutation{last: &mismatch{step: s, reason: func() string { return reason },
		related: related}}
}

// dependOn notes that the proof needs a step, if that is a guess.
func (r *refutation) dependOn(s *step) {
	if s != nil && s.isGuess() {
		r.guesses[s] = true
	}
}

// include adds the refutation of one alternative.
func (r *refutation) include(other *refutation) {
	maps.Copy(r.guesses, other.guesses)
	dropped := other.last
	if !dropped.step.isGuess() && dropped.step.position() > r.last.step.position() {
		dropped = r.last
		r.last = other.last
	}
	for _, s := range append(other.others, dropped.step) {
		if !s.isGuess() && len(r.others) < maxOthers && !slices.Contains(r.others, s) {
			r.others = append(r.others, s)
		}
	}
}

// search returns nil if it finds a linearization.
//
// At first a pending write may take effect any number of times. Guesses then interact only with
// their neighbours, so a violation is proven without a return to every earlier guess. Only if that
// search uses a write twice does the exact one follow.
func (c *checker) search() *refutation {
	c.reuse = true
	proof := c.solve()
	reused := func(s *step) bool { return len(s.candidate.steps) > 1 && !s.candidate.repeats }
	if proof != nil || !slices.ContainsFunc(c.guesses, reused) {
		return proof
	}
	for len(c.guesses) > 0 {
		c.retract()
	}
	c.reuse = false
	return c.solve()
}

// solve completes the current guesses to a linearization, or refutes them.
func (c *checker) solve() *refutation {
	m := c.replay()
	if m == nil {
		return nil
	}
	proof := &refutation{last: m, guesses: map[*step]bool{}}
	if c.exhausted() {
		proof.abandoned = true
		return proof
	}
	proof.dependOn(m.step)
	if m.step.watch != nil {
		proof.dependOn(c.writers[m.step.revision])
	}
	for i := range m.needs {
		c.narrow(&m.needs[i], m, proof)
	}
	for guess := range c.alternatives(m.needs, proof) {
		c.assume(guess)
		failure := c.solve()
		if failure == nil {
			return nil
		}
		c.retract()
		if failure.abandoned || !failure.guesses[guess] {
			return failure // another alternative would fail in the same way
		}
		delete(failure.guesses, guess)
		proof.include(failure)
	}
	proof.abandoned = c.exhausted()
	return proof
}

func (c *checker) exhausted() bool { return c.stepsLeft < 0 || c.ctx.Err() != nil }

// segmentsPerCollection bounds the garbage of a very long history. Porcupine leaves much, and the
// runtime would let it grow as large as the history itself.
const segmentsPerCollection = 4096

// replay runs porcupine on the remaining segments, up to the first mismatch.
func (c *checker) replay() *mismatch {
	for c.replayed < len(c.segments) {
		s := c.segments[c.replayed]
		if c.ctx.Err() != nil {
			return &mismatch{step: s.steps[0]}
		}
		end, m := c.linearize(s)
		if m != nil {
			return m
		}
		c.replayed++
		if c.replayed < len(c.segments) {
			c.segments[c.replayed].start = end
		}
		if c.replayed >= c.collected+segmentsPerCollection {
			c.collected = c.replayed
			runtime.GC()
		}
	}
	return nil
}

// linearize runs porcupine on a segment. The model accepts only the step with the next revision, so
// each state has one successor at most.
func (c *checker) linearize(s *segment) (end store, m *mismatch) {
	type state struct {
		store
		next int
	}
	furthest := &state{store: s.start}
	model := porcupine.Model{
		Init: func() any { return furthest },
		Step: func(from, input, _ any) (bool, any) {
			before := from.(*state)
			if input.(*step) != s.steps[before.next] {
				return false, nil
			}
			c.stepsLeft--
			var after store
			after, m = c.apply(before.store, s.steps[before.next], s.watches)
			if m != nil {
				return false, nil
			}
			furthest = &state{after, before.next + 1}
			return true, furthest
		},
	}
	operations := make([]porcupine.Operation, len(s.steps))
	for i, st := range s.steps {
		operations[i] = porcupine.Operation{Input: st, Call: st.call, Return: st.returned}
	}
	if !porcupine.CheckOperations(model, operations) && m == nil {
		panic("search: porcupine rejects an order that checkRealTime accepted")
	}
	return furthest.store, m
}

// narrow moves a need's start to the last step that fixes the key's state, as earlier writes cannot
// help. The proof depends on the guesses that change the key since then.
func (c *checker) narrow(n *need, m *mismatch, proof *refutation) {
	newest := m.step.position()
	if m.step.watch != nil {
		newest = 2*m.step.revision - 1 // the need is for the state before its revision
	}
	reached := false
	for _, seg := range slices.Backward(c.segments[:c.replayed+1]) {
		for _, s := range slices.Backward(seg.steps) {
			if !reached || s.position() > newest {
				reached = reached || s == m.step
				continue
			}
			c.stepsLeft--
			if s.isGuess() && slices.ContainsFunc(s.candidate.keys, func(k *contestedKey) bool {
				return bytes.Equal(k.key, n.key)
			}) {
				proof.dependOn(s)
			}
			if s.fixes(n.key) {
				n.after = max(n.after, s.revision)
				if len(m.needs) == 1 {
					m.about(s)
				}
				return
			}
		}
	}
}

// fixes reports whether a key's state after the step is the same in every linearization.
func (s *step) fixes(key []byte) bool {
	isKey := func(kv *mvccpb.KeyValue) bool { return bytes.Equal(kv.GetKey(), key) }
	if s.watch != nil { // a filter may hide the revision's last change
		return len(s.watch.Request.GetFilters()) == 0 &&
			slices.ContainsFunc(s.events, func(e *mvccpb.Event) bool { return isKey(e.GetKv()) })
	}
	for request, response := range s.parts() {
		fixed := false
		switch r := request.(type) {
		case *pb.RangeRequest:
			resp := response.(*pb.RangeResponse)
			if resp == nil || !s.readsNow(r) || !inRange(key, r.GetKey(), r.GetRangeEnd()) {
				continue
			}
			if slices.ContainsFunc(resp.GetKvs(), isKey) {
				fixed = !r.GetKeysOnly()
			} else {
				fixed = listsAll(r, resp)
			}
		case *pb.PutRequest:
			fixed = r.GetPrevKv() && response.(*pb.PutResponse) != nil && bytes.Equal(r.Key, key)
		case *pb.DeleteRangeRequest:
			fixed = inRange(key, r.GetKey(), r.GetRangeEnd())
		}
		if fixed {
			return true
		}
	}
	return false
}

// alternatives yields each guess that meets one of the needs, the likely ones first: recent writes
// that are not used yet. The proof depends on the guesses that are in the way.
func (c *checker) alternatives(needs []need, proof *refutation) iter.Seq[*step] {
	return func(yield func(*step) bool) {
		for _, used := range []bool{false, true} {
			for _, n := range needs {
				if n.kind != nothing && !c.meet(n, used, proof, yield) {
					return
				}
			}
		}
	}
}

// meet yields the guesses for one need, from the used or the unused writes. It returns false to end
// the iteration.
func (c *checker) meet(n need, used bool, proof *refutation, yield func(*step) bool) bool {
	keys := c.contestedIn(n.key, nil)
	if len(keys) == 0 || n.after >= n.until {
		return true
	}
	deadline := c.deadline(n.until)
	for _, o := range slices.Backward(keys[0].options) {
		isUsed := len(o.steps) > 0
		if o.template.call > deadline || isUsed != used || !o.meets(n) ||
			isUsed && !o.steps[0].isGuess() {
			continue
		}
		// Most writes take effect soon after their call. But if any write may help, it is likely to
		// be the key's last one.
		from := max(n.after+1, c.earliestRevision(o.template.call))
		for revision := range c.gaps(from, n.until, n.kind == anyWrite) {
			c.stepsLeft--
			if c.exhausted() {
				return false
			}
			if key, shown := c.putAt[revision]; shown && !o.puts(key) {
				continue
			}
			if writer := c.writers[revision]; writer != nil {
				proof.dependOn(writer)
				continue
			}
			if isUsed && !c.reuse && !o.repeats {
				proof.dependOn(o.steps[0])
				break
			}
			if !yield(o.at(revision)) {
				return false
			}
		}
	}
	return true
}

// assume adds a guess to its segment.
func (c *checker) assume(guess *step) {
	i := c.segmentOf(guess.revision)
	s := c.segments[i]
	at := slices.IndexFunc(s.steps, func(other *step) bool {
		return other.position() > guess.position()
	})
	s.steps = slices.Insert(s.steps, at, guess)
	c.replayed = min(c.replayed, i)
	c.writers[guess.revision] = guess
	c.guesses = append(c.guesses, guess)
	guess.candidate.steps = append(guess.candidate.steps, guess)
}

// retract removes the last guess.
func (c *checker) retract() {
	guess := c.guesses[len(c.guesses)-1]
	i := c.segmentOf(guess.revision)
	s := c.segments[i]
	s.steps = slices.DeleteFunc(s.steps, func(other *step) bool { return other == guess })
	c.replayed = min(c.replayed, i)
	delete(c.writers, guess.revision)
	c.guesses = c.guesses[:len(c.guesses)-1]
	guess.candidate.steps = guess.candidate.steps[:len(guess.candidate.steps)-1]
}
