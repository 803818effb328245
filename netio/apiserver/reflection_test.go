package apiserver

import (
	"slices"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	reflectionpb "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/detcd/detcd/netio/apiserver/apitest"
)

// grpcurl, Postman and their like ask for the services, then for the file of each one, and then for
// each file that it imports, by the name of the import. All of that must fit together.
func TestReflection_EachServiceCanBeResolved(t *testing.T) {
	srv, address := openedServer(t, apitest.NewSingle(), nil)
	defer closed(srv, t.Context())
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	stream, err := reflectionpb.NewServerReflectionClient(conn).ServerReflectionInfo(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	ask := func(r *reflectionpb.ServerReflectionRequest) *reflectionpb.ServerReflectionResponse {
		t.Helper()
		if err := stream.Send(r); err != nil {
			t.Fatal(err)
		}
		answer, err := stream.Recv()
		if err != nil {
			t.Fatal(err)
		}
		return answer
	}
	// file reads one of the files of an answer: the one asked for comes first. What else the server
	// sends is not needed.
	file := func(r *reflectionpb.ServerReflectionRequest) *descriptorpb.FileDescriptorProto {
		t.Helper()
		answer := ask(r)
		files := answer.GetFileDescriptorResponse().GetFileDescriptorProto()
		if len(files) == 0 {
			t.Fatalf("%v: %v", r, answer.GetErrorResponse())
		}
		f := &descriptorpb.FileDescriptorProto{}
		if err := proto.Unmarshal(files[0], f); err != nil {
			t.Fatal(err)
		}
		return f
	}
	byName := func(name string) *descriptorpb.FileDescriptorProto {
		return file(&reflectionpb.ServerReflectionRequest{MessageRequest: &reflectionpb.ServerReflectionRequest_FileByFilename{FileByFilename: name}})
	}
	var served []string
	for _, s := range ask(&reflectionpb.ServerReflectionRequest{MessageRequest: &reflectionpb.ServerReflectionRequest_ListServices{}}).GetListServicesResponse().Service {
		served = append(served, s.Name)
		set := &descriptorpb.FileDescriptorSet{}
		known := map[string]bool{}
		var add func(f *descriptorpb.FileDescriptorProto)
		add = func(f *descriptorpb.FileDescriptorProto) {
			known[f.GetName()] = true
			set.File = append(set.File, f)
			for _, imported := range f.Dependency {
				if known[imported] {
					continue
				}
				got := byName(imported)
				if got.GetName() != imported {
					t.Fatalf("%s imports %s, and is sent %s", f.GetName(), imported, got.GetName())
				}
				add(got)
			}
		}
		add(file(&reflectionpb.ServerReflectionRequest{MessageRequest: &reflectionpb.ServerReflectionRequest_FileContainingSymbol{FileContainingSymbol: s.Name}}))
		files, err := protodesc.NewFiles(set)
		if err != nil {
			t.Errorf("%s: %v", s.Name, err)
			continue
		}
		d, err := files.FindDescriptorByName(protoreflect.FullName(s.Name))
		if err != nil {
			t.Error(err)
			continue
		}
		for _, m := range srv.conns.GetServiceInfo()[s.Name].Methods {
			method := d.(protoreflect.ServiceDescriptor).Methods().ByName(protoreflect.Name(m.Name))
			if method == nil || method.Input().IsPlaceholder() || method.Output().IsPlaceholder() {
				t.Errorf("%s/%s: its messages are not known: %v", s.Name, m.Name, method)
			}
		}
	}
	if len(served) != len(srv.conns.GetServiceInfo()) ||
		!slices.Contains(served, "etcdserverpb.KV") {
		t.Errorf("listed are %q", served)
	}
	if f := byName("kv.proto"); f.GetPackage() != "mvccpb" {
		t.Errorf("by the name that is registered comes %v", f)
	}
}
