package inspect

import (
	"bytes"
	"strconv"

	"github.com/detcd/detcd/statemachine/mvcc"
	"github.com/detcd/detcd/statemachine/store"
)

// maxKeyBytes limits the total length of the keys in a FindResult, as keys can be very long.
const maxKeyBytes = 1 << 20

// FindQuery is the request of Find.
type FindQuery struct {
	Pattern Pattern
	Prefix  []byte // only keys with this prefix
	From    []byte // only keys from this one on
	Limit   int    // the maximum number of matches
	Deleted bool   // include deleted keys that still have an uncompacted version
	Locks   bool   // only the keys of locks and elections
}

// FindResult is the result of Find.
type FindResult struct {
	// Keys are the matches in key order.
	Keys []Match
	// Next is the key at which to continue, or nil if the search is complete.
	Next []byte
	// Searched is the number of keys visited.
	Searched int64
}

// Match is a key that Find matched. A deleted key has only Key, and its deletion's revision in Mod.
type Match struct {
	Key         []byte
	Create, Mod int64
	Number      int64 // etcd's version field: the number of writes since the key was created
	Bytes       int64 // of the current version, as the quota counts them
	Lease       int64
	Deleted     bool
}

// Find searches the keys in the permitted ranges for a pattern. It visits at least one key.
func Find(v *mvcc.View, permitted Filter, q *FindQuery, proceed ContinueFunc) (res FindResult) {
	p := progress{proceed: proceed}
	bounds := prefixRange(q.Prefix)
	bounds.Start = max(bounds.Start, string(q.From))
	var buf []byte
	keyBytes := 0
	for _, r := range permitted(bounds) {
		var live, deleted mvcc.KeyScanner
		live.Start(&v.Reader, mvcc.Live, r, false)
		if q.Deleted {
			deleted.Start(&v.Reader, mvcc.Deleted, r, false)
		}
		for keys := mvcc.FirstOf(&live, &deleted); keys != nil; keys = mvcc.FirstOf(&live, &deleted) {
			if p.cancelled || len(res.Keys) == q.Limit || keyBytes >= maxKeyBytes {
				res.Searched = p.visited
				res.Next = keys.Key()
				return res
			}
			p.visitComparing(q.Pattern.cost(keys.Key()))
			var matched bool
			matched, buf = q.Pattern.match(keys.Key(), buf)
			newest := keys.Next()
			if !matched {
				continue
			}
			if m, ok := newMatch(v, newest); ok && (!q.Locks || m.isLock()) {
				res.Keys = append(res.Keys, m)
				keyBytes += len(m.Key)
			}
		}
	}
	res.Searched = p.visited
	return res
}

// newMatch describes a key. It returns false for a deleted key whose versions are all compacted.
func newMatch(v *mvcc.View, newest *store.Version) (Match, bool) {
	ver, rev, tombstone := v.Visible(newest)
	kv := ver.Fields()
	if tombstone {
		return Match{Key: kv.Key, Mod: rev, Deleted: true}, rev > v.CompactRevision()
	}
	size := mvcc.VersionBytes(ver) + mvcc.KeyOverhead
	return Match{
		Key: kv.Key, Create: kv.Create, Mod: rev, Number: kv.Number, Bytes: size, Lease: kv.Lease,
	}, true
}

// isLock reports whether the key's last segment is its lease in hexadecimal. The Lock and Election
// services and etcd's client library name their keys so.
func (m *Match) isLock() bool {
	if m.Lease == 0 {
		return false
	}
	suffix := strconv.AppendInt(append(make([]byte, 0, 18), '/'), m.Lease, 16)
	return bytes.HasSuffix(m.Key, suffix)
}
