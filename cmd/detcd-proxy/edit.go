package main

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"
	"google.golang.org/grpc/peer"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// editRequest applies the flags to a request. An error ends the call.
func (f *forwarder) editRequest(ctx context.Context, m *method, request proto.Message) error {
	f.logMessage(ctx, "request", m, request)
	if f.options.ordering {
		for _, part := range appendParts(nil, request.ProtoReflect()) {
			if read, ok := part.Interface().(*pb.RangeRequest); ok {
				read.Serializable = false
			}
		}
	}
	if f.options.namespace == "" || m.isAuth {
		return nil
	}
	return namespace(f.options.namespace).enter(request)
}

// editResponse applies the flags to a response. An error ends the call.
func (f *forwarder) editResponse(ctx context.Context, m *method, response proto.Message) error {
	if list, ok := response.(*pb.MemberListResponse); ok && f.proxies != nil {
		proxies, err := f.proxies.MemberList(ctx, &pb.MemberListRequest{})
		if err != nil {
			return err
		}
		list.Members = proxies.Members
	}
	if f.options.namespace != "" && !m.isAuth {
		namespace(f.options.namespace).leave(response)
	}
	f.logMessage(ctx, "response", m, response)
	return nil
}

func (f *forwarder) logMessage(ctx context.Context, kind string, m *method, message proto.Message) {
	if !f.options.logCalls {
		return
	}
	client, _ := peer.FromContext(ctx)
	fields := []zap.Field{zap.String("method", m.path), zap.Stringer("remote", client.Addr)}
	if !m.isAuth {
		fields = append(fields, zap.String("content", protojson.MarshalOptions{}.Format(message)))
	}
	f.log.Info(kind, fields...)
}

// appendParts appends m and all messages within it.
func appendParts(all []protoreflect.Message, m protoreflect.Message) []protoreflect.Message {
	all = append(all, m)
	m.Range(func(field protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case field.Message() == nil || field.IsMap():
		case field.IsList():
			for i := range v.List().Len() {
				all = appendParts(all, v.List().Get(i).Message())
			}
		default:
			all = appendParts(all, v.Message())
		}
		return true
	})
	return all
}
