package workload

import (
	"bytes"
	"fmt"
	"slices"
)

// Keys are in groups: group b spans "b/" to "b0". The last group is "z", and no key of the store
// sorts after it, so an open-ended range stays within that group.

func (g *Generator) groupName(group int) string {
	if group == g.mix.Groups-1 {
		return "z"
	}
	return string(rune('a' + group))
}

func (g *Generator) isLastGroup(group int) bool { return group == g.mix.Groups-1 }

// keyForm is one shape of a key or key range.
type keyForm struct {
	name     string
	weight   int
	generate func(g *Generator, group int) (key, end []byte)
	matches  func(key, end []byte) bool
}

type keyForms []keyForm

func (f keyForms) draw(g *Generator, group int) (key, end []byte) {
	weights := make([]int, 0, 16)
	for i := range f {
		weights = append(weights, f[i].weight)
	}
	return f[g.rng.Weighted(weights)].generate(g, group)
}

// longKeyBytes is the approximate length of the longest keys.
const longKeyBytes = 400

var keys = keyForms{
	{"usual", 500, func(g *Generator, group int) (key, end []byte) {
		return g.regularKey(group), nil
	}, func(key, _ []byte) bool { return len(key) == len("z/00") }},
	// The successor of a regular key, which a single-key range must exclude.
	{"with a zero byte", 6, func(g *Generator, group int) (key, end []byte) {
		return append(g.regularKey(group), 0), nil
	}, func(key, _ []byte) bool { return bytes.HasSuffix(key, []byte{0}) }},
	{"the first of the group", 3, func(g *Generator, group int) (key, end []byte) {
		return []byte(g.groupName(group) + "/"), nil
	}, func(key, _ []byte) bool { return bytes.HasSuffix(key, []byte{'/'}) }},
	{"the last of the group", 3, func(g *Generator, group int) (key, end []byte) {
		return []byte(g.groupName(group) + "/\xff"), nil
	}, func(key, _ []byte) bool { return bytes.HasSuffix(key, []byte{0xff}) }},
	{"long", 3, func(g *Generator, group int) (key, end []byte) {
		return append(g.regularKey(group), bytes.Repeat([]byte{'k'}, longKeyBytes-g.rng.Intn(2))...), nil
	}, func(key, _ []byte) bool { return len(key) >= longKeyBytes }},
	{"empty", 1, func(*Generator, int) (key, end []byte) { return nil, nil }, func(key, _ []byte) bool { return len(key) == 0 }},
}

func (g *Generator) key(group int) []byte {
	key, _ := keys.draw(g, group)
	return key
}

func (g *Generator) regularKey(group int) []byte {
	return fmt.Appendf(nil, "%s/%02d", g.groupName(group), g.rng.Intn(g.mix.Keys))
}

var spans = keyForms{
	{"all of a prefix", 40, (*Generator).wholeGroup, func(key, end []byte) bool {
		return bytes.HasSuffix(key, []byte{'/'}) && bytes.HasSuffix(end, []byte{'0'})
	}},
	{"some", 40, func(g *Generator, group int) (key, end []byte) {
		key, end = g.regularKey(group), g.regularKey(group)
		if bytes.Compare(key, end) > 0 {
			key, end = end, key
		}
		return key, append(end, 0)
	}, func(key, end []byte) bool { return bytes.Compare(key, end) < 0 }},
	{"one key, without an end", 10, func(g *Generator, group int) (key, end []byte) {
		return g.regularKey(group), nil
	}, func(_, end []byte) bool { return len(end) == 0 }},
	{"one key, with an end", 4, func(g *Generator, group int) (key, end []byte) {
		key = g.regularKey(group)
		return key, append(slices.Clone(key), 0)
	}, func(key, end []byte) bool { return bytes.Equal(append(slices.Clone(key), 0), end) }},
	{"from a key on", 10, func(g *Generator, group int) (key, end []byte) {
		if !g.isLastGroup(group) {
			return g.regularKey(group), []byte(g.groupName(group) + "0")
		}
		return g.regularKey(group), []byte{0}
	}, func(_, end []byte) bool { return bytes.Equal(end, []byte{0}) }},
	{"nothing, as the end is the key", 2, func(g *Generator, group int) (key, end []byte) {
		key = g.regularKey(group)
		return key, key
	}, func(key, end []byte) bool { return bytes.Equal(key, end) }},
	{"reversed", 2, func(g *Generator, group int) (key, end []byte) {
		return g.regularKey(group), []byte(g.groupName(group) + "/")
	}, func(key, end []byte) bool { return len(end) > 1 && bytes.Compare(key, end) > 0 }},
	{"without a key", 1, func(g *Generator, group int) (key, end []byte) {
		return nil, []byte(g.groupName(group) + "0")
	}, func(key, end []byte) bool { return len(key) == 0 && len(end) > 0 }},
}

func (g *Generator) wholeGroup(group int) (key, end []byte) {
	return []byte(g.groupName(group) + "/"), []byte(g.groupName(group) + "0")
}

func (g *Generator) span(group int) (key, end []byte) { return spans.draw(g, group) }
