package mvcc

import (
	"bytes"

	"github.com/detcd/detcd/statemachine/auth"
)

// Span is a range of keys, as the key and range_end fields of the API define it.
type Span struct {
	start, end []byte
	point      bool // only the key start
	open       bool // no upper bound
}

// NewSpan interprets key and rangeEnd as etcd does. An empty rangeEnd means the single key. One
// zero byte means all keys from key on. Otherwise the span is empty if rangeEnd is not above key.
func NewSpan(key, rangeEnd []byte) Span {
	switch {
	case len(rangeEnd) == 0:
		return Span{start: key, point: true}
	case len(rangeEnd) == 1 && rangeEnd[0] == 0:
		return Span{start: key, open: true}
	}
	return Span{start: key, end: rangeEnd}
}

func spanOf(r auth.Range) Span {
	return Span{start: []byte(r.Start), end: []byte(r.End), open: r.End == ""}
}

// AllKeys returns the span that contains every key.
func AllKeys() Span { return Span{open: true} }

// Contains reports whether key is in the span.
func (s Span) Contains(key []byte) bool {
	if s.point {
		return bytes.Equal(key, s.start)
	}
	return bytes.Compare(key, s.start) >= 0 && !s.endsBefore(key)
}

// endsBefore reports whether key is beyond the upper bound. s must not be a single key.
func (s Span) endsBefore(key []byte) bool { return !s.open && bytes.Compare(key, s.end) >= 0 }
