package inspect

import (
	"bytes"
	"strings"
	"unicode/utf8"

	"github.com/detcd/detcd/statemachine/internal/mvcc"
	"github.com/detcd/detcd/statemachine/store"
)

// Pattern is what keys are searched for.
type Pattern struct {
	text []byte
	// whole: the text is a whole key, with * for any text and ? for any character. Else it is a part.
	whole, ignoreCase bool
}

// NewPattern makes a pattern. ignoreCase has it take capital letters as small ones.
func NewPattern(text string, ignoreCase bool) Pattern {
	if ignoreCase {
		text = strings.ToLower(text)
	}
	return Pattern{[]byte(text), strings.ContainsAny(text, "*?"), ignoreCase}
}

// Fits says whether a key fits the pattern.
func (p *Pattern) Fits(key []byte) bool {
	fits, _ := p.fits(key, nil)
	return fits
}

// fits says whether a key fits the pattern. What it returns as room is for the next key.
func (p *Pattern) fits(key, room []byte) (fits bool, _ []byte) {
	if p.ignoreCase {
		room = appendLower(room[:0], key)
		key = room
	}
	if p.whole {
		return fitsWhole(p.text, key), room
	}
	return bytes.Contains(key, p.text), room
}

// appendLower appends a key with small letters. A key that is no text has only its ASCII changed.
func appendLower(b, key []byte) []byte {
	from, ascii := len(b), true
	for _, c := range key {
		if 'A' <= c && c <= 'Z' {
			c += 'a' - 'A'
		}
		ascii = ascii && c < utf8.RuneSelf
		b = append(b, c)
	}
	if !ascii && utf8.Valid(key) {
		return append(b[:from], bytes.ToLower(key)...)
	}
	return b
}

// fitsWhole goes back to the last * only. So it takes no longer than the product of the two lengths,
// whatever the pattern is.
func fitsWhole(pattern, key []byte) bool {
	p, k := 0, 0
	star, goOn := -1, 0 // the last *, and where in the key goes on what comes after it
	for k < len(key) {
		switch {
		case p < len(pattern) && pattern[p] == '*':
			star, goOn = p, k
			p++
		case p < len(pattern) && pattern[p] == '?':
			_, size := utf8.DecodeRune(key[k:])
			p, k = p+1, k+size
		case p < len(pattern) && pattern[p] == key[k]:
			p, k = p+1, k+1
		case star >= 0:
			_, size := utf8.DecodeRune(key[goOn:])
			goOn += size
			p, k = star+1, goOn
		default:
			return false
		}
	}
	return len(bytes.Trim(pattern[p:], "*")) == 0
}

// FindQuery searches for keys.
type FindQuery struct {
	Pattern Pattern
	Prefix  []byte // only keys that begin so
	From    []byte // only keys from here on
	Limit   int    // how many the answer has at most
	Deleted bool   // deleted keys, too, as far as they can be read
}

// Findings are the keys that were found, in their order.
type Findings struct {
	Keys []Found
	// Next is the key with which the search goes on; nil: all were looked at.
	Next []byte
	// Searched is how many were looked at.
	Searched int64
}

// Found is a key. Of a deleted one there is only the revision of its deletion.
type Found struct {
	Key         []byte
	Create, Mod int64
	Number      int64 // how often it was written
	Bytes       int64 // of the newest version, as in View.Sizes
	Deleted     bool
}

// foundBytes is how long the names in an answer get, together: keys may be very long.
const foundBytes = 1 << 20

// Find searches for keys that the caller may read. It looks at one at least.
func Find(v *mvcc.View, readable Filter, q *FindQuery, goOn GoOn) (f Findings) {
	s := searching{goOn: goOn}
	whole := rangeOfPrefix(q.Prefix)
	whole.Start = max(whole.Start, string(q.From))
	var room []byte
	names := 0
	for _, r := range readable(whole) {
		var live, dead mvcc.KeyScanner
		live.Start(&v.Reader, mvcc.Live, r, false)
		if q.Deleted {
			dead.Start(&v.Reader, mvcc.Deleted, r, false)
		}
		for first := mvcc.FirstOf(&live, &dead); first != nil; first = mvcc.FirstOf(&live, &dead) {
			if f.Searched = s.looked; s.ended || len(f.Keys) == q.Limit || names >= foundBytes {
				f.Next = first.Key()
				return f
			}
			s.look()
			fits := false
			if fits, room = q.Pattern.fits(first.Key(), room); !fits {
				first.Next()
				continue
			}
			if found, readable := found(v, first.Next()); readable {
				f.Keys = append(f.Keys, found)
				names += len(found.Key)
			}
		}
	}
	f.Searched = s.looked
	return f
}

// found is false for a deleted key of which nothing can be read any more.
func found(v *mvcc.View, newest *store.Version) (Found, bool) {
	ver, main, deletion := v.Visible(newest)
	f := ver.Fields()
	if deletion {
		return Found{Key: f.Key, Mod: main, Deleted: true}, main > v.CompactRevision()
	}
	return Found{Key: f.Key, Create: f.Create, Mod: main, Number: f.Number, Bytes: mvcc.VersionBytes(ver) + mvcc.KeyOverhead}, true
}
