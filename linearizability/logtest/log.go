// Package logtest builds short committed logs for testing the checks.
package logtest

import (
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/observed"
)

// Second and Tenth are a second and a tenth of one, in nanoseconds.
const (
	Second = int64(time.Second)
	Tenth  = Second / 10
)

// NewLog returns a log with one entry per request, from index 4.
func NewLog(requests ...proto.Message) (log []observed.Applied) {
	for i, m := range requests {
		in := &pb.InternalRaftRequest{}
		switch r := m.(type) {
		case *pb.PutRequest:
			in.Put = r
		case *pb.DeleteRangeRequest:
			in.DeleteRange = r
		case *pb.TxnRequest:
			in.Txn = r
		case *pb.CompactionRequest:
			in.Compaction = r
		case *pb.LeaseGrantRequest:
			in.LeaseGrant = r
		case *pb.LeaseRevokeRequest:
			in.LeaseRevoke = r
		case *pb.AlarmRequest:
			in.Alarm = r
		default:
			panic("logtest: unsupported request type")
		}
		log = append(log, observed.Applied{Index: uint64(4 + i), Request: in})
	}
	return log
}

// ApplyTime returns an entry's apply time: index 4 has stamp 400 and time 4 s.
func ApplyTime(index uint64) observed.Timestamp {
	return observed.Timestamp{Stamp: 100 * index, Time: int64(index) * Second}
}

// Entry is a request and when it was first applied, in tenths of a second.
type Entry struct {
	Tenths  int64
	Request proto.Message
}

// At returns an Entry.
func At(tenths int64, request proto.Message) Entry { return Entry{Tenths: tenths, Request: request} }

// NewTimedLog returns a log whose indexes are the entries' Tenths, and a function for their apply
// times. There are 100 stamps per second.
func NewTimedLog(entries ...Entry) ([]observed.Applied, func(uint64) observed.Timestamp) {
	var log []observed.Applied
	for _, e := range entries {
		a := NewLog(e.Request)[0]
		a.Index = uint64(e.Tenths)
		log = append(log, a)
	}
	return log, func(index uint64) observed.Timestamp {
		return observed.Timestamp{Stamp: index * 10, Time: int64(index) * Tenth}
	}
}

// Put writes a value to a key.
func Put(key, value string) *pb.PutRequest {
	return &pb.PutRequest{Key: []byte(key), Value: []byte(value)}
}

// LeasedPut attaches a key to a lease.
func LeasedPut(key string, lease int64) *pb.PutRequest {
	return &pb.PutRequest{Key: []byte(key), Lease: lease}
}

// Delete removes a key.
func Delete(key string) *pb.DeleteRangeRequest { return &pb.DeleteRangeRequest{Key: []byte(key)} }

// OpPut is a put inside a transaction.
func OpPut(r *pb.PutRequest) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: r}}
}

// OpDelete is a deletion inside a transaction.
func OpDelete(r *pb.DeleteRangeRequest) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: r}}
}

// FencedPut writes value to the key "data" if key has that create revision.
func FencedPut(key string, createRevision int64, value string) *pb.TxnRequest {
	return &pb.TxnRequest{
		Compare: []*pb.Compare{{Key: []byte(key), Target: pb.Compare_CREATE, TargetUnion: &pb.Compare_CreateRevision{CreateRevision: createRevision}}},
		Success: []*pb.RequestOp{OpPut(Put("data", value))},
	}
}

// KV is a key-value without a lease.
func KV(key, value string, createRevision, modRevision, version int64) *mvccpb.KeyValue {
	return &mvccpb.KeyValue{Key: []byte(key), Value: []byte(value), CreateRevision: createRevision, ModRevision: modRevision, Version: version}
}

// WantViolation fails the test unless v's invariant contains want. An empty want expects no
// violation.
func WantViolation(t *testing.T, v *observed.Violation, want string) {
	t.Helper()
	if (v != nil) != (want != "") || v != nil && !strings.Contains(v.Invariant, want) {
		t.Errorf("got %v, want %q", v, want)
	}
}
