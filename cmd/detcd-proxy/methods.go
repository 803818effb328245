package main

import (
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

// services returns the services of etcd's API. detcd's own describe one member and all its keys, so
// they are not forwarded.
func services() (all []protoreflect.ServiceDescriptor) {
	for _, inFile := range []proto.Message{
		&pb.RangeRequest{}, &v3lockpb.LockRequest{}, &v3electionpb.CampaignRequest{},
	} {
		list := inFile.ProtoReflect().Descriptor().ParentFile().Services()
		for i := range list.Len() {
			all = append(all, list.Get(i))
		}
	}
	return all
}

// method is one RPC of the API.
type method struct {
	path              string // such as /etcdserverpb.KV/Range
	stream            grpc.StreamDesc
	request, response protoreflect.MessageType
	// isAuth is set for the Auth service. Its messages hold secrets, and its keys are those of
	// permissions, which belong to no namespace.
	isAuth bool
}

func newMethod(d protoreflect.MethodDescriptor) *method {
	return &method{
		path: fmt.Sprintf("/%s/%s", d.Parent().FullName(), d.Name()),
		stream: grpc.StreamDesc{StreamName: string(d.Name()),
			ClientStreams: d.IsStreamingClient(), ServerStreams: d.IsStreamingServer()},
		request:  messageType(d.Input()),
		response: messageType(d.Output()),
		isAuth:   d.Parent().Name() == "Auth",
	}
}

func messageType(d protoreflect.MessageDescriptor) protoreflect.MessageType {
	t, err := protoregistry.GlobalTypes.FindMessageByName(d.FullName())
	if err != nil { // the package that declares a service registers its messages
		panic(err)
	}
	return t
}
