package workload

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/sim/world/prng"
)

// apiServices are etcd's and detcd's own, as the protocol's files describe them.
func apiServices() (all []protoreflect.ServiceDescriptor) {
	for _, file := range []protoreflect.FileDescriptor{
		pb.File_rpc_proto, v3lockpb.File_v3lock_proto, v3electionpb.File_v3election_proto, inspectpb.File_inspect_proto,
	} {
		for i := range file.Services().Len() {
			all = append(all, file.Services().Get(i))
		}
	}
	return all
}

// requestFields calls see with every field of every request of a method, and of the messages in it, once.
func requestFields(m protoreflect.MethodDescriptor, seen map[protoreflect.FullName]bool, see func(protoreflect.FieldDescriptor)) {
	var walk func(protoreflect.MessageDescriptor)
	walk = func(d protoreflect.MessageDescriptor) {
		if seen[d.FullName()] {
			return
		}
		seen[d.FullName()] = true
		for i := range d.Fields().Len() {
			f := d.Fields().Get(i)
			see(f)
			if f.Message() != nil {
				walk(f.Message())
			}
		}
	}
	walk(m.Input())
}

func TestFields_EveryFieldOfTheAPIHasItsEntry(t *testing.T) {
	seen, there := map[protoreflect.FullName]bool{}, map[protoreflect.FullName]bool{}
	for _, s := range apiServices() {
		for i := range s.Methods().Len() {
			requestFields(s.Methods().Get(i), seen, func(f protoreflect.FieldDescriptor) {
				there[f.FullName()] = true
				if how, drawn := fields[f.FullName()]; !drawn || how.drawnIn == "" && len(how.kinds) == 0 {
					t.Errorf("%s of %s is in no request: draw it, and say how in fields.go", f.FullName(), s.Methods().Get(i).FullName())
				}
			})
		}
	}
	for name := range fields {
		if !there[name] {
			t.Errorf("the API has no field %s", name)
		}
	}
	if len(there) < 80 {
		t.Errorf("only %d fields were looked at", len(there))
	}
}

// What the table declares comes true: among many requests each field has a value of each kind.
func TestFields_VaryAsTheTableSays(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	got := map[protoreflect.FullName]map[string]int{}
	count := func(g *Generator, m protoreflect.Message) {
		var walk func(m protoreflect.Message)
		walk = func(m protoreflect.Message) {
			for i := range m.Descriptor().Fields().Len() {
				f := m.Descriptor().Fields().Get(i)
				if got[f.FullName()] == nil {
					got[f.FullName()] = map[string]int{}
				}
				for _, k := range fields[f.FullName()].kinds {
					if f.ContainingOneof() != nil && !m.Has(f) && k.name != "not given" {
						continue
					}
					if k.matches(g, m, f) {
						got[f.FullName()][k.name]++
					}
				}
				switch {
				case f.IsList() && f.Message() != nil:
					for j := range m.Get(f).List().Len() {
						walk(m.Get(f).List().Get(j).Message())
					}
				case f.Message() != nil && m.Has(f):
					walk(m.Get(f).Message())
				}
			}
		}
		walk(m)
	}
	mix := PickMix(prng.New(1, "fields"))
	mix.Groups, mix.Keys, mix.MaxNesting, mix.MaxTxn, mix.MaxRequest = 3, 30, 2, 12, 8<<10
	g := New(mix, prng.New(1, "requests"))
	const requests = 60_000
	for range requests {
		count(g, g.Next(Known{Revision: 100, Compacted: 50}).ProtoReflect())
		count(g, g.Watch(Known{Revision: 100, Compacted: 50}, nil).ProtoReflect())
	}
	for name, how := range fields {
		for _, k := range how.kinds {
			if got[name][k.name] == 0 {
				t.Errorf("in %d requests %s was never %q", requests, name, k.name)
			}
		}
	}
}
