package server

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/internal/mark"
)

const pinQuota, pinValue = 4 << 20, 64 << 10

// saving is a member with a snapshot in flight, which advances only as its client reads.
type saving struct {
	*Server
	t      *testing.T
	conn   *grpc.ClientConn
	stream pb.Maintenance_SnapshotClient
	puts   int
}

func startSaving(t *testing.T) *saving {
	c := loopback(t)
	c.QuotaBytes = pinQuota
	s := &saving{Server: start(t, c), t: t}
	var err error
	s.conn, err = grpc.NewClient(s.ClientAddr().String(), grpc.WithInitialWindowSize(64<<10),
		grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.conn.Close() })
	for range 30 {
		s.overwrite()
	}
	s.stream, err = pb.NewMaintenanceClient(s.conn).Snapshot(bounded(t), &pb.SnapshotRequest{})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// overwrite updates one of 30 keys, and compacts. It does not retry.
func (s *saving) overwrite() {
	s.t.Helper()
	s.puts++
	kv, value := pb.NewKVClient(s.conn), make([]byte, pinValue)
	rand.Read(value)
	r, err := kv.Put(bounded(s.t), &pb.PutRequest{Key: fmt.Append(nil, s.puts%30), Value: value})
	if err == nil {
		_, err = kv.Compact(bounded(s.t), &pb.CompactionRequest{Revision: r.GetHeader().GetRevision()})
	}
	if err != nil {
		s.t.Fatalf("write %d: %v", s.puts, err)
	}
}

func (s *saving) sizes() (stored, inUse int64) {
	r, err := pb.NewMaintenanceClient(s.conn).Status(bounded(s.t), &pb.StatusRequest{})
	if err != nil {
		s.t.Fatal(err)
	}
	return r.GetDbSize(), r.GetDbSizeInUse()
}

func TestSnapshot_AStalledClientIsEnded(t *testing.T) {
	mark.Named("a client's snapshot ends, as it keeps too much compacted data").Expect(t)
	s := startSaving(t)
	if _, err := s.stream.Recv(); err != nil {
		t.Fatal(err)
	}
	var peak int64
	for i := 0; i < 3*pinQuota/pinValue && peak < 3*pinQuota+pinValue; i++ {
		s.overwrite()
		stored, inUse := s.sizes()
		if peak = max(peak, stored); inUse > pinQuota {
			t.Fatalf("%d of %d bytes count towards the quota", inUse, stored)
		}
	}
	// The write that crosses the limit can end the reader before the next sample.
	const oneWrite = pinValue + 1<<10
	if peak+oneWrite < 3*pinQuota {
		t.Fatalf("the reported size has only reached %d", peak)
	}
	await(t, "release of the compacted data", func() bool {
		stored, _ := s.sizes()
		return stored < 2*pinQuota
	})
	var err error
	for err == nil {
		_, err = s.stream.Recv()
	}
	if status.Code(err) != codes.Aborted || !strings.Contains(err.Error(), "read too slowly") {
		t.Errorf("the snapshot ends with %v", err)
	}
}

// Each chunk takes the client as long as a write and a compaction.
func TestSnapshot_ASlowClientFinishesUnderWrites(t *testing.T) {
	s := startSaving(t)
	var file []byte
	for {
		chunk, err := s.stream.Recv()
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		file = append(file, chunk.GetBlob()...)
		s.overwrite()
	}
	body := file[:len(file)-sha256.Size]
	if sum := sha256.Sum256(body); !bytes.Equal(sum[:], file[len(body):]) || len(body) < 30*pinValue {
		t.Errorf("the snapshot of %d bytes is incomplete", len(file))
	}
}
