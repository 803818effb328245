package mvcc

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/statemachine/store"
	"github.com/detcd/detcd/statemachine/store/storetest"
)

// memoryFile is a value file in memory. A piece's offset is its index.
type memoryFile [][]byte

func (f *memoryFile) ReadExtent(at store.Extent, _ int, _ func() ([]byte, error)) ([]byte, error) {
	return (*f)[at.Offset], nil
}

// flush moves all of the store's values to the file.
func (f *memoryFile) flush(s *store.Store) {
	values := s.Unwritten(0, math.MaxInt32)
	pieces := make([]store.Extent, len(values))
	for i, v := range values {
		pieces[i] = store.Extent{File: 1, Offset: int64(len(*f)), Bytes: 1}
		*f = append(*f, v.KeyValue)
	}
	s.Written(values, pieces)
}

// Values are sorted correctly even if they differ only after the prefixes that a sort keeps.
func TestRange_SortsValuesWithEqualPrefixes(t *testing.T) {
	const count = 40
	size := 2 * prefixBudget.Get() / count
	var file memoryFile
	s := store.New()
	s.SetExternal(store.External{From: 1, Files: storetest.Files(file.ReadExtent),
		FilesAllowed: true})
	ks := New(s)
	var values []string
	for i := range count {
		value := fmt.Sprint(i%3, strings.Repeat("v", size), i*7%11)
		values = append(values, value[:len(value)-i%4])
		put(ks, fmt.Sprint("k", i), values[i])
		ks.Commit()
	}
	file.flush(s)
	v := ks.Publish()
	res, err := v.Range(&pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l"),
		SortTarget: pb.RangeRequest_VALUE, SortOrder: pb.RangeRequest_ASCEND})
	if err != nil {
		t.Fatal(err)
	}
	err = res.Load()
	if err != nil {
		t.Fatal(err)
	}
	slices.Sort(values)
	for i, kv := range res.keyValues() {
		if string(kv.Value) != values[i] {
			t.Fatalf("%s is at index %d", kv.Key, i)
		}
	}
	kept := 0
	for _, prefix := range newValueComparer(s, res.versions, nil).prefixes {
		kept += len(prefix)
	}
	if kept == 0 || kept > prefixBudget.Get() {
		t.Errorf("the sort keeps %d bytes", kept)
	}
}
