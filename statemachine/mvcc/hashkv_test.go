package mvcc

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"strings"
	"testing"

	"github.com/detcd/detcd/statemachine/store"
)

// Rows below and above hashBatchBytes give the CRC of their concatenation.
func TestHashKV_DoesNotDependOnBatches(t *testing.T) {
	ks := New(store.New())
	rows := []byte("key")
	for i := range 300 {
		key := fmt.Sprint("k", i%7)
		put(ks, key, strings.Repeat("v", i*i*i%(hashBatchBytes*5/4)))
		ks.Commit()
		rows = binary.BigEndian.AppendUint64(rows, uint64(ks.Revision()))
		rows = binary.BigEndian.AppendUint64(append(rows, '_'), 0)
		rows = append(rows, ks.Current([]byte(key)).KV()...)
		v := ks.Publish()
		got, _, err := v.HashKV(0, 0)
		if want := crc32.Checksum(rows, castagnoli); got != want || err != nil {
			t.Fatalf("%d rows: hash %x, error %v; want %x", i+1, got, err, want)
		}
	}
}
