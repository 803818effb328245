package logentry

import (
	"encoding/hex"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/detcd/detcd/statemachine/format"
)

// The time and the addresses are encoded from format version Authors on. Earlier versions drop
// them, and keep all other fields.
func TestProposal_AuthorsHaveTheirFormat(t *testing.T) {
	batch := func(unixMs int64, address func(int) string) *Proposal {
		requests := []*pb.InternalRaftRequest{
			put("a", "1"), put("b", "2"), put("c", "3"), put("d", "4"),
		}
		Caller{User: "ann", AuthRevision: 4}.Sign(requests[0])
		return NewNotedBatch(Origin{Proposer: 1, Incarnation: 2, Sequence: 3}, requests, unixMs,
			address)
	}
	noted := batch(1_766_000_000_123, func(i int) string {
		return []string{"10.0.0.1", "10.0.0.1", "10.0.0.2", "10.0.0.2"}[i]
	})
	for v := format.ProposalHeaders; v <= format.Newest; v++ {
		want := noted
		if v < format.Authors {
			want = &Proposal{
				Origin: noted.Origin, Requests: noted.Requests,
				Callers: slices.Clone(noted.Callers),
			}
			for i := range want.Callers {
				want.Callers[i].Address = ""
			}
		}
		got, err := Decode(noted.Encode(v), format.Newest)
		if err != nil {
			t.Fatal(err)
		}
		if sameProposal(t, got, want); got.UnixMs != want.UnixMs {
			t.Errorf("format version %d: the time is %d", v, got.UnixMs)
		}
	}
	if len(noted.Callers) != 3 ||
		noted.Callers[2] != (CallerRun{Requests: 2, Address: "10.0.0.2"}) {
		t.Errorf("callers: %+v", noted.Callers)
	}
	if plain := batch(0, func(int) string { return "" }); len(plain.Callers) != 1 {
		t.Errorf("callers: %+v", plain.Callers)
	}
}

// Format version 1 is what detcd 0.1.0 has written: these bytes are its.
func TestProposal_FormatVersion1IsThatOf0_1_0(t *testing.T) {
	origin := Origin{Proposer: 300, Incarnation: 2, Sequence: 5}
	batch := &Proposal{Origin: origin, Requests: []*pb.InternalRaftRequest{
		{ID: 9, Put: &pb.PutRequest{Key: []byte("k"), Value: []byte("v"),
			Lease: 7}}, {Compaction: &pb.CompactionRequest{Revision: 4}},
	}}
	const batchHex = "01ac020205020c080922080a016b1201761807043a020804"
	if got := hex.EncodeToString(batch.Encode(format.Batches)); got != batchHex {
		t.Errorf("a batch is\n%s, it was\n%s", got, batchHex)
	}
	data, err := hex.DecodeString(batchHex)
	if err != nil {
		t.Fatal(err)
	}
	got, err := Decode(data, format.Batches)
	if err != nil {
		t.Fatal(err)
	}
	sameProposal(t, got, batch)

	founder := &Proposal{
		Change: &MemberChange{
			Kind: AddVoter, Member: MemberInfo{
				ID: 300, Name: "a", PeerURLs: []string{"http://a:2380"},
			},
		},
	}
	const founderJSON = `{"id":300,"name":"a","peerURLs":["http://a:2380"]}`
	if got := string(founder.Encode(format.Batches)); got != founderJSON {
		t.Errorf("a founder is %s, it was %s", got, founderJSON)
	}
	got, err = DecodeChange(AddVoter, 300, []byte(founderJSON), format.Batches)
	if err != nil {
		t.Fatal(err)
	}
	sameProposal(t, got, founder)
}

func TestDecodeChange_BothHalvesMustAgree(t *testing.T) {
	origin := Origin{Proposer: 1, Incarnation: 1, Sequence: 1}
	change := func(kind MemberChangeKind, id uint64) *Proposal {
		return &Proposal{
			Origin: origin, Change: &MemberChange{Kind: kind, Member: MemberInfo{ID: id}},
		}
	}
	for _, c := range []struct {
		kind   MemberChangeKind
		id     uint64
		e      *Proposal
		agrees bool
	}{
		{AddVoter, 2, change(AddVoter, 2), true},
		{AddVoter, 2, change(Promote, 2), true},
		{AddLearner, 2, change(Promote, 2), false},
		{AddVoter, 2, change(AddVoter, 3), false},
		{Remove, 2, change(AddVoter, 2), false},
		{Remove, 2, &Proposal{Origin: origin, Raise: format.ProposalHeaders}, false},
		{Remove, 2, &Proposal{Origin: origin}, false},
	} {
		_, err := DecodeChange(c.kind, c.id, c.e.Encode(format.ProposalHeaders), format.Newest)
		if c.agrees != (err == nil) || err != nil && !errors.Is(err, ErrChangeDisagrees) {
			t.Errorf("kind %d of %d with %+v: %v", c.kind, c.id, c.e.Change, err)
		}
	}
}

func benchProposal(requests int) *Proposal {
	e := &Proposal{Origin: Origin{Proposer: 1 << 60, Incarnation: 3, Sequence: 70_000}}
	for i := range requests {
		e.Requests = append(e.Requests,
			put(fmt.Sprintf("/bench/%08d", i), strings.Repeat("v", 256)))
	}
	return e
}

// BenchmarkProposal writes and reads batches of plain puts, in each format version.
func BenchmarkProposal(b *testing.B) {
	for _, requests := range []int{1, 100} {
		for v := format.Oldest; v <= format.Newest; v++ {
			e := benchProposal(requests)
			data := e.Encode(v)
			b.Run(fmt.Sprintf("encode/requests=%d/format=%d", requests, v), func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					e.Encode(v)
				}
			})
			b.Run(fmt.Sprintf("decode/requests=%d/format=%d", requests, v), func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					if _, err := Decode(data, v); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}

func sameProposal(t rapid.TB, got, want *Proposal) {
	t.Helper()
	if len(got.Requests) != len(want.Requests) {
		t.Fatalf("%d requests, want %d", len(got.Requests), len(want.Requests))
	}
	for i := range want.Requests {
		if !proto.Equal(got.Requests[i], want.Requests[i]) {
			t.Fatalf("request %d\n got %v\nwant %v", i, got.Requests[i], want.Requests[i])
		}
	}
	if got.Origin != want.Origin || got.Trace != want.Trace || got.Raise != want.Raise ||
		!reflect.DeepEqual(got.Callers, want.Callers) ||
		!reflect.DeepEqual(got.Change, want.Change) {
		t.Fatalf("\n got %+v\nwant %+v", got, want)
	}
}

func put(key, value string) *pb.InternalRaftRequest {
	return &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte(key), Value: []byte(value)}}
}
