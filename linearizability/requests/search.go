package requests

import (
	"fmt"
	"strings"

	"github.com/anishathalye/porcupine"
	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability"
)

// state is an interned model state. Within a search, states are compared by address.
type state struct {
	keys keys
	hash uint64
	// lastRound is the last round that visited this state: see nextRound.
	lastRound uint64
}

// stateSet is the store's possible states, without duplicates, in discovery order. There can be
// several, as an operation without a response may or may not have taken effect.
type stateSet []*state

// transition is an operation applied to a state. Within a window an operation's response is fixed,
// so it always leads to the same states.
type transition struct {
	from *state
	op   *linearizability.Operation
}

// search is the model for one porcupine search. It works like porcupine.NondeterministicModel, but
// caches states and transitions, as states are large and recur often.
type search struct {
	start       stateSet
	steps       int // includes cached transitions
	maxSteps    int
	round       uint64
	interned    map[string]*state // by encoding
	transitions map[transition]stateSet
	encoding    []byte // reused buffer
}

func newSearch(from keys, limit int) *search {
	s := &search{maxSteps: limit, interned: make(map[string]*state), transitions: make(map[transition]stateSet)}
	s.start = stateSet{s.intern(from)}
	return s
}

// exhausted reports whether the search exceeded its step limit.
func (s *search) exhausted() bool { return s.steps > s.maxSteps }

func (s *search) model() porcupine.Model {
	return porcupine.Model{
		Init: func() any { return s.start },
		Step: func(from, input, output any) (bool, any) {
			next := s.step(from.(stateSet), input.(*linearizability.Operation), output)
			return len(next) > 0, next
		},
		Equal: func(a, b any) bool { return s.equal(a.(stateSet), b.(stateSet)) },
		Hash:  func(a any) uint64 { return a.(stateSet).hash() },
		DescribeOperation: func(input, output any) string {
			response := "?"
			if m, answered := output.(proto.Message); answered {
				response = linearizability.FormatMessage(m)
			}
			return shorten(linearizability.FormatMessage(input.(*linearizability.Operation).Request)) + " → " + shorten(response)
		},
		DescribeOperationMetadata: func(metadata any) string { return fmt.Sprint(metadata) },
		DescribeState:             func(a any) string { return a.(stateSet).String() },
	}
}

// intern returns the canonical object for a state.
func (s *search) intern(k keys) *state {
	s.encoding = k.encode(s.encoding[:0])
	if known, ok := s.interned[string(s.encoding)]; ok {
		return known
	}
	st := &state{keys: k, hash: xxhash.Sum64(s.encoding)}
	s.interned[string(s.encoding)] = st
	return st
}

// step returns the states that an operation may lead to. Past the step limit it finds none, which
// ends the search.
func (s *search) step(from stateSet, o *linearizability.Operation, output any) stateSet {
	var next stateSet
	round := s.nextRound()
	for _, st := range from {
		s.steps++
		if s.exhausted() {
			break
		}
		for _, to := range s.successors(st, o, output) {
			if to.lastRound != round {
				to.lastRound = round
				next = append(next, to)
			}
		}
	}
	return next
}

func (s *search) successors(from *state, o *linearizability.Operation, output any) stateSet {
	key := transition{from, o}
	to, cached := s.transitions[key]
	if !cached {
		for _, k := range step(from.keys, o, output) {
			if k.sameSlice(from.keys) {
				to = append(to, from) // most operations are reads
			} else {
				to = append(to, s.intern(k))
			}
		}
		s.transitions[key] = to
	}
	return to
}

// nextRound returns a new number for marking visited states.
func (s *search) nextRound() uint64 {
	s.round++
	return s.round
}

// equal reports whether two sets hold the same states.
func (s *search) equal(a, b stateSet) bool {
	if len(a) != len(b) {
		return false
	}
	round := s.nextRound()
	for _, st := range a {
		st.lastRound = round
	}
	for _, st := range b {
		if st.lastRound != round {
			return false
		}
	}
	return true
}

// hash does not depend on the order in which the states were found.
func (s stateSet) hash() (sum uint64) {
	for _, st := range s {
		sum ^= st.hash
	}
	return sum
}

func (s stateSet) String() string {
	texts := make([]string, len(s))
	for i, st := range s {
		texts[i] = st.keys.String()
	}
	return strings.Join(texts, ", or ")
}
