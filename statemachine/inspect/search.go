package inspect

import (
	"bytes"

	"github.com/detcd/detcd/statemachine/auth"
	"github.com/detcd/detcd/statemachine/mvcc"
)

const (
	// checkInterval is the number of short keys and versions that a search visits between two calls
	// of its ContinueFunc. That takes tens of microseconds.
	checkInterval = 1 << 10
	// bytesPerKey is the memory that a search reads for one key: two CPU cache lines.
	bytesPerKey = 128
)

// ContinueFunc is called periodically during a search. It may block, and cancels the search by
// returning false. A nil ContinueFunc never cancels.
type ContinueFunc func() bool

// Filter returns the parts of a range that the caller may read. A search skips the other parts,
// which is cheaper than checking each key.
type Filter func(auth.Range) auth.Ranges

// SearchCost estimates the bytes of memory that Find or Usage reads under a prefix. They read a
// little of each key, and no value.
func SearchCost(v *mvcc.View, prefix []byte) int64 {
	r := prefixRange(prefix)
	return int64(v.Count(mvcc.Live, r)+v.Count(mvcc.Deleted, r)) * bytesPerKey
}

// progress counts the work of a search, and tracks its cancellation.
type progress struct {
	proceed   ContinueFunc
	visited   int64
	unchecked int64 // bytes of work since the last check
	cancelled bool
}

// visit counts one key or version.
func (p *progress) visit() { p.visitComparing(0) }

// visitComparing counts one key, for which the search compares up to so many bytes.
func (p *progress) visitComparing(bytes int64) {
	p.visited++
	p.unchecked += max(bytes, bytesPerKey)
	if p.unchecked >= checkInterval*bytesPerKey {
		p.unchecked = 0
		p.checkCancelled()
	}
}

func (p *progress) checkCancelled() {
	if p.proceed != nil && !p.cancelled {
		p.cancelled = !p.proceed()
	}
}

// prefixRange returns the range of all keys with a prefix.
func prefixRange(prefix []byte) auth.Range {
	end := prefix
	for len(end) > 0 && end[len(end)-1] == 0xff { // not bytes.TrimRight, which decodes UTF-8
		end = end[:len(end)-1]
	}
	if len(end) == 0 {
		return auth.Range{Start: string(prefix)}
	}
	end = bytes.Clone(end)
	end[len(end)-1]++
	return auth.Range{Start: string(prefix), End: string(end)}
}
