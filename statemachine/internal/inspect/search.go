package inspect

import (
	"bytes"

	"github.com/detcd/detcd/statemachine/auth"
	"github.com/detcd/detcd/statemachine/internal/mvcc"
)

// A search looks at all keys of a range, and answers with little. It may take long, so it asks whoever
// wants the answer, again and again, whether it is to go on. It knows no time itself.

// GoOn is asked each searchStep keys and versions. It may wait, and has the search end by false. Nil
// never does.
type GoOn func() bool

// searchStep takes some ten microseconds.
const searchStep = 1 << 10

// searching is what all searches have.
type searching struct {
	goOn   GoOn
	looked int64
	ended  bool // by goOn
}

// look counts a key or a version.
func (s *searching) look() {
	if s.looked++; s.looked%searchStep == 0 {
		s.ask()
	}
}

func (s *searching) ask() {
	if s.goOn != nil && !s.ended {
		s.ended = !s.goOn()
	}
}

// SearchWeight is about how many bytes of memory a search below a prefix looks at: some of each key,
// and nothing of the values.
func SearchWeight(v *mvcc.View, prefix []byte) int64 {
	r := rangeOfPrefix(prefix)
	return int64(v.Count(mvcc.Live, r)+v.Count(mvcc.Deleted, r)) * searchedBytes
}

// searchedBytes is what is looked at for a key: two lines of the processor's cache.
const searchedBytes = 128

// rangeOfPrefix is the range of all keys that begin so.
func rangeOfPrefix(prefix []byte) auth.Range {
	end := prefix
	for len(end) > 0 && end[len(end)-1] == 0xff { // not TrimRight, which reads UTF-8
		end = end[:len(end)-1]
	}
	if len(end) == 0 {
		return auth.Range{Start: string(prefix)}
	}
	end = bytes.Clone(end)
	end[len(end)-1]++
	return auth.Range{Start: string(prefix), End: string(end)}
}

type Filter func(auth.Range) auth.Ranges
