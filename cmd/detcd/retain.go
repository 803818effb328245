package main

import (
	"fmt"
	"strings"

	"github.com/detcd/detcd/cmd/internal/parse"
	"github.com/detcd/detcd/netio/config"
)

// minUnitlessRetainBytes is the smallest number without a unit that counts as bytes: one WAL
// segment. A smaller one retains almost nothing, and was probably meant as seconds (up to two
// years).
const minUnitlessRetainBytes = 64 << 20

// parseRetainLog parses --retain-log: a duration, a size, or both.
func parseRetainLog(text string) (r config.Retained, err error) {
	if text == "" {
		return r, nil
	}
	for part := range strings.SplitSeq(text, ",") {
		part = strings.TrimSpace(part)
		age, errTime := parse.Duration(part)
		size, errSize := parse.SizeFrom(part, minUnitlessRetainBytes)
		switch {
		case errTime == nil && age > 0 && r.For == 0:
			r.For = age
		case errTime != nil && errSize == nil && size > 0 && size < 1<<62 && r.Bytes == 0:
			r.Bytes = size
		default:
			return r, fmt.Errorf("--retain-log=%q: expected a duration (24h), a size (10GiB), or "+
				"both (24h,10GiB)", text)
		}
	}
	return r, nil
}
