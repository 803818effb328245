package show

import "github.com/pmezard/go-difflib/difflib"

// windowLines is how many lines are compared at a time if the output is truncated anyway. The diff
// takes quadratic time.
const windowLines = 500

// nextWindow skips the equal lines at the start of two texts, except for context, and returns the
// part to compare next: before[from:toBefore] and after[from:toAfter]. It ends at a place where
// both texts are aligned, or at their ends.
func nextWindow(before, after []string) (from, toBefore, toAfter int) {
	for from < min(len(before), len(after)) && before[from] == after[from] {
		from++
	}
	from = max(0, from-contextLines)
	for size := windowLines; from+size < max(len(before), len(after)); size *= 2 {
		a := before[from:min(len(before), from+size)]
		b := after[from:min(len(after), from+size)]
		blocks := difflib.NewMatcher(a, b).GetMatchingBlocks()
		if len(blocks) < 2 { // the last block is an empty sentinel
			continue
		}
		last := blocks[len(blocks)-2]
		if last.A+last.B > 0 { // more than the leading context matches
			return from, from + last.A + last.Size, from + last.B + last.Size
		}
	}
	return from, len(before), len(after)
}
