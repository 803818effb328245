package bucket

import (
	"fmt"
	"os"
	"slices"
	"testing"
)

func TestDirectory_ListsInBatches(t *testing.T) {
	d := open(t, t.TempDir(), Options{}).store.(*dirStore)
	var all, got []string
	for i := range 1100 {
		all = append(all, fmt.Sprintf("%04d", i))
		check(t, os.WriteFile(d.path(all[i]), nil, 0o600))
	}
	l := dirListing{dirStore: d, after: all[9], batch: 3, visit: func(key string, _ int64) bool {
		got = append(got, key)
		return true
	}}
	first, err := l.scan("", "", l.batch)
	if err != nil || !slices.Equal(first, all[10:13]) {
		t.Errorf("the first batch: %v, %v", first, err)
	}
	_, err = l.walk("")
	if err != nil || !slices.Equal(got, all[10:]) {
		t.Errorf("%d keys, %v", len(got), err)
	}
}
