//go:build unix

package main

import (
	"os"
	"path/filepath"
	"testing"
)

// A fault that does nothing would let every run pass.
func TestBucket_FaultsStopWritesAndLoseNothing(t *testing.T) {
	b, err := newBucket(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	write := func(name string) error {
		dir := filepath.Join(b.path(), "history")
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return err
		}
		return os.WriteFile(filepath.Join(dir, name), nil, 0o600)
	}
	troubles := map[string]func() error{"away": b.unmount, "protected": b.makeReadOnly}
	if os.Getuid() == 0 {
		delete(troubles, "protected")
	}
	for name, trouble := range troubles {
		if err := write("before " + name); err != nil {
			t.Fatal(err)
		}
		if err := trouble(); err != nil {
			t.Fatal(err)
		}
		if write(name) == nil {
			t.Errorf("a bucket that is %s is written", name)
		}
		if err := b.heal(); err != nil {
			t.Fatal(err)
		}
	}
	if left, err := os.ReadDir(filepath.Join(b.path(), "history")); len(left) != len(troubles) {
		t.Errorf("the bucket has %v, error %v", left, err)
	}
}
