package main

import (
	"testing"

	"pgregory.net/rapid"
)

// shortKeys are all keys of one to three of a few bytes, the first and the last among them.
func shortKeys() (keys []string) {
	letters := []string{"\x00", "a", "b", "\xff"}
	for _, a := range letters {
		keys = append(keys, a)
		for _, b := range letters {
			keys = append(keys, a+b)
			for _, c := range letters {
				keys = append(keys, a+b+c)
			}
		}
	}
	return keys
}

func (r keyRange) has(key string) bool { return r.from <= key && (r.to == "" || key < r.to) }

// What is left of a range without others holds the keys of the range that none of them has: looked up key by key.
func TestSpan_Without(t *testing.T) {
	keys := shortKeys()
	drawn := rapid.Custom(func(t *rapid.T) keyRange {
		key := rapid.SampledFrom(keys).Draw(t, "key")
		return newKeyRange(key, rapid.SampledFrom(append([]string{""}, keys...)).Draw(t, "end"))
	})
	rapid.Check(t, func(t *rapid.T) {
		r, others := drawn.Draw(t, "range"), rapid.SliceOfN(drawn, 0, 5).Draw(t, "others")
		left := r.subtract(others)
		for _, key := range keys {
			want := r.has(key)
			for _, o := range others {
				want = want && !o.has(key)
			}
			got := 0
			for _, l := range left {
				if l.has(key) {
					got++
				}
			}
			if want != (got == 1) || got > 1 {
				t.Fatalf("%q is %d times in %q, which is %q without %q", key, got, left, r, others)
			}
		}
		for _, l := range left {
			if p := l.permission(); l.empty() || newKeyRange(string(p.Key), string(p.RangeEnd)) != l {
				t.Fatalf("%q becomes %q", l, p)
			}
		}
	})
}
