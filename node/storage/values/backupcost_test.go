package values

import (
	"fmt"
	"io"
	"math/rand/v2"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/storage/wal"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/store"
)

// BenchmarkFullBackup measures the stream of a full backup, without the bucket's compression. It
// verifies only the values that the process has not verified before.
func BenchmarkFullBackup(b *testing.B) {
	const total = 64 << 20
	for _, size := range []int{4 << 10, 64 << 10} {
		for _, versions := range []int{1, 8} {
			m, files := storeOfText(b, total/size/versions, versions, size)
			for verifyFrom, name := range []string{"again", "first"} {
				name = fmt.Sprintf("size=%d/versions=%d/%s", size, versions, name)
				b.Run(name, func(b *testing.B) {
					b.SetBytes(total)
					for b.Loop() {
						stream := m.Publish().Snapshot()
						stream.ReadStored = files.StoredReader(false)
						stream.VerifyFrom = uint32(verifyFrom)
						if _, err := stream.WriteTo(io.Discard); err != nil {
							b.Fatal(err)
						}
						_ = stream.Close() // never fails
					}
				})
			}
		}
	}
}

// storeOfText returns a state whose values are in files. Old versions are deltas.
func storeOfText(b *testing.B, keys, versions, size int) (*statemachine.Machine, *Files) {
	files, err := Open(world.NewDisk(), wal.Identity{Cluster: 1, Member: 1}, Options{})
	if err != nil {
		b.Fatal(err)
	}
	m := statemachine.New()
	m.SetExternal(store.External{From: 10, Files: files, FilesAllowed: true})
	random := rand.New(rand.NewPCG(1, 1))
	var index uint64
	for key := range keys {
		var text []byte
		for len(text) < size {
			text = fmt.Appendf(text, `"field%d":"value-%x",`, random.IntN(50), random.IntN(1000))
		}
		for version := range versions {
			index++
			put := &pb.PutRequest{Key: fmt.Append(nil, key), Value: fmt.Append(text, version)}
			m.Apply(index, 1, &logentry.Proposal{
				Origin:   logentry.Origin{Proposer: 1, Incarnation: 1, Sequence: index},
				Requests: []*pb.InternalRaftRequest{{Put: put}},
			}, false)
		}
		for _, r := range m.Replaced() {
			kv, newer, _ := r.Read()
			pieces, _, _ := files.Write([]Value{{KeyValue: kv, DeltaBase: newer}}, false)
			m.MarkDelta(r, pieces[0])
		}
		for _, u := range m.Unwritten(0, 1<<30) {
			pieces, _, _ := files.Write([]Value{{KeyValue: u.KeyValue}}, false)
			m.Written([]store.Unwritten{u}, pieces)
		}
	}
	return m, files
}
