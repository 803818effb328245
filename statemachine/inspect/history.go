package inspect

import (
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/statemachine/mvcc"
	"github.com/detcd/detcd/statemachine/store"
)

var markHistoryPaged = mark.New("the history of a key is told in parts")

// HistoryQuery is the request of History.
type HistoryQuery struct {
	Key []byte
	// Before selects the versions written before this revision. 0 selects all.
	Before int64
	// Limit limits the number of versions, and Bytes their approximate size. A result has at least
	// one version if any exists, and never splits the versions of one transaction.
	Limit, Bytes int
	// KeysOnly omits the values.
	KeysOnly bool
}

// HistoryEntry is one version of a key, or a tombstone.
type HistoryEntry struct {
	// KeyValue shares the stored bytes. A tombstone has only the key and the mod revision.
	*mvccpb.KeyValue
	Deleted bool
	Author  *store.Author // nil if none was recorded
}

// History returns the readable versions of a key, newest first, and whether there are older ones.
// The readable versions are those after the compact revision, and the one that is visible at it.
// History may wait for the disk. Its error is a store.ValueError.
func History(v *mvcc.View, q HistoryQuery) (entries []HistoryEntry, more bool, err error) {
	size := 0
	for ver := v.LastBefore(q.Key, q.Before); ver != nil; ver = v.Prev(ver) {
		kv := ver.Fields()
		oldest := kv.Mod <= v.CompactRevision()
		if oldest && kv.Number == 0 { // members remove this tombstone at different times
			break
		}
		if q.KeysOnly {
			kv.Value = nil
			size += kv.Size()
		} else {
			size += ver.Size()
		}
		size += mvcc.VersionOverhead
		n := len(entries)
		if n > 0 && (n >= q.Limit || size > q.Bytes) && kv.Mod != entries[n-1].ModRevision {
			markHistoryPaged.Hit()
			return entries, true, nil
		}
		e := HistoryEntry{
			KeyValue: kv.Message(),
			Deleted:  kv.Number == 0,
			Author:   ver.Signature().Author(),
		}
		if !q.KeysOnly && ver.External() {
			e.KeyValue, err = v.KeyValue(ver)
			if err != nil {
				return nil, false, err
			}
		}
		entries = append(entries, e)
		if oldest {
			break
		}
	}
	return entries, false, nil
}
