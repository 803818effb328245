package observed_test

import (
	"fmt"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	. "github.com/detcd/detcd/linearizability/observed"
)

func TestDifferences_AreTheFieldsThatDiffer(t *testing.T) {
	kv := func(key, value string, mod int64) *mvccpb.KeyValue {
		return &mvccpb.KeyValue{Key: []byte(key), Value: []byte(value), ModRevision: mod}
	}
	ranged := func(revision int64, kvs ...*mvccpb.KeyValue) *pb.RangeResponse {
		return &pb.RangeResponse{Header: &pb.ResponseHeader{Revision: revision}, Kvs: kvs}
	}
	inTxn := func(r *pb.RangeResponse) *pb.TxnResponse {
		return &pb.TxnResponse{Responses: []*pb.ResponseOp{{Response: &pb.ResponseOp_ResponseRange{ResponseRange: r}}}}
	}
	for _, c := range []struct {
		name      string
		got, want proto.Message
		told      string
	}{
		{"equal", ranged(5, kv("a", "1", 5)), ranged(5, kv("a", "1", 5)), ""},
		{"a value", ranged(5, kv("a", "1", 5)), ranged(5, kv("a", "2", 5)), "kvs[a].value 1 2 @5"},
		{"an old state", ranged(4, kv("a", "1", 4)), ranged(5, kv("a", "2", 5)),
			"header.revision 4 5 @5, kvs[a].mod_revision 4 5 @5, kvs[a].value 1 2 @5"},
		{"a key is missing, another is too many", ranged(5, kv("b", "1", 5)), ranged(5, kv("a", "1", 3)),
			"kvs[a] – a=1(v0,c0,m3) @3, kvs[b] b=1(v0,c0,m5) – @0"},
		{"the order", ranged(5, kv("b", "1", 5), kv("a", "1", 3)), ranged(5, kv("a", "1", 3), kv("b", "1", 5)), "kvs, in order b a a b @0"},
		{"inside a transaction", inTxn(ranged(5, kv("a", "1", 5))), inTxn(ranged(5, kv("a", "2", 5))), "responses[0].range.kvs[a].value 1 2 @5"},
		{"another message", &pb.PutResponse{}, &pb.TxnResponse{Succeeded: true}, " ok revision 0 revision 0 succeeded true [] @0"},
	} {
		var told []string
		for _, d := range Differences(c.got, c.want) {
			told = append(told, fmt.Sprintf("%s %s %s @%d", d.Field, d.Got, d.Want, d.Revision))
		}
		if got := strings.Join(told, ", "); got != c.told {
			t.Errorf("%s: got\n%s\nwant\n%s", c.name, got, c.told)
		}
	}
}

func TestText_IsShort(t *testing.T) {
	for _, c := range []struct {
		m    proto.Message
		want string
	}{
		{&pb.PutRequest{Key: []byte("a"), Value: []byte(strings.Repeat("x", 100)), Lease: 77}, "put a=xxxxxxxxxxxxxxxxxxxxxxxx…(100 bytes) lease=4d"},
		{&pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}}, `range "\x00"..`},
		{&pb.InternalRaftRequest{Header: &pb.RequestHeader{ID: 9}, LeaseRevoke: &pb.LeaseRevokeRequest{ID: 77}}, "revoke lease 4d"},
		{&pb.LeaseTimeToLiveResponse{Header: &pb.ResponseHeader{Revision: 3, MemberId: 12345}, ID: 77, TTL: 4, Keys: [][]byte{[]byte("a")}},
			"LeaseTimeToLiveResponse revision 3 ID=4d TTL=4 keys=[a]"},
	} {
		if got := FormatMessage(c.m); got != c.want {
			t.Errorf("got  %s\nwant %s", got, c.want)
		}
	}
}
