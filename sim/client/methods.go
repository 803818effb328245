package client

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/node/serve"
	"github.com/detcd/detcd/sim/workload"
)

// carried are the methods that clients call, by their path; looked up, never ranged.
var carried = byPath(serve.Methods...)

func byPath(methods ...*serve.Method) map[string]*serve.Method {
	all := make(map[string]*serve.Method)
	for _, m := range methods {
		all[m.Path] = m
	}
	return all
}

// pathOf is the method that a call with this request calls.
func pathOf(request proto.Message) string {
	switch request.(type) {
	case workload.Streamed:
		return pb.KV_RangeStream_FullMethodName
	case *pb.SnapshotRequest:
		return pb.Maintenance_Snapshot_FullMethodName
	}
	return methodsByRequest[request.ProtoReflect().Descriptor().FullName()].Path
}

// inParts says whether a method answers its one request by several messages. As bytes such a call
// has a stream of its own. Its reply has all of it, and comes with the end of the stream.
func inParts(path string) bool {
	return path == pb.KV_RangeStream_FullMethodName || path == pb.Maintenance_Snapshot_FullMethodName
}

// onlyReads says whether a request has no effect, however it ends.
func onlyReads(request proto.Message) bool {
	switch request.(type) {
	case *pb.RangeRequest, workload.Streamed, *pb.StatusRequest, *pb.HashRequest, *pb.HashKVRequest,
		*pb.MemberListRequest, *pb.AuthStatusRequest, *pb.AuthenticateRequest, *pb.AuthUserGetRequest,
		*pb.AuthUserListRequest, *pb.AuthRoleGetRequest, *pb.AuthRoleListRequest:
		return true
	}
	return inquires(request)
}

// inquires says whether a request is one of detcd's own calls.
func inquires(request proto.Message) bool {
	return request.ProtoReflect().Descriptor().ParentFile() == inspectpb.File_inspect_proto
}

// recorder implements call.Recorder for a member without metrics, to which all writes are recent.
type recorder struct{}

func (recorder) Activity(int64) (*inspectpb.ActivityResponse, int64) {
	return &inspectpb.ActivityResponse{}, 0
}

func (recorder) Others() []*inspectpb.Numbers { return nil }

func (recorder) Report() *inspectpb.ReportResponse { return &inspectpb.ReportResponse{} }

// method counts a call, and returns its method. Jobs are used again, as in production.
func (k *carrier) method(path string) *serve.Method {
	k.clients.Counts.Called.Add(path, 1)
	if k.methods[path] == nil {
		own := *carried[path]
		own.Spare, k.methods[path] = new(spare), &own
	}
	return k.methods[path]
}

// spare implements serve.Pool. The last one that was put is the next.
type spare []any

func (s *spare) Put(x any) { *s = append(*s, x) }

func (s *spare) Get() (x any) {
	if last := len(*s) - 1; last >= 0 {
		x, *s = (*s)[last], (*s)[:last]
	}
	return x
}
