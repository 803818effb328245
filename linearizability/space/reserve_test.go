package space_test

import (
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/linearizability/logtest"
	"github.com/detcd/detcd/linearizability/observed"
	. "github.com/detcd/detcd/linearizability/space"
)

// raise is the alarm for space, with a reserve in bytes.
func raise(reserve uint64) *pb.AlarmRequest {
	r := &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: 1, Alarm: pb.AlarmType_NOSPACE}
	r.ProtoReflect().SetUnknown(protowire.AppendVarint(protowire.AppendTag(nil, 1000, protowire.VarintType), reserve))
	return r
}

func TestReserve_IsABound(t *testing.T) {
	value := strings.Repeat("v", 1000)
	const raised = 1
	entries := []proto.Message{logtest.Put("a", value), &pb.AlarmRequest{}, logtest.Put("a", value), logtest.Put("a", value),
		&pb.CompactionRequest{Revision: 4}, logtest.Put("a", value), logtest.Put("a", value), logtest.Delete("a")}
	for reserve, want := range map[uint64]string{
		2500: "",
		1500: "what is stored with the space used up stays within the reserve",
	} {
		log := logtest.NewLog(entries...)
		committedLog := observed.NewCommittedLog(log,
			logtest.ApplyTime) // in which nobody has raised an alarm
		seen := slices.Clone(log)
		seen[raised].Request = &pb.InternalRaftRequest{Alarm: raise(reserve)}
		logtest.WantViolation(t, CheckBound(seen, committedLog), want)
	}
}

func TestReserve_WhoIsRefusedForNoReason(t *testing.T) {
	update, larger := logtest.Put("a", "1"), logtest.Put("a", strings.Repeat("v", 2000))
	for _, c := range []struct {
		what    string
		alarm   proto.Message
		request proto.Message
		want    string
	}{
		{"an update", raise(1000), update, "with the space used up, updates go on within the reserve"},
		{"an update in a transaction", raise(1000), &pb.TxnRequest{Success: []*pb.RequestOp{logtest.OpPut(update)}}, "with the space used up, updates go on"},
		{"a lease", raise(1000), &pb.LeaseGrantRequest{TTL: 5}, "with the space used up, updates go on"},
		{"an update without a reserve", raise(1), update, ""},
		{"an update that grows by much", raise(10_000), larger, ""},
		{"a new key", raise(1000), logtest.Put("b", ""), ""},
		{"an update, and no alarm is up yet", &pb.AlarmRequest{}, update, ""},
	} {
		log := logtest.NewLog(logtest.Put("a", "0"), c.alarm, logtest.Put("a", "0"))
		refused := observed.Operation{Call: 550, Return: 650, Request: c.request, Outcome: observed.Rejected, Err: rpctypes.ErrGRPCNoSpace}
		t.Log(c.what)
		logtest.WantViolation(t, CheckReserve(observed.NewCommittedLog(log, logtest.ApplyTime), observed.History{refused}), c.want)
	}
}
