package apiserver

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/netio/apiserver/apitest"
	"github.com/detcd/detcd/node/backup/etcddb"
)

// A client that takes a backup slowly has the server make no more than the connection takes. What it gets is the state of the beginning, whatever is written and compacted meanwhile.
func TestSnapshot_WaitsForTheClient(t *testing.T) {
	b := apitest.NewSingle()
	const keys = 200
	value := make([]byte, 100<<10) // all together more than the buffers between
	for i := range keys {
		b.Apply(&pb.InternalRaftRequest{Put: &pb.PutRequest{Key: fmt.Appendf(nil, "k%03d", i), Value: value}})
	}
	before := b.Machine.Published()
	hash, _, err := before.HashKV(0)
	if err != nil {
		t.Fatal(err)
	}
	d, address := openedServer(t, b, nil)
	defer closed(d, apitest.TimeoutContext(t))
	ctx := apitest.TimeoutContext(t)
	stream, err := pb.NewMaintenanceClient(apitest.Dial(t, address).ActiveConnection()).Snapshot(ctx, &pb.SnapshotRequest{})
	if err != nil {
		t.Fatal(err)
	}
	first, err := stream.Recv()
	if err != nil {
		t.Fatal(err)
	}
	for i := range keys {
		b.Apply(&pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: fmt.Appendf(nil, "k%03d", i)}})
	}
	b.Apply(&pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: 2*keys + 1}})
	b.InTurn(func() {
		for b.Machine.CompactStep(1000) {
		}
	})
	if sent := d.frontend.Codec.Sent.Load(); sent > keys*uint64(len(value))/2 {
		t.Errorf("%d bytes were made for a client that has read a part", sent)
	}

	if d.traffic.lastSnapshotSent.Load() != 0 {
		t.Error("a part of a snapshot counts as a backup")
	}

	file, total := first.GetBlob(), uint64(len(first.GetBlob()))+first.GetRemainingBytes()
	var last *pb.SnapshotResponse
	for piece, err := stream.Recv(); err != io.EOF; piece, err = stream.Recv() {
		if err != nil {
			t.Fatal(err)
		}
		if last = piece; uint64(len(file)) < total {
			file = append(file, piece.GetBlob()...)
		}
		if uint64(len(file))+piece.GetRemainingBytes() != total {
			t.Fatalf("%d bytes remain of %d after %d", piece.GetRemainingBytes(), total, len(file))
		}
	}
	if d.traffic.lastSnapshotSent.Load() == 0 {
		t.Error("a whole snapshot does not count as a backup")
	}
	if sum := sha256.Sum256(file); !bytes.Equal(last.GetBlob(), sum[:]) {
		t.Errorf("the last piece is %x, and the hash %x", last.GetBlob(), sum)
	}
	f, err := etcddb.Open(bytes.NewReader(file), int64(len(file)))
	if err != nil {
		t.Fatal(err)
	}
	m, err := f.Import(nil)
	if err != nil {
		t.Fatal(err)
	}
	if got, _, err := m.Published().HashKV(0); err != nil || got != hash || m.Revision() != keys+1 {
		t.Errorf("the backup is of revision %d and has hash %x, %v; it began at revision %d, with hash %x", m.Revision(), got, err, keys+1, hash)
	}
	apitest.Until(t, ctx, "no view is pinned", func() bool {
		pinned := 0
		b.InTurn(func() { pinned, _ = b.Machine.PinnedViews() })
		return pinned == 0
	})
}
