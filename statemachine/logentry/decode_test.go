package logentry

import (
	"bytes"
	"encoding/binary"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/detcd/detcd/statemachine/format"
)

// batchOf frames bodies as the requests of a batch in format version 2.
func batchOf(bodies ...[]byte) []byte {
	b := []byte{2, 1, 7, 8, 9}
	b = binary.AppendUvarint(b, uint64(len(bodies)))
	for _, body := range bodies {
		b = append(binary.AppendUvarint(b, uint64(len(body))), body...)
	}
	return b
}

// sameAsProto holds Decode's reading of one request against proto.Unmarshal's.
func sameAsProto(t rapid.TB, body []byte) {
	t.Helper()
	var want pb.InternalRaftRequest
	wantErr := proto.Unmarshal(body, &want)
	got, err := Decode(batchOf(body), format.Newest)
	if (err == nil) != (wantErr == nil) {
		t.Fatalf("%x: error %v, proto says %v", body, err, wantErr)
	}
	if err == nil && !proto.Equal(got.Requests[0], &want) {
		t.Fatalf("%x\n got %v\nwant %v", body, got.Requests[0], &want)
	}
}

// Most requests are plain puts. Decoding 64 of them takes few allocations, with or without leases.
func TestDecode_PlainPutsAreCheap(t *testing.T) {
	var bodies [][]byte
	for i := range 64 {
		body, err := proto.Marshal(&pb.InternalRaftRequest{
			ID: uint64(i), Put: &pb.PutRequest{
				Key: []byte("key"), Value: []byte("value"), Lease: int64(i), PrevKv: i%2 == 0,
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		bodies = append(bodies, body)
	}
	batch := batchOf(bodies...)
	if n := testing.AllocsPerRun(10, func() {
		if _, err := Decode(batch, format.Newest); err != nil {
			t.Fatal(err)
		}
	}); n > 32 {
		t.Errorf("%v allocations", n)
	}
}

func FuzzDecode(f *testing.F) {
	put := &pb.InternalRaftRequest{
		ID: 3, Put: &pb.PutRequest{
			Key: []byte("k"), Value: []byte("v"), Lease: -1, PrevKv: true, IgnoreLease: true,
		},
	}
	body, err := proto.Marshal(put)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(batchOf(body, body))
	f.Add(batchOf())
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, data []byte) {
		sameAsProto(t, data)
		b, err := Decode(data, format.Newest)
		if err != nil {
			return
		}
		again, err := Decode(b.Encode(format.ProposalHeaders), format.Newest)
		if err != nil || again.Sequence != b.Sequence || again.Incarnation != b.Incarnation ||
			again.Proposer != b.Proposer ||
			len(again.Requests) != len(b.Requests) {
			t.Fatalf("%x: decoded, encoded, decoded: %v, %v", data, again, err)
		}
		for i := range b.Requests {
			if !proto.Equal(again.Requests[i], b.Requests[i]) {
				t.Fatalf("%x: request %d: %v and %v", data, i, b.Requests[i], again.Requests[i])
			}
		}
	})
}

func TestDecode_RefusesWhatIsNoBatch(t *testing.T) {
	whole := batchOf([]byte{8, 1}, []byte{8, 2})
	if _, err := Decode(whole, format.Newest); err != nil {
		t.Fatal(err)
	}
	for n := range whole {
		if _, err := Decode(whole[:n], format.Newest); err == nil {
			t.Errorf("the first %d of %d bytes were taken for a batch", n, len(whole))
		}
	}
	for name, data := range map[string][]byte{
		"more after the end": append(bytes.Clone(whole), 0),
		"unknown format":     append([]byte{byte(format.Newest) + 1}, whole[1:]...),
		"no format":          append([]byte{0}, whole[1:]...),
		"unknown body":       append([]byte{2, 4}, whole[2:]...),
		"unknown flag":       append([]byte{2, 0x41}, whole[2:]...),
		"absurd count":       binary.AppendUvarint([]byte{2, 1, 7, 8, 9}, 1<<60),
		"absurd length":      binary.AppendUvarint([]byte{2, 1, 7, 8, 9, 1}, 1<<60),
		"too many callers":   append([]byte{2, 0x21, 7, 8, 9, 1, 3, 0, 0}, whole[5:]...),
		"no callers":         append([]byte{2, 0x21, 7, 8, 9, 0}, whole[5:]...),
		"a trace of zeroes":  slices.Concat([]byte{2, 0x11, 7, 8, 9}, make([]byte, 16), whole[5:]),
	} {
		if _, err := Decode(data, format.Newest); err == nil {
			t.Errorf("%s: taken for a batch", name)
		}
	}
}
