package values

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/store"
)

// A stored form that was damaged before the stream's checksum covered it is refused, whether it is
// plain, compressed or a delta, and current or old.
func TestStored_TheReceiverVerifiesEachValue(t *testing.T) {
	newFiles := func() (*Files, store.External) {
		f, err := Open(world.NewDisk(), wal.Identity{Cluster: 1, Member: 1}, Options{})
		if err != nil {
			t.Fatal(err)
		}
		return f, store.External{From: 10, Files: f, FilesAllowed: true}
	}
	files, outside := newFiles()
	m := statemachine.New()
	m.SetExternal(outside)
	const versions = 10
	for i := uint64(1); i <= versions; i++ {
		value := fmt.Append(nil, strings.Repeat("ab", 500), i)
		put := &pb.PutRequest{Key: []byte("k"), Value: value}
		if i == 1 {
			put.Key = []byte("the base of no delta")
		}
		m.Apply(i, 1, &logentry.Proposal{
			Origin:   logentry.Origin{Proposer: 1, Incarnation: 1, Sequence: i},
			Requests: []*pb.InternalRaftRequest{{Put: put}},
		}, false)
	}
	for _, r := range m.Replaced() {
		kv, newer, _ := r.Read()
		pieces, _, _ := files.Write([]Value{{KeyValue: kv, DeltaBase: newer}}, false)
		m.MarkDelta(r, pieces[0])
	}
	for i, u := range m.Unwritten(0, 1<<20) {
		pieces, _, _ := files.Write([]Value{{KeyValue: u.KeyValue}}, i == 0)
		m.Written([]store.Unwritten{u}, pieces)
	}
	for damaged := 0; damaged <= versions; damaged++ {
		stream := m.Publish().Snapshot()
		read, n := files.StoredReader(true), 0
		stream.ReadStored = func(p store.Extent) ([]byte, error) {
			stored, err := read(p)
			if n++; n == damaged {
				stored[len(stored)-2] ^= 1
			}
			return stored, err
		}
		received, outside := newFiles()
		restorer := statemachine.NewRestorer(format.Newest, outside)
		restorer.AcceptStored(received)
		_, err := io.Copy(restorer, stream)
		if err == nil {
			_, err = restorer.Finish()
		}
		if damaged == 0 && err != nil ||
			damaged > 0 && !errors.Is(err, statemachine.ErrStoredValue) {
			t.Errorf("with version %d damaged: %v", damaged, err)
		}
	}
}
