package etcddb_test

import (
	"bytes"
	"fmt"
	"io"
	"testing"

	"github.com/detcd/detcd/node/backup/etcddb"
	"github.com/detcd/detcd/statemachine"
	statemachinestore "github.com/detcd/detcd/statemachine/store"
)

type countingReader struct {
	io.ReaderAt
	bytes int
}

func (c *countingReader) ReadAt(p []byte, at int64) (int, error) {
	c.bytes += len(p)
	return c.ReaderAt.ReadAt(p, at)
}

// A shadow reads a file in thousands of pieces, each from where the last has ended.
func TestFile_StoredBeginsAnywhereAndReadsNoEarlierPages(t *testing.T) {
	s := newStore(t, 5)
	for i := range 3000 {
		s.put(fmt.Sprint("k", i%17), bytes.Repeat([]byte{'v'}, 500))
	}
	file := save(t, s.Publish(), 4096)
	in := &countingReader{ReaderAt: bytes.NewReader(file)}
	f, err := etcddb.Open(in, int64(len(file)))
	if err != nil {
		t.Fatal(err)
	}
	for from := int64(2); from <= s.Revision(); from += 7 {
		var first int64
		in.bytes = 0
		_ = f.Stored(statemachinestore.Revision{Main: from}, func(s statemachine.Stored) error {
			first = s.Main
			return io.EOF
		})
		if first != from || in.bytes > 8*4096 {
			t.Fatalf("from %d it begins with %d, after %d bytes", from, first, in.bytes)
		}
	}
}
