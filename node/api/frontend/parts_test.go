package frontend

import (
	"bytes"
	"fmt"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/logentry"
	"github.com/detcd/detcd/statemachine/mvcc"
)

// Whatever the size of an answer and of what is in it, its parts together are the message.
func TestEncodeRange_InParts(t *testing.T) {
	for _, c := range []struct {
		keys, valueBytes int
		keysOnly         bool
		way              string
	}{
		{10, 10, false, "whole"},
		{1000, 1024, false, "shared"},
		{3, 1 << 20, false, "shared"},
		{20000, 10, false, "pieces"},
		{2000, 300, false, "pieces"},
		{20000, 100, true, "pieces"},
	} {
		t.Run(fmt.Sprintf("%d of %d", c.keys, c.valueBytes), func(t *testing.T) {
			result := rangeOf(t, c.keys, c.valueBytes, c.keysOnly)
			h := responseHeader{1, 2, 3, 4}
			want := result.Response()
			want.Header = h.message()
			e := encodeRange(h, result)
			got := &pb.RangeResponse{}
			if err := proto.Unmarshal(e.data.Materialize(), got); err != nil {
				t.Fatal(err)
			}
			if !proto.Equal(got, want) {
				t.Error("the answer is another one")
			}
			way := "pieces"
			if kv, stored := result.EncodedKV(0); len(e.data) == 1 {
				way = "whole"
			} else if stored && len(e.data) > 1 && &e.data[1].ReadOnlyData()[0] == &kv[0] {
				way = "shared"
			}
			if way != c.way {
				t.Errorf("it went %s, want %s", way, c.way)
			}
			e.data.Free()
			for _, last := range []bool{false, true} {
				chunk := call.Chunk{Result: result, Last: last, Revision: 7, Count: 9, More: true}
				e := encodeChunk(&chunk, node.Status{ID: 1, ClusterID: 2, RaftState: core.RaftState{Term: 3}})
				if want := chunk.Append(nil, node.Status{ID: 1, ClusterID: 2, RaftState: core.RaftState{Term: 3}}); !bytes.Equal(e.data.Materialize(), want) {
					t.Errorf("chunk, last %v: it is another one", last)
				}
				e.data.Free()
			}
		})
	}
}

// A long list of small key-values is never in memory as a whole.
func TestEncodeRange_MakesALongListAsItIsSent(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	for _, keysOnly := range []bool{false, true} {
		result, h := rangeOf(t, 250_000, 10, keysOnly), responseHeader{1, 2, 3, 4}
		want := appendRange(nil, h, result)
		size, next := newCodec().Chunked(encodeRange(h, result))
		if next == nil || size != len(want) {
			t.Fatalf("keys only %v: %d bytes come in pieces, want %d", keysOnly, size, len(want))
		}
		for rest := want; len(rest) > 0; {
			piece, err := next()
			if err != nil || len(piece) == 0 || len(piece) > 2*minChunkBytes || !bytes.HasPrefix(rest, piece) {
				t.Fatalf("%d bytes before the end: a wrong piece of %d, error %v", len(rest), len(piece), err)
			}
			rest = rest[len(piece):]
		}
	}
}

// rangeOf reads a store of some keys.
func rangeOf(t *testing.T, keys, valueBytes int, keysOnly bool) *mvcc.RangeResult {
	t.Helper()
	m := statemachine.New()
	m.Apply(1, 1, &logentry.Proposal{Change: &logentry.MemberChange{Kind: logentry.AddVoter, Member: logentry.MemberInfo{ID: 1}}}, true)
	b := &logentry.Proposal{Origin: logentry.Origin{Proposer: 1, Incarnation: 1, Sequence: 1}}
	for i := range keys {
		b.Requests = append(b.Requests, &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: fmt.Appendf(nil, "key %08d", i), Value: bytes.Repeat([]byte{byte(i)}, valueBytes)}})
	}
	if _, fresh := m.Apply(2, 1, b, false); !fresh {
		t.Fatal("nothing was applied")
	}
	result, err := m.Publish().Range(&pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, KeysOnly: keysOnly})
	if err != nil {
		t.Fatal(err)
	}
	return result
}

// A connection bounds the bytes of the answers that wait. That is no bound if they take far more.
func TestAnswers_TakeNoMoreMemoryThanTheyCountFor(t *testing.T) {
	for _, size := range []int{20_000, 33_000, 60_000, 200_000} {
		kv := &mvccpb.KeyValue{Value: make([]byte, size)}
		for name, answer := range map[string]any{
			"a range":  encodeRange(responseHeader{}, rangeOf(t, size/1000, 1000, false)),
			"a put":    &pb.PutResponse{PrevKv: kv},
			"a delete": &pb.DeleteRangeResponse{PrevKvs: []*mvccpb.KeyValue{kv}},
		} {
			data, err := newCodec().Marshal(answer)
			if err != nil {
				t.Fatal(err)
			}
			for _, part := range data {
				if _, shared := part.(*mem.SliceBuffer); !shared && cap(part.ReadOnlyData()) > 2*size {
					t.Errorf("%s of %d bytes takes %d", name, size, cap(part.ReadOnlyData()))
				}
			}
		}
	}
}
