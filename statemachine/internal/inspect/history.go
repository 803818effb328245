package inspect

import (
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/detcd/detcd/mark"
	"github.com/detcd/detcd/statemachine/internal/mvcc"
	"github.com/detcd/detcd/statemachine/store"
)

// Past is one version of a key, or its deletion.
type Past struct {
	// KeyValue has of a deletion only the key and the revision. It shares the stored bytes.
	*mvccpb.KeyValue
	Deleted bool
	Author  *store.Author // nil: nobody has noted it
}

// PastQuery asks for versions of a key.
type PastQuery struct {
	Key []byte
	// Before is the revision that all of them were made before; 0: any.
	Before int64
	// Most bounds how many there are, and Bytes about how much they take. There is one at least, and
	// all that one transaction has made come together.
	Most, Bytes int
	// KeysOnly leaves the values out.
	KeysOnly bool
}

var markPastCut = mark.New("the history of a key is told in parts")

// Past returns the versions of a key that can still be read, newest first, and whether there are older
// ones. These are all since the compacted revision, and what there was at that. It may wait for the
// disk; its error is a ValueError.
func History(v *mvcc.View, q PastQuery) (found []Past, more bool, err error) {
	size := 0
	for ver := v.LastBefore(q.Key, q.Before); ver != nil; ver = v.Prev(ver) {
		f := ver.Fields()
		atCompacted := f.Mod <= v.CompactRevision()
		if atCompacted && f.Number == 0 { // members forget it at different times
			break
		}
		if q.KeysOnly {
			f.Value = nil
			size += f.Size()
		} else {
			size += ver.Size()
		}
		size += mvcc.VersionOverhead
		if n := len(found); n > 0 && (n >= q.Most || size > q.Bytes) && f.Mod != found[n-1].ModRevision {
			markPastCut.Hit()
			return found, true, nil
		}
		one := Past{KeyValue: f.Message(), Deleted: f.Number == 0, Author: ver.Signature().Author()}
		if !q.KeysOnly && ver.Outside() {
			if one.KeyValue, err = v.KeyValue(ver); err != nil {
				return nil, false, err
			}
		}
		if found = append(found, one); atCompacted {
			break
		}
	}
	return found, false, nil
}
