package services

import (
	"path"
	"sync"

	"google.golang.org/grpc/reflection"
	reflectionpb "google.golang.org/grpc/reflection/grpc_reflection_v1"
	reflectionalphapb "google.golang.org/grpc/reflection/grpc_reflection_v1alpha"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/detcd/detcd/netio/door/rpcserver"
)

// registerReflection serves the protocol files, so that grpcurl and its like need none.
func registerReflection(s *rpcserver.Server) {
	options := reflection.ServerOptions{Services: s, DescriptorResolver: protocol{}}
	reflectionpb.RegisterServerReflectionServer(s, reflection.NewServerV1(options))
	reflectionalphapb.RegisterServerReflectionServer(s, reflection.NewServer(options))
}

// protocol finds protocol files for clients. etcd's Go packages register theirs by short names,
// such as kv.proto, but in the files they import each other as etcd/api/mvccpb/kv.proto. A client
// asks for what is imported by that name, and takes a file only if it also bears it.
type protocol struct{}

// FindFileByPath implements protodesc.Resolver.
func (protocol) FindFileByPath(name string) (protoreflect.FileDescriptor, error) {
	if f, err := renamed().FindFileByPath(name); err == nil {
		return f, nil
	}
	return protoregistry.GlobalFiles.FindFileByPath(name)
}

// FindDescriptorByName implements protodesc.Resolver.
func (protocol) FindDescriptorByName(name protoreflect.FullName) (protoreflect.Descriptor, error) {
	if d, err := renamed().FindDescriptorByName(name); err == nil {
		return d, nil
	}
	return protoregistry.GlobalFiles.FindDescriptorByName(name)
}

// renamed is the files of etcd's services, and all that they import, by the names by which they
// import each other. It is made when somebody asks, which few ever do. If it can't be made, it is
// empty, and what is registered has to do.
var renamed = sync.OnceValue(func() *protoregistry.Files {
	r := renaming{names: map[string]string{}, files: map[string]*descriptorpb.FileDescriptorProto{}}
	for i := range described {
		if d, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(described[i].ServiceName)); err == nil {
			r.learn(d.ParentFile())
		}
	}
	set := &descriptorpb.FileDescriptorSet{}
	for registered, f := range r.files {
		f.Name = proto.String(r.name(registered))
		for i, imported := range f.Dependency {
			f.Dependency[i] = r.name(imported)
		}
		set.File = append(set.File, f)
	}
	files, err := protodesc.NewFiles(set)
	if err != nil {
		return new(protoregistry.Files)
	}
	return files
})

// renaming collects files by the names under which they are registered, and what the others call
// them.
type renaming struct {
	names map[string]string
	files map[string]*descriptorpb.FileDescriptorProto
}

func (r *renaming) name(registered string) string {
	if name, ok := r.names[registered]; ok {
		return name
	}
	return registered
}

// learn adds a file, and all that it imports.
func (r *renaming) learn(f protoreflect.FileDescriptor) {
	if r.files[f.Path()] != nil {
		return
	}
	r.files[f.Path()] = protodesc.ToFileDescriptorProto(f)
	for i := range f.Imports().Len() {
		imported := f.Imports().Get(i).FileDescriptor
		if imported.IsPlaceholder() { // nothing is registered by that name
			registered, err := protoregistry.GlobalFiles.FindFileByPath(path.Base(imported.Path()))
			if err != nil {
				continue
			}
			r.names[registered.Path()] = imported.Path()
			imported = registered
		}
		r.learn(imported)
	}
}
