package mvcc

import (
	"fmt"
	"slices"
	"testing"

	"github.com/detcd/detcd/statemachine/store"
)

// put writes a key in the open transaction.
func put(ks *Keyspace, key, value string) {
	ks.Put(&store.KeyValue{Key: []byte(key), Value: []byte(value), Mod: ks.Revision() + 1})
}

// A cursor returns all versions in revision order.
func TestCursor_RevisionOrder(t *testing.T) {
	ks := New(store.New())
	var want []store.Revision
	for i := range 40 { // key order differs from revision order, and each revision has two writes
		put(ks, fmt.Sprint("k", i*17%40), "")
		put(ks, fmt.Sprint("l", i*11%40), "")
		ks.Commit()
		rev := ks.Revision()
		want = append(want, store.Revision{Main: rev}, store.Revision{Main: rev, Sub: 1})
	}
	ks.Delete([]byte("k0")) // the first key written
	ks.Commit()
	ks.Compact(ks.Revision())
	want = append(want[1:], store.Revision{Main: ks.Revision()})
	v := ks.Publish()
	c := v.Cursor()
	for range 3 { // also after a rewind
		var got []store.Revision
		for ver := c.Next(); ver != nil; ver = c.Next() {
			got = append(got, ver.Revision())
		}
		if !slices.Equal(got, want) {
			t.Fatalf("got %v, want %v", got, want)
		}
		c.Rewind()
	}
}
