package apiserver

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
)

// registerReflection serves the .proto files, so that tools such as grpcurl need none.
func (srv *Server) registerReflection() {
	options := reflection.ServerOptions{Services: srv.conns, DescriptorResolver: protoResolver{}}
	reflectionpb.RegisterServerReflectionServer(srv, reflection.NewServerV1(options))
	reflectionalphapb.RegisterServerReflectionServer(srv, reflection.NewServer(options))
}

// protoResolver finds .proto files for clients. etcd's Go packages register theirs by short names,
// such as kv.proto, but import them as etcd/api/mvccpb/kv.proto. A client requests a file by its
// import path, and accepts it only under that name.
type protoResolver struct{}

// FindFileByPath implements protodesc.Resolver.
func (protoResolver) FindFileByPath(name string) (protoreflect.FileDescriptor, error) {
	if f, err := renamedFiles().FindFileByPath(name); err == nil {
		return f, nil
	}
	return protoregistry.GlobalFiles.FindFileByPath(name)
}

// FindDescriptorByName implements protodesc.Resolver.
func (protoResolver) FindDescriptorByName(name protoreflect.FullName) (protoreflect.Descriptor, error) {
	if d, err := renamedFiles().FindDescriptorByName(name); err == nil {
		return d, nil
	}
	return protoregistry.GlobalFiles.FindDescriptorByName(name)
}

// renamedFiles returns the files of etcd's services and their imports, named by import path. It is
// built lazily, as it is rarely needed. On failure it is empty, and the global registry is used.
var renamedFiles = sync.OnceValue(func() *protoregistry.Files {
	r := fileRenamer{names: map[string]string{}, files: map[string]*descriptorpb.FileDescriptorProto{}}
	for i := range serviceDescs {
		if d, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(serviceDescs[i].ServiceName)); err == nil {
			r.addFile(d.ParentFile())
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

// fileRenamer collects files and their import paths, both by registered name.
type fileRenamer struct {
	names map[string]string
	files map[string]*descriptorpb.FileDescriptorProto
}

func (r *fileRenamer) name(registered string) string {
	if name, ok := r.names[registered]; ok {
		return name
	}
	return registered
}

// addFile adds a file, and all that it imports.
func (r *fileRenamer) addFile(f protoreflect.FileDescriptor) {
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
		r.addFile(imported)
	}
}
