// Package auth keeps the ranges of keys that permissions name: joined, and in order. It also
// decodes password hashes. It is pure, and knows no users.
package auth

import (
	"cmp"
	"slices"
	"sort"
)

// Range is a range of keys: those from Start on and before End. An empty End means that there is none.
type Range struct{ Start, End string }

// RangeOf reads a range as the API writes it: end is empty for a single key, and "\0" for all keys from key on.
func RangeOf(key, end string) Range {
	switch end {
	case "":
		return Range{key, key + "\x00"}
	case "\x00":
		return Range{Start: key}
	}
	return Range{key, end}
}

// Ranges are ranges in the order of their starts. No two of them have a key in common, or touch.
type Ranges []Range

// Join joins ranges, in any order, into Ranges that hold the same keys. Those without a key are left out.
func Join(list []Range) Ranges {
	sorted := slices.Clone(list)
	slices.SortFunc(sorted, func(a, b Range) int { return cmp.Compare(a.Start, b.Start) })
	merged := Ranges{}
	for _, r := range sorted {
		if r.End != "" && r.End <= r.Start {
			continue
		}
		last := len(merged) - 1
		if last < 0 || merged[last].End != "" && merged[last].End < r.Start {
			merged = append(merged, r)
			continue
		}
		if end := &merged[last].End; *end != "" && (r.End == "" || r.End > *end) {
			*end = r.End
		}
	}
	return merged
}

// Reach finds the range that a key is in, and returns its End. It takes time logarithmic in the
// number of ranges, and no memory.
func Reach[K string | []byte](s Ranges, key K) (end string, ok bool) {
	after := sort.Search(len(s), func(i int) bool { return s[i].Start > string(key) })
	if after == 0 {
		return "", false
	}
	end = s[after-1].End
	if end != "" && end <= string(key) {
		return "", false
	}
	return end, true
}
