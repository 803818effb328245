package frontend

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/detcd/detcd/node/api/serve"
)

// Method is a gRPC method. One outside the API, such as reflection, has only the first three
// fields.
type Method struct {
	// Path is its full name, such as /etcdserverpb.KV/Put.
	Path string
	// SingleRequest is set if the client sends one message.
	SingleRequest bool
	// Unary, with SingleRequest, means that the server sends one message too. As in etcd, such a
	// call starts without waiting for the client's half-close, and anything after its message is
	// ignored.
	Unary bool

	Descriptor protoreflect.MethodDescriptor
	// Index is its position in Methods.
	Index int
	// LongLived marks a long-lived stream, which runs until its client ends it.
	LongLived bool
	kind      callKind
	handler   *serve.Method
	request   *shape
}

// IsAPI reports whether m is one of Methods, which a Server serves.
func (m *Method) IsAPI() bool { return m.handler != nil }

// Methods are etcd's API, detcd's additions, and gRPC's health service. They must not be changed.
var Methods, byPath = buildMethods(slices.Concat(serve.Methods, serve.Health))

func buildMethods(handlers []*serve.Method) (all []*Method, byPath map[string]*Method) {
	byPath = map[string]*Method{}
	for i, h := range handlers {
		name := protoreflect.FullName(strings.ReplaceAll(h.Path[1:], "/", "."))
		d, err := protoregistry.GlobalFiles.FindDescriptorByName(name)
		if err != nil {
			panic(err)
		}
		m := &Method{Path: h.Path, Descriptor: d.(protoreflect.MethodDescriptor), Index: i,
			handler: h}
		m.SingleRequest = !m.Descriptor.IsStreamingClient()
		m.Unary = !m.Descriptor.IsStreamingServer()
		m.request = shapeOf(m.Descriptor.Input(), map[protoreflect.FullName]*shape{})
		m.kind = longLivedKinds[h.Path]
		m.LongLived = !m.Unary && m.kind != finiteCall
		all, byPath[h.Path] = append(all, m), m
	}
	return all, byPath
}

// Lookup returns the method of a path, or nil.
func Lookup(path string) *Method { return byPath[path] }

// Find is Config.Find for Methods.
func Find(path string) (_ *Method, notFoundMsg string) {
	if m := byPath[path]; m != nil {
		return m, ""
	}
	return nil, Unknown(path, func(service string) bool {
		return slices.ContainsFunc(Methods, func(m *Method) bool {
			return string(m.Descriptor.Parent().FullName()) == service
		})
	})
}

// Unknown returns grpc-go's error text for a path that names no method.
func Unknown(path string, served func(service string) bool) string {
	name, hasSlash := strings.CutPrefix(path, "/")
	switch lastSlash := strings.LastIndexByte(name, '/'); {
	case !hasSlash || lastSlash < 0:
		return fmt.Sprintf("malformed method name: %q", path)
	case !served(name[:lastSlash]):
		return fmt.Sprintf("unknown service %v", name[:lastSlash])
	default:
		return fmt.Sprintf("unknown method %v for service %v", name[lastSlash+1:], name[:lastSlash])
	}
}
