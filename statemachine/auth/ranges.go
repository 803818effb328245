// Package auth merges and searches the key ranges of permissions, and decodes password hashes. It
// has no state.
package auth

import (
	"cmp"
	"slices"
	"sort"
)

// Range is the key range [Start, End). An empty End means no upper bound.
type Range struct{ Start, End string }

// RangeOf converts an API range: end is empty for a single key, and "\0" for all keys from key on.
func RangeOf(key, end string) Range {
	switch end {
	case "":
		return Range{key, key + "\x00"}
	case "\x00":
		return Range{Start: key}
	}
	return Range{key, end}
}

// Ranges are sorted ranges that neither overlap nor touch.
type Ranges []Range

// Join merges ranges, in any order, into Ranges with the same keys. It drops empty ranges.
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

// EndOf returns the End of the range that contains key. It takes logarithmic time, and does not
// allocate.
func EndOf[K string | []byte](s Ranges, key K) (end string, ok bool) {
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
