package client

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/detcd/detcd/node/api/frontend"
	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/sim/workload"
)

// responseTypes is indexed by frontend.Method.Index. methodsByRequest has the methods with one
// response per request, and is never iterated.
var responseTypes, methodsByRequest = func() (
	types []protoreflect.MessageType, byRequest map[protoreflect.FullName]*frontend.Method,
) {
	byRequest = map[protoreflect.FullName]*frontend.Method{}
	for _, m := range frontend.Methods {
		t, _ := protoregistry.GlobalTypes.FindMessageByName(m.Descriptor.Output().FullName())
		if types = append(types, t); m.SingleRequest == m.Unary {
			byRequest[m.Descriptor.Input().FullName()] = m
		}
	}
	return types, byRequest
}()

// methodPath returns the gRPC method for a request.
func methodPath(request proto.Message) string {
	switch request.(type) {
	case workload.Streamed:
		return pb.KV_RangeStream_FullMethodName
	case *pb.SnapshotRequest:
		return pb.Maintenance_Snapshot_FullMethodName
	}
	return methodsByRequest[request.ProtoReflect().Descriptor().FullName()].Path
}

// isReadOnly reports whether a request has no effect, whatever its outcome.
func isReadOnly(request proto.Message) bool {
	switch request.(type) {
	case *pb.RangeRequest, workload.Streamed, *pb.StatusRequest, *pb.HashRequest, *pb.HashKVRequest,
		*pb.MemberListRequest, *pb.AuthStatusRequest, *pb.AuthenticateRequest, *pb.AuthUserGetRequest,
		*pb.AuthUserListRequest, *pb.AuthRoleGetRequest, *pb.AuthRoleListRequest:
		return true
	}
	return isInspectRequest(request)
}

// isInspectRequest reports whether a request belongs to detcd's own API.
func isInspectRequest(request proto.Message) bool {
	return request.ProtoReflect().Descriptor().ParentFile() == inspectpb.File_inspect_proto
}

// nopRecorder implements call.Recorder for a member without metrics, to which all writes are
// recent.
type nopRecorder struct{}

func (nopRecorder) Activity(int64) (*inspectpb.ActivityResponse, int64) {
	return &inspectpb.ActivityResponse{}, 0
}

func (nopRecorder) PeerNumbers() []*inspectpb.Numbers { return nil }

func (nopRecorder) Verdict(*inspectpb.ActivityResponse) *inspectpb.Verdict { return nil }

func (nopRecorder) AddEvents(*inspectpb.ActivityResponse, bool) {}

func (nopRecorder) Report() *inspectpb.ReportResponse { return &inspectpb.ReportResponse{} }

// stackPool is a LIFO serve.Pool.
type stackPool []any

func (s *stackPool) Put(x any) { *s = append(*s, x) }

func (s *stackPool) Get() (x any) {
	if last := len(*s) - 1; last >= 0 {
		x, *s = (*s)[last], (*s)[:last]
	}
	return x
}
